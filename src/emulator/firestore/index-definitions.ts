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

/**
 * Validates index definitions and converts them to the current format. Like `firebase deploy`, it
 * also accepts the format of Firestore's first API.
 *
 * @throws Error that names the invalid entry
 */
export function checkIndexes(given: unknown): IndexDefinitions {
  if (!isObject(given)) throw new Error('the index definitions must be an object');
  const indexes = entriesOf(given, 'indexes').map(toCurrentIndex);
  for (const [index, entry] of indexes.entries()) {
    const fields = isObject(entry) && Array.isArray(entry.fields) ? entry.fields : [];
    const isValid =
      isObject(entry) &&
      isText(entry.collectionGroup) &&
      isScope(entry.queryScope) &&
      fields.length > 0 &&
      fields.every(isField);
    if (!isValid)
      throw new Error(
        `indexes[${index}] needs collectionGroup, queryScope and fields, each with fieldPath and order or arrayConfig`,
      );
  }
  for (const [index, entry] of entriesOf(given, 'fieldOverrides').entries()) {
    const modes = isObject(entry) ? (entry.indexes ?? []) : undefined;
    const isValid =
      isObject(entry) &&
      isText(entry.collectionGroup) &&
      isText(entry.fieldPath) &&
      Array.isArray(modes) &&
      modes.every(isMode);
    if (!isValid)
      throw new Error(
        `fieldOverrides[${index}] needs collectionGroup, fieldPath and indexes, each with order or arrayConfig`,
      );
  }
  return given.indexes === undefined ? given : { ...given, indexes: indexes as CompositeIndex[] };
}

function entriesOf(given: Record<string, unknown>, list: string): readonly unknown[] {
  const entries = given[list] ?? [];
  if (!Array.isArray(entries)) throw new Error(`${list} in the index definitions must be an array`);
  return entries;
}

function toCurrentIndex(entry: unknown): unknown {
  if (!isObject(entry)) return entry;
  const {
    collectionId,
    collectionGroup = collectionId,
    queryScope = 'COLLECTION',
    fields,
    ...rest
  } = entry;
  return {
    ...rest,
    collectionGroup,
    queryScope,
    fields: Array.isArray(fields) ? fields.map(toCurrentField) : fields,
  };
}

function toCurrentField(field: unknown): unknown {
  if (!isObject(field) || field.mode === undefined) return field;
  const { mode, ...rest } = field;
  return {
    ...(mode === 'ARRAY_CONTAINS' ? { arrayConfig: 'CONTAINS' } : { order: mode }),
    ...rest,
  };
}

const isObject = (given: unknown): given is Record<string, unknown> =>
  typeof given === 'object' && given !== null && !Array.isArray(given);
const isText = (given: unknown) => typeof given === 'string' && given !== '';
const isScope = (given: unknown) => given === 'COLLECTION' || given === 'COLLECTION_GROUP';
const isField = (given: unknown) => isObject(given) && isText(given.fieldPath) && isMode(given);

function isMode(given: unknown): boolean {
  if (!isObject(given)) return false;
  const { order, arrayConfig, vectorConfig } = given;
  return (
    order === 'ASCENDING' ||
    order === 'DESCENDING' ||
    arrayConfig === 'CONTAINS' ||
    isObject(vectorConfig)
  );
}
