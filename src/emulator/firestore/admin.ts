import { createHash } from 'node:crypto';
import {
  addService,
  type CallParts,
  invalidArgument,
  type Registry,
  readProtos,
  serviceOf,
  unary,
} from '../core/grpc.ts';
import type { CompositeIndex, FieldOverride } from './index-definitions.ts';
import { checkDatabase, nameField } from './paths.ts';
import type { IndexesOf } from './shipped-indexes.ts';

const everyGroup = '-';
/** Holds the settings of every field that has no override. */
const defaults: FieldOverride = {
  collectionGroup: '__default__',
  fieldPath: '*',
  indexes: [{ order: 'ASCENDING' }, { order: 'DESCENDING' }, { arrayConfig: 'CONTAINS' }],
};

type ListRequest = {
  readonly parent: string;
  readonly filter: string;
  readonly pageSize: number;
  readonly pageToken: string;
};

/**
 * Serves the reads of Firestore's admin API from the index definitions, which hold for every
 * database.
 * Without definitions it lists no index and no override.
 */
export function registerAdmin(server: Registry, parts: CallParts, indexesOf: IndexesOf): void {
  const overridesOf = (group: string) => indexesOf(group)?.fieldOverrides ?? [];
  const methods = {
    GetDatabase: ({ name }: { name: string }) => ({
      name: checkDatabase(name),
      type: 'FIRESTORE_NATIVE',
      concurrencyMode: 'PESSIMISTIC',
    }),
    ListIndexes(request: ListRequest) {
      if (request.filter !== '')
        throw invalidArgument('the embedded emulator lists indexes without a filter only');
      const { database, collectionGroup, includes } = groupOf(request.parent);
      const indexes = (indexesOf(collectionGroup)?.indexes ?? [])
        .filter(includes)
        .map((index) => indexMessage(database, index));
      return pageOf('indexes', indexes, request);
    },
    ListFields(request: ListRequest) {
      const { database, collectionGroup, includes } = groupOf(request.parent);
      const overrides = overridesOf(collectionGroup);
      const fields = [...overrides, defaults].filter(includes).filter(filterOf(request.filter));
      return pageOf(
        'fields',
        fields.map((field) => fieldMessage(database, field, overrides)),
        request,
      );
    },
    GetField({ name }: { name: string }) {
      const [, parent = '', fieldPath = ''] =
        /^(.+?\/collectionGroups\/[^/]+)\/fields\/(.+)$/s.exec(name) ?? [];
      if (fieldPath === '')
        throw invalidArgument(
          `"${name}" is not of the form projects/P/databases/D/collectionGroups/C/fields/F`,
        );
      const { database, collectionGroup } = groupOf(parent);
      const overrides = overridesOf(collectionGroup);
      const own = find([...overrides, defaults], collectionGroup, fieldPath);
      return fieldMessage(database, own ?? { collectionGroup, fieldPath }, overrides);
    },
  };
  const handlers = Object.entries(methods).map(([name, handle]) => [
    name,
    unary<never, object>(`FirestoreAdmin.${name}`, parts, handle),
  ]);
  const service = serviceOf(
    readProtos('@google-cloud/firestore#admin'),
    'google.firestore.admin.v1.FirestoreAdmin',
  );
  addService(server, service, Object.fromEntries(handlers));
}

function groupOf(parent: string) {
  const [, database, collectionGroup] = /^(.+)\/collectionGroups\/([^/]+)$/s.exec(parent) ?? [];
  if (database === undefined || collectionGroup === undefined)
    throw invalidArgument(
      `"${parent}" is not of the form projects/P/databases/D/collectionGroups/C`,
    );
  const includes = (entry: { readonly collectionGroup: string }) =>
    [everyGroup, entry.collectionGroup].includes(collectionGroup);
  return { database: checkDatabase(database), collectionGroup, includes };
}

/** Production lists only the fields that have settings of their own. */
function filterOf(filter: string): (field: FieldOverride) => boolean {
  const terms = filter.split(' OR ').map((term): ((field: FieldOverride) => boolean) => {
    if (/^indexConfig\.usesAncestorConfig[:=]false$/.test(term.trim()))
      return ({ indexes }) => indexes !== undefined;
    if (term.trim() === 'ttlConfig:*') return ({ ttl }) => ttl === true;
    throw invalidArgument(
      `the filter is "${filter}"; it must be indexConfig.usesAncestorConfig:false, ttlConfig:*, or both with OR`,
    );
  });
  return (field) => terms.some((matches) => matches(field));
}

function pageOf(
  member: string,
  items: readonly object[],
  { pageSize, pageToken }: ListRequest,
): object {
  if (!/^\d*$/.test(pageToken) || pageSize < 0)
    throw invalidArgument('the page token or the page size is invalid');
  const start = Number(pageToken);
  const end = start + (pageSize || items.length);
  return {
    [member]: items.slice(start, end),
    nextPageToken: end < items.length ? String(end) : '',
  };
}

/**
 * Production ends each composite index with the document name, in the direction of the last ordered
 * field.
 */
function indexMessage(
  database: string,
  { collectionGroup, queryScope, fields }: CompositeIndex,
): object {
  const id = createHash('sha256')
    .update(JSON.stringify([queryScope, fields]))
    .digest('hex');
  const hasName = fields.some(({ fieldPath }) => fieldPath === nameField);
  const name = hasName
    ? []
    : [
        {
          fieldPath: nameField,
          order: fields.findLast(({ order }) => order)?.order ?? 'ASCENDING',
        },
      ];
  const parent = `${database}/collectionGroups/${collectionGroup}`;
  return {
    name: `${parent}/indexes/${id.slice(0, 12)}`,
    queryScope,
    fields: [...fields, ...name],
    state: 'READY',
  };
}

const find = (overrides: readonly FieldOverride[], group: string, path: string) =>
  overrides.find(
    ({ collectionGroup, fieldPath }) => collectionGroup === group && fieldPath === path,
  );

/**
 * The nearest override with indexes: of a map that holds the field, of the collection group, or the
 * database's default.
 */
function ancestorOf(
  { collectionGroup, fieldPath }: FieldOverride,
  overrides: readonly FieldOverride[],
): FieldOverride {
  const segments = fieldPath.split('.');
  const maps = segments.slice(1).map((_, index) => segments.slice(0, -index - 1).join('.'));
  const paths = fieldPath === '*' ? [] : [...maps, '*'];
  return (
    paths.map((path) => find(overrides, collectionGroup, path)).find((found) => found?.indexes) ??
    defaults
  );
}

function fieldMessage(
  database: string,
  field: FieldOverride,
  overrides: readonly FieldOverride[],
): object {
  const nameOf = ({ collectionGroup, fieldPath }: FieldOverride) =>
    `${database}/collectionGroups/${collectionGroup}/fields/${fieldPath}`;
  const ancestor = ancestorOf(field, overrides);
  const indexes = (field.indexes ?? ancestor.indexes ?? []).map(
    ({ queryScope = 'COLLECTION', ...mode }) => ({
      queryScope,
      fields: [{ fieldPath: field.fieldPath, ...mode }],
      state: 'READY',
    }),
  );
  return {
    name: nameOf(field),
    indexConfig: {
      indexes,
      usesAncestorConfig: field.indexes === undefined,
      ancestorField: field === defaults ? '' : nameOf(ancestor),
    },
    ...(field.ttl && { ttlConfig: { state: 'ACTIVE' } }),
  };
}
