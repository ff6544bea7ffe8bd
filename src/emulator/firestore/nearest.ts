import { invalidArgument } from '../core/grpc.ts';
import { operandOf } from './filters.ts';
import { checkFieldName } from './paths.ts';
import type { QueryPlan, Row } from './query-plan.ts';
import { storableValue } from './storable.ts';
import type { FindNearest, StructuredQuery } from './structured-query.ts';
import { doubleOf, numberOf, type Value, vectorItems } from './values.ts';

type Vector = readonly number[];
/** A vector distance measure. `sign` is -1 if a greater value means nearer. */
type Measure = { readonly sign: 1 | -1; between(left: Vector, right: Vector): number };

const maxNeighbours = 1_000;

const dot = (left: Vector, right: Vector) =>
  left.reduce((sum, item, index) => sum + item * (right[index] ?? 0), 0);
const lengthOf = (vector: Vector) => Math.sqrt(dot(vector, vector));
const measures = new Map<string, Measure>([
  [
    'EUCLIDEAN',
    {
      sign: 1,
      between: (left, right) => lengthOf(left.map((item, index) => item - (right[index] ?? 0))),
    },
  ],
  [
    'COSINE',
    {
      sign: 1,
      between: (left, right) => 1 - dot(left, right) / (lengthOf(left) * lengthOf(right)),
    },
  ],
  ['DOT_PRODUCT', { sign: -1, between: dot }],
]);

/**
 * Turns a query into a nearest-neighbour search over the documents that have a vector of the right
 * dimension. The nearest document comes first, and the query's sort order breaks ties.
 */
export function nearestOf(plan: QueryPlan, query: StructuredQuery, search: FindNearest): QueryPlan {
  if (query.limit || query.offset > 0 || query.startAt || query.endAt)
    throw invalidArgument(
      'a query with find_nearest may have no limit, offset or cursor of its own',
    );
  const { fieldPath, wanted, measure, limit } = checked(search);
  const { distanceResultField, distanceThreshold } = search;
  const operand = operandOf(fieldPath);
  const isNearEnough = (distance: number) =>
    !distanceThreshold || distance * measure.sign <= distanceThreshold.value * measure.sign;
  // The cosine distance of a zero vector is NaN, which sorts last.
  const sortKeyOf = ({ distance = Number.NaN }: Row) =>
    Number.isNaN(distance) ? Number.POSITIVE_INFINITY : distance * measure.sign;
  const hasVector = (value: Value | undefined) =>
    value && vectorItems(value)?.length === wanted.length;
  const searched: QueryPlan = {
    ...plan,
    rowOf: (document) => (hasVector(operand(document)) ? plan.rowOf(document) : undefined),
  };
  return {
    ...plan,
    vector: { fieldPath, dimension: wanted.length, searched },
    limit,
    rowOf(document) {
      const row = searched.rowOf(document);
      const held = row && vectorOf(operand(document));
      if (!row || !held) return undefined;
      const distance = measure.between(held, wanted);
      if (!isNearEnough(distance)) return undefined;
      const fields =
        distanceResultField === ''
          ? document.fields
          : { ...document.fields, [distanceResultField]: doubleOf(distance) };
      return { document: { ...document, fields }, keys: row.keys, distance };
    },
    compare: (left, right) => sortKeyOf(left) - sortKeyOf(right) || plan.compare(left, right),
  };
}

function checked({
  vectorField,
  queryVector,
  distanceMeasure,
  distanceResultField,
  limit: given,
}: FindNearest) {
  if (!vectorField) throw invalidArgument('find_nearest needs a vector_field');
  const wanted = queryVector && vectorOf(storableValue(queryVector));
  if (!wanted) throw invalidArgument('find_nearest needs a vector as query_vector');
  const measure = measures.get(distanceMeasure);
  if (!measure)
    throw invalidArgument(
      `distance_measure is ${distanceMeasure}; it must be one of ${[...measures.keys()].join(', ')}`,
    );
  const limit = given?.value ?? 0;
  if (limit < 1 || limit > maxNeighbours)
    throw invalidArgument(
      `the limit of find_nearest is ${limit}; it must be 1 to ${maxNeighbours}`,
    );
  if (distanceResultField !== '') checkFieldName(distanceResultField);
  return { fieldPath: vectorField.fieldPath, wanted, measure, limit };
}

function vectorOf(value: Value | undefined): Vector | undefined {
  return value && vectorItems(value)?.map((item) => Number(numberOf(item)));
}
