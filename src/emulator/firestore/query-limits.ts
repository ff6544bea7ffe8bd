import { invalidArgument } from '../core/grpc.ts';
import {
  alternativesOf,
  type Condition,
  choices,
  conditionsOf,
  memberships,
} from './disjunctions.ts';
import { indexedLimitBytes } from './indexed.ts';
import { canonicalPath, databaseOf, nameField, rootOf } from './paths.ts';
import { checkComparable, valueBytes } from './storable.ts';
import type { Filter, StructuredQuery } from './structured-query.ts';
import { arrayOf, equalValues, type Value } from './values.ts';

const maxInequalityFields = 10;
const maxQueryParts = 100;
const negations = new Set(['NOT_EQUAL', 'NOT_IN', 'IS_NOT_NULL', 'IS_NOT_NAN']);

/**
 * Rejects a well-formed query that production would not run with any index.
 *
 * @param inequalities the fields that have inequality filters
 */
export function checkLimits(
  parent: string,
  query: StructuredQuery,
  inequalities: readonly string[],
): void {
  const database = databaseOf(parent);
  const conditions = query.where ? conditionsOf(query.where) : [];
  const parts = conditions.length + query.orderBy.length + (parent === rootOf(database) ? 0 : 1);
  if (parts > maxQueryParts)
    throw invalidArgument(
      `filters, orders and parent document of the query are ${parts}; the limit is ${maxQueryParts}`,
    );
  for (const condition of conditions) checkValues(condition, database);
  if (query.where) checkCombination(query.where, conditions);
  checkInequalities(new Set(inequalities), conditions);
  checkOrders(query, inequalities);
  checkCursors(query);
  if (query.from[0]?.collectionId === '') checkUsesOnlyName(query, conditions);
}

function checkValues({ fieldPath, op, values }: Condition, database: string): void {
  if (fieldPath === nameField && memberships.has(op))
    throw invalidArgument(`${op} cannot look into ${nameField}, which is not an array`);
  for (const value of values) {
    checkComparable(value);
    if (fieldPath !== nameField) {
      const bytes = valueBytes(value);
      if (bytes > indexedLimitBytes)
        throw invalidArgument(
          `the filter on ${fieldPath} has a value of ${bytes} bytes; the limit is ${indexedLimitBytes}`,
        );
    } else if (
      value.valueType === 'referenceValue' &&
      databaseOf(value.referenceValue) !== database
    ) {
      throw invalidArgument(
        `the filter on ${nameField} names "${value.referenceValue}", which is not in ${database}`,
      );
    }
  }
}

function checkCombination(filter: Filter, conditions: readonly Condition[]): void {
  const negated = conditions.filter(({ op }) => negations.has(op)).map(({ op }) => op);
  if (negated.length > 1)
    throw invalidArgument(
      `the query has ${negated.join(' and ')}; it may have one filter that negates`,
    );
  const branchings = conditions.filter(({ op }) => choices.has(op)).length + orsIn(filter);
  if (negated[0] === 'NOT_IN' && branchings > 0)
    throw invalidArgument('a query with NOT_IN may have no IN, ARRAY_CONTAINS_ANY or OR');
  // Only a query with alternatives or several array filters can fail the check below. For other
  // queries, skip the expansion of the filter.
  if (
    branchings < 2 &&
    orsIn(filter) === 0 &&
    conditions.filter(({ op }) => memberships.has(op)).length < 2
  )
    return;
  // `in` and `array-contains-any` give one alternative for each distinct value.
  const split = (one: Condition) =>
    choices.has(one.op) ? distinct(one.values).map(() => [one]) : [[one]];
  for (const alternative of alternativesOf(filter, split)) {
    const [first, ...others] = alternative.filter(({ op }) => memberships.has(op));
    if (first && others.some((other) => !isSame(first, other)))
      throw invalidArgument(
        'a disjunction of the query has more than one ARRAY_CONTAINS or ARRAY_CONTAINS_ANY',
      );
  }
}

function orsIn(filter: Filter): number {
  if (filter.filterType !== 'compositeFilter') return 0;
  const { op, filters } = filter.compositeFilter;
  return filters.reduce((sum, part) => sum + orsIn(part), op === 'OR' ? 1 : 0);
}

function distinct(values: readonly Value[]): Value[] {
  return values.filter(
    (value, index) => values.findIndex((other) => equalValues(other, value)) === index,
  );
}

const isSame = (left: Condition, right: Condition) =>
  left.fieldPath === right.fieldPath && equalValues(arrayOf(left.values), arrayOf(right.values));

function checkInequalities(fields: ReadonlySet<string>, conditions: readonly Condition[]): void {
  if (fields.size > maxInequalityFields)
    throw invalidArgument(
      `the query has inequalities on ${fields.size} fields; the limit is ${maxInequalityFields}`,
    );
  if (
    fields.size > 0 &&
    !fields.has(nameField) &&
    conditions.some(({ fieldPath }) => fieldPath === nameField)
  )
    throw invalidArgument(
      `an equality on ${nameField} does not go with inequalities on other fields alone`,
    );
}

function checkOrders({ orderBy }: StructuredQuery, inequalities: readonly string[]): void {
  const paths = orderBy.map(({ field }) => canonicalPath(field?.fieldPath ?? ''));
  const twice = paths.find((path, index) => paths.indexOf(path) < index);
  if (twice) throw invalidArgument(`the query is ordered by ${twice} twice`);
  if (!paths.includes(nameField)) return;
  const behind =
    paths[paths.indexOf(nameField) + 1] ?? inequalities.find((path) => !paths.includes(path));
  if (behind)
    throw invalidArgument(
      `the order by ${nameField} must be the last: the query has to be ordered by ${behind} before it`,
    );
}

/** Validates cursors against the explicit sort orders. Implicit orders do not count. */
function checkCursors({ orderBy, startAt, endAt }: StructuredQuery): void {
  for (const cursor of [startAt, endAt])
    for (const [index, value] of cursor?.values.entries() ?? []) {
      if (index >= orderBy.length)
        throw invalidArgument('a cursor holds more values than the query has orders');
      if (!value.valueType) throw invalidArgument('a cursor holds an empty value');
      checkComparable(value);
      if (orderBy[index]?.field?.fieldPath === nameField && value.valueType !== 'referenceValue')
        throw invalidArgument(`a cursor needs a document reference for ${nameField}`);
    }
}

/**
 * A query without a collection id can use only the document name, because no field index spans
 * collections with different ids.
 */
function checkUsesOnlyName(query: StructuredQuery, conditions: readonly Condition[]): void {
  if (!isOrderedByName(query) || conditions.some(({ fieldPath }) => fieldPath !== nameField))
    throw invalidArgument(
      `a query without a collection id may only filter by ${nameField}, and order by it ascending`,
    );
}

export const isOrderedByName = ({ orderBy }: StructuredQuery): boolean =>
  orderBy.every(
    ({ field, direction }) => field?.fieldPath === nameField && direction !== 'DESCENDING',
  );
