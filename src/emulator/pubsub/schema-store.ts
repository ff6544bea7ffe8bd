import type { Policies } from '../core/iam.ts';
import type { Journal } from '../core/journal.ts';
import { findIn } from './names.ts';
import type { Schema } from './schema-revisions.ts';

export type Schemas = ReturnType<typeof createSchemas>;

/** Creates the schema store, and loads any schemas saved in the data folder. */
export function createSchemas(journal: Journal, policies: Policies) {
  const kind = 'pubsub/schemas';
  const schemas = new Map(journal.load<Schema>(kind));
  const get = (name: string) => findIn(schemas, 'schemas', name);
  return {
    has: (name: string): boolean => schemas.has(name),
    /** @throws NOT_FOUND */
    get,
    put(schema: Schema): void {
      schemas.set(schema.name, schema);
      journal.put(kind, schema.name, schema);
    },
    list: (): Schema[] => [...schemas.values()],
    delete(name: string): void {
      get(name);
      schemas.delete(name);
      journal.delete(kind, name);
      policies.drop(name);
    },
  };
}
