import { isObject, listOf, matching, objectOf, oneOf, optional, rule } from '../core/schema.ts';

/** Whether an index serves queries on one collection or on a collection group. */
export type QueryScope = 'COLLECTION' | 'COLLECTION_GROUP';
export type IndexField = {
  readonly fieldPath: string;
  readonly order?: 'ASCENDING' | 'DESCENDING';
  readonly arrayConfig?: 'CONTAINS';
  readonly vectorConfig?: { readonly dimension: number; readonly flat?: object };
};
export type CompositeIndex = {
  readonly collectionGroup: string;
  readonly queryScope: QueryScope;
  readonly fields: readonly IndexField[];
};

/** Settings that replace the automatic indexes of one field in a collection group. */
export type FieldOverride = {
  readonly collectionGroup: string;
  /** `*` stands for every field that has no override of its own. */
  readonly fieldPath: string;
  /** Makes this a TTL field: a sweep deletes the documents whose timestamp in it has passed. */
  readonly ttl?: boolean;
  readonly indexes?: readonly (Omit<IndexField, 'fieldPath'> & {
    readonly queryScope?: QueryScope;
  })[];
};

/** The content of a `firestore.indexes.json`. */
export type IndexDefinitions = {
  readonly indexes?: readonly CompositeIndex[];
  readonly fieldOverrides?: readonly FieldOverride[];
};

/** The single-field indexes of a field that has no override. */
export const automaticIndexes = [
  { order: 'ASCENDING' },
  { order: 'DESCENDING' },
  { arrayConfig: 'CONTAINS' },
] as const;

const name = matching(/^\S(.*\S)?$/, 'a name, without white space around it');
const queryScope = oneOf('COLLECTION', 'COLLECTION_GROUP');
const modes = {
  order: optional(oneOf('ASCENDING', 'DESCENDING')),
  arrayConfig: optional(oneOf('CONTAINS')),
  vectorConfig: optional(rule('an object', isObject)),
};
/** Google's exports add fields to an index, such as `density`. */
const isOpen = true;
const problemIn = (field: Readonly<Record<string, unknown>>) =>
  Object.keys(modes).filter((mode) => field[mode] !== undefined).length !== 1 &&
  'it needs exactly one of order, arrayConfig and vectorConfig';
const replacedBy = (names: string) =>
  optional(rule(`replaced by ${names}: it is the format of Firestore's first API`, () => false));
const mode = replacedBy('order or arrayConfig');

const index = objectOf(
  {
    collectionId: replacedBy('collectionGroup and queryScope'),
    collectionGroup: name,
    queryScope,
    fields: listOf(objectOf({ fieldPath: name, mode, ...modes }, { isOpen, problemIn })),
  },
  { isOpen, problemIn: ({ fields }: CompositeIndex) => fields.length === 0 && 'fields is empty' },
);
const fieldOverride = objectOf({
  collectionGroup: name,
  fieldPath: name,
  ttl: optional(rule('true or false', (ttl) => typeof ttl === 'boolean')),
  indexes: optional(
    listOf(objectOf({ queryScope: optional(queryScope), ...modes }, { isOpen, problemIn })),
  ),
});
const definitions = objectOf({
  indexes: optional(listOf(index)),
  fieldOverrides: optional(listOf(fieldOverride)),
});

/** @throws Error with the path of the invalid value, and the allowed values */
export function checkIndexes(given: unknown): IndexDefinitions {
  definitions(given, 'indexFile');
  return given as IndexDefinitions;
}
