import { failedPrecondition } from '../core/grpc.ts';
import { type Disjunction, disjunctionsOf } from './disjunctions.ts';
import type { IndexCatalog } from './index-catalog.ts';
import {
  automaticIndexes,
  type CompositeIndex,
  type IndexDefinitions,
  type IndexField,
  type QueryScope,
} from './index-definitions.ts';
import { databaseOf, nameField } from './paths.ts';
import { planQuery } from './query.ts';
import type { QueryPlan } from './query-plan.ts';
import type { StructuredQuery } from './structured-query.ts';

/**
 * Plans a query. If indexes are enforced, rejects a query for which production would lack an index.
 */
export type Planner = (parent: string, query: StructuredQuery) => QueryPlan;

/**
 * @param indexesOf returns the index definitions to enforce in addition to the automatic indexes;
 * if it returns none, every query is served
 */
export function createPlanner(indexesOf: IndexCatalog['enforced']): Planner {
  return (parent, query) => {
    const plan = planQuery(parent, query);
    const definitions =
      plan.scope.collectionId === ''
        ? undefined
        : indexesOf(databaseOf(parent), plan.scope.collectionId);
    if (definitions)
      for (const disjunction of disjunctionsOf(query.where))
        requireIndex(definitions, needOf(plan, disjunction));
    return plan;
  };
}

/**
 * The indexes that fit a query exactly. A query without sort fields merges single-field indexes.
 */
export function indexesFor(plan: QueryPlan, query: StructuredQuery): CompositeIndex[] {
  return disjunctionsOf(query.where).flatMap((disjunction) => {
    const { compared, sorted, ...within } = needOf(plan, disjunction);
    if (sorted.length > 0) return [{ ...within, fields: [...compared, ...sorted] }];
    const name: IndexField = {
      fieldPath: nameField,
      order: plan.orders.at(-1)?.descending ? 'DESCENDING' : 'ASCENDING',
    };
    return compared.length === 0
      ? [{ ...within, fields: [name] }]
      : compared.map((field) => ({ ...within, fields: [field, name] }));
  });
}

/**
 * The index that a query needs: first the fields of its equality and array filters (`compared`) in
 * any order, then the fields that it sorts by (`sorted`) in the given order.
 */
type Need = {
  readonly collectionGroup: string;
  readonly queryScope: QueryScope;
  readonly compared: readonly IndexField[];
  readonly sorted: readonly IndexField[];
};

function needOf({ scope, orders, vector }: QueryPlan, { equal, contains }: Disjunction): Need {
  const sorted: IndexField[] = orders
    .filter(({ fieldPath }) => !equal.has(fieldPath))
    .map(({ fieldPath, descending }) => ({
      fieldPath,
      order: descending ? 'DESCENDING' : 'ASCENDING',
    }));
  return {
    collectionGroup: scope.collectionId,
    queryScope: scope.allDescendants ? 'COLLECTION_GROUP' : 'COLLECTION',
    compared: [
      ...[...equal].map((fieldPath): IndexField => ({ fieldPath, order: 'ASCENDING' })),
      ...[...contains].map((fieldPath): IndexField => ({ fieldPath, arrayConfig: 'CONTAINS' })),
    ],
    sorted: [
      ...withoutName(sorted),
      ...(vector
        ? [{ fieldPath: vector.fieldPath, vectorConfig: { dimension: vector.dimension, flat: {} } }]
        : []),
    ],
  };
}

/**
 * Removes the implicit document name from an index's fields. Every index ends with the name, in the
 * direction of the preceding field; in a vector index, the name precedes the vector field.
 */
function withoutName(fields: readonly IndexField[]): readonly IndexField[] {
  const [before, last] = [fields.at(-2), fields.at(-1)];
  if (last?.vectorConfig) return [...withoutName(fields.slice(0, -1)), last];
  return last?.fieldPath === nameField && (before?.order ?? last.order) === last.order
    ? fields.slice(0, -1)
    : fields;
}

/**
 * Throws unless the indexes can serve the query. An index is usable if it starts with fields of the
 * query's equality or array filters, followed by exactly the query's sort fields. Usable indexes
 * are merged, and together they must cover all those filters. @see the firestore documentation,
 * "Taking advantage of index merging"
 */
