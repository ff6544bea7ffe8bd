import { invalidArgument } from '../core/grpc.ts';
import { listPage, type Paging } from '../core/paging.ts';
import type { Time } from '../core/time.ts';
import { checkName, checkProject, projectOf, taken } from './names.ts';
import {
  checkCompatible,
  checkDefinition,
  checkEncoding,
  type Definition,
  firstFitting,
} from './schema-definition.ts';
import {
  type Revision,
  revisionOf,
  type Schema,
  withoutRevision,
  withRevision,
} from './schema-revisions.ts';
import type { PubsubState } from './state.ts';

type Named = { readonly name: string };
type InProject = { readonly parent: string };
type WithDefinition = { readonly schema?: Definition | null };
type WithView = { readonly view: string };

const basic = (revision: Revision): Revision => ({ ...revision, definition: '' });

function revisionsPage(revisions: readonly Revision[], request: WithView & Paging) {
  return listPage('schemas', request.view === 'FULL' ? revisions : revisions.map(basic), request);
}

/** The handlers of google.pubsub.v1.SchemaService, keyed by RPC name. */
export function schemaMethods({ schemas, topics }: PubsubState, time: Time) {
  /** Finds the revision named by an `@REVISION` suffix, or else the schema's newest revision. */
  const find = (name: string) => {
    const at = name.lastIndexOf('@');
    return at < 0
      ? revisionOf(schemas.get(name))
      : revisionOf(schemas.get(name.slice(0, at)), name.slice(at + 1));
  };
  const add = (schema: Schema, definition: Definition) => {
    const next = withRevision(schema, definition, time.nowMs());
    schemas.put(next);
    return revisionOf(next);
  };
  return {
    CreateSchema({ parent, schemaId, schema }: InProject & WithDefinition & { schemaId: string }) {
      const name = checkName('schemas', `${checkProject(parent)}/schemas/${schemaId}`);
      const definition = checkDefinition(schema);
      if (schemas.has(name)) throw taken('schema', name);
      return add({ name, revisions: [], ids: [] }, definition);
    },
    GetSchema: ({ name, view }: Named & WithView) =>
      view === 'BASIC' ? basic(find(name)) : find(name),
    ListSchemas(request: InProject & WithView & Paging) {
      const project = checkProject(request.parent);
      const newest = schemas
        .list()
        .flatMap((schema) => (projectOf(schema.name) === project ? [revisionOf(schema)] : []));
      return revisionsPage(newest, request);
    },
    ListSchemaRevisions: (request: Named & WithView & Paging) =>
      revisionsPage(schemas.get(request.name).revisions, request),
    CommitSchema({ name, schema }: Named & WithDefinition) {
      const current = schemas.get(name);
      const definition = checkDefinition(schema);
      checkCompatible(revisionOf(current), definition);
      return add(current, definition);
    },
    RollbackSchema({ name, revisionId }: Named & { revisionId: string }) {
      const current = schemas.get(name);
      if (!revisionId) throw invalidArgument('revision_id is missing');
      return add(current, revisionOf(current, revisionId));
    },
    DeleteSchemaRevision({ name }: Named) {
      if (!name.includes('@'))
        throw invalidArgument(`"${name}" names no revision; it must end in @REVISION`);
      const revision = find(name);
      schemas.put(withoutRevision(schemas.get(revision.name), revision));
      return revision;
    },
    DeleteSchema({ name }: Named) {
      schemas.delete(name);
      topics.schemaDeleted(name);
      return {};
    },
    ValidateSchema({ parent, schema }: InProject & WithDefinition) {
      checkProject(parent);
      checkDefinition(schema);
      return {};
    },
    ValidateMessage({
      parent,
      name,
      schema,
      message,
      encoding,
    }: InProject & Partial<Named> & WithDefinition & { message: Buffer; encoding: string }) {
      checkProject(parent);
      checkEncoding(encoding);
      firstFitting([name ? find(name) : checkDefinition(schema)], encoding, message);
      return {};
    },
  };
}
