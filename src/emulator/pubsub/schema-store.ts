import type { Policies } from '../core/iam.ts';
import type { Journal } from '../core/journal.ts';
import { findIn } from './names.ts';
import type { Schema } from './schema-revisions.ts';

export type Schemas = {
  has(name: string): boolean;
  /** @throws NOT_FOUND */
  get(name: string): Schema;
  put(schema: Schema): void;
  list(): Schema[];
  delete(name: string): void;
};

/** Creates the schema store, and loads any schemas saved in the data folder. */
export function createSchemas(journal: Journal, policies: Policies): Schemas {
  const kind = 'pubsub/schemas';
  const schemas = new Map(journal.load<Schema>(kind));
  const get = (name: string) => findIn(schemas, 'schema', name);
  return {
    has: (name) => schemas.has(name),
    get,
    put(schema) {
      schemas.set(schema.name, schema);
      journal.put(kind, schema.name, schema);
    },
    list: () => [...schemas.values()],
    delete(name) {
      get(name);
      schemas.delete(name);
      journal.delete(kind, name);
      policies.drop(name);
    },
  };
}