function requireIndex(definitions: IndexDefinitions, need: Need): void {
  const { compared, sorted } = need;
  if (compared.length + sorted.length === 0) return;
  const served = candidates(definitions, need)
    .map((fields) => servedBy(fields, need))
    .filter((fields) => fields !== undefined);
  const uncovered = compared.filter((field) => !served.some((fields) => fields.includes(field)));
  const isSorted = sorted.length === 0 || served.length > 0;
  if (uncovered.length === 0 && isSorted) return;
  throw failedPrecondition(
    `The query requires an index. firestore.indexes.json needs ${missing(need, uncovered)}`,
  );
}

/**
 * The indexes to consider: composite indexes, and the single-field indexes (automatic or
 * overridden) of the query's fields.
 */
function candidates(
  { indexes = [], fieldOverrides = [] }: IndexDefinitions,
  need: Need,
): (readonly IndexField[])[] {
  const composite = indexes.filter(
    ({ collectionGroup, queryScope }) =>
      collectionGroup === need.collectionGroup && queryScope === need.queryScope,
  );
  const overrides = fieldOverrides.filter(
    ({ collectionGroup }) => collectionGroup === need.collectionGroup,
  );
  const single = [...need.compared, ...need.sorted].flatMap(({ fieldPath }) => {
    const override = [...ancestors(fieldPath), '*']
      .map((path) => overrides.find((entry) => entry.fieldPath === path))
      .find(Boolean);
    const modes = override?.indexes?.filter(
      ({ queryScope = 'COLLECTION' }) => queryScope === need.queryScope,
    );
    return (modes ?? (need.queryScope === 'COLLECTION' ? automaticIndexes : [])).map((mode) => [
      { ...mode, fieldPath },
    ]);
  });
  return [...composite.map(({ fields }) => withoutName(fields)), ...single];
}

/**
 * A field path and the paths of its enclosing maps, nearest first. Overrides are inherited from
 * these.
 */
export function ancestors(fieldPath: string): string[] {
  const segments = fieldPath.split('.');
  return segments.map((_, index) => segments.slice(0, segments.length - index).join('.'));
}

/** The query's filter fields that an index covers; undefined if the query cannot use the index. */
function servedBy(
  fields: readonly IndexField[],
  { compared, sorted }: Need,
): IndexField[] | undefined {
  const front = fields.slice(0, Math.max(fields.length - sorted.length, 0));
  const end = fields.slice(front.length);
  if (end.length !== sorted.length || !end.every((field, index) => isSame(field, sorted[index])))
    return undefined;
  const found = front.map((field) => compared.find((wanted) => serves(field, wanted)));
  return found.every((field) => field !== undefined) ? found : undefined;
}

const isSame = (field: IndexField, wanted: IndexField | undefined) =>
  field.fieldPath === wanted?.fieldPath &&
  field.order === wanted.order &&
  dimensionOf(field) === dimensionOf(wanted);
const dimensionOf = ({ vectorConfig }: IndexField) => Number(vectorConfig?.dimension ?? 0);

/** Whether an index field serves a filter. For an equality, either direction does. */
function serves(field: IndexField, wanted: IndexField): boolean {
  if (field.fieldPath !== wanted.fieldPath) return false;
  return wanted.arrayConfig ? field.arrayConfig === wanted.arrayConfig : field.order !== undefined;
}

function missing(
  { collectionGroup, queryScope, compared, sorted }: Need,
  uncovered: readonly IndexField[],
): string {
  const fields = [...compared, ...sorted];
  const [first] = sorted.length === 0 ? uncovered : fields;
  if (first && !first.vectorConfig && (fields.length === 1 || sorted.length === 0)) {
    const { fieldPath, ...mode } = first;
    return `in "fieldOverrides": ${JSON.stringify({ collectionGroup, fieldPath, indexes: [{ ...mode, queryScope }] })}`;
  }
  return `in "indexes": ${JSON.stringify({ collectionGroup, queryScope, fields } satisfies CompositeIndex)}`;
}
