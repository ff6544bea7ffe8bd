// The names and messages of the admin API's indexes and fields.

import { createHash } from 'node:crypto';
import { invalidArgument, notFound } from '../core/grpc.ts';
import { everyGroup, type IndexCatalog } from './index-catalog.ts';
import {
  automaticIndexes,
  type CompositeIndex,
  type FieldOverride,
  type IndexField,
} from './index-definitions.ts';
import { ancestors } from './indexes.ts';
import { checkDatabase, nameField } from './paths.ts';

/** The database's default index settings, which apply to every field that has no override. */
export const defaults: FieldOverride = {
  collectionGroup: '__default__',
  fieldPath: '*',
  indexes: automaticIndexes,
};

export function groupOf(parent: string) {
  const [, database, collectionGroup] = /^(.+)\/collectionGroups\/([^/]+)$/s.exec(parent) ?? [];
  if (database === undefined || collectionGroup === undefined)
    throw invalidArgument(
      `"${parent}" is not of the form projects/P/databases/D/collectionGroups/C`,
    );
  const includes = (entry: { readonly collectionGroup: string }) =>
    [everyGroup, entry.collectionGroup].includes(collectionGroup);
  return { database: checkDatabase(database), collectionGroup, includes };
}

export function fieldNamed(name: string) {
  const [, parent = '', fieldPath = ''] =
    /^(.+?\/collectionGroups\/[^/]+)\/fields\/(.+)$/s.exec(name) ?? [];
  if (fieldPath === '')
    throw invalidArgument(
      `"${name}" is not of the form projects/P/databases/D/collectionGroups/C/fields/F`,
    );
  return { ...groupOf(parent), fieldPath };
}

/** An index, and the other indexes of its collection group. @throws NOT_FOUND */
export function indexNamed(catalog: IndexCatalog, name: string) {
  const { database, collectionGroup } = groupOf(name.replace(/\/indexes\/[^/]+$/, ''));
  const { indexes } = catalog.listed(database, collectionGroup);
  const index = indexes.find((one) => indexMessage(database, one).name === name);
  if (!index) throw notFound(`the index ${name} does not exist`);
  return { database, collectionGroup, index, others: indexes.filter((one) => one !== index) };
}

/**
 * Production ends each composite index with the document name, in the direction of the last ordered
 * field.
 */
export function indexMessage(
  database: string,
  { collectionGroup, queryScope, fields }: CompositeIndex,
) {
  const hasName = fields.some(({ fieldPath }) => fieldPath === nameField);
  const lastOrder = fields.findLast(({ order }) => order)?.order ?? 'ASCENDING';
  const name: IndexField[] = hasName ? [] : [{ fieldPath: nameField, order: lastOrder }];
  const shape = [...fields, ...name].map(({ fieldPath, order, arrayConfig, vectorConfig }) => [
    fieldPath,
    order ?? arrayConfig ?? vectorConfig?.dimension,
  ]);
  const id = createHash('sha256')
    .update(JSON.stringify([queryScope, shape]))
    .digest('hex');
  const parent = `${database}/collectionGroups/${collectionGroup}`;
  return {
    name: `${parent}/indexes/${id.slice(0, 12)}`,
    queryScope,
    fields: [...fields, ...name],
    state: 'READY',
  };
}

export const find = (overrides: readonly FieldOverride[], group: string, path: string) =>
  overrides.find(
    ({ collectionGroup, fieldPath }) => collectionGroup === group && fieldPath === path,
  );

/**
 * Finds the index settings that a field inherits: those of the nearest enclosing map that has its
 * own, else those of the collection group, else the database's default.
 */
function ancestorOf(
  { collectionGroup, fieldPath }: FieldOverride,
  overrides: readonly FieldOverride[],
): FieldOverride {
  const paths = fieldPath === '*' ? [] : [...ancestors(fieldPath).slice(1), '*'];
  return (
    paths.map((path) => find(overrides, collectionGroup, path)).find((found) => found?.indexes) ??
    defaults
  );
}

export function fieldMessage(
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
