import { invalidArgument } from '../core/grpc.ts';
import { canonicalPath, nameField } from './paths.ts';
import type { Filter } from './structured-query.ts';
import { itemsOf, type Value } from './values.ts';

/** A filter on one field, with each value that it compares with. */
export type Condition = {
  readonly fieldPath: string;
  readonly op: string;
  readonly values: readonly Value[];
};

type Alternative = readonly Condition[];

/**
 * One OR branch of a filter: the fields that it tests for equality or for array membership. Fields
 * with range filters are not listed here, because they are among the query's sort orders.
 */
export type Disjunction = {
  readonly equal: ReadonlySet<string>;
  readonly contains: ReadonlySet<string>;
};

const limit = 30;
const equalities = new Set(['EQUAL', 'IN', 'IS_NULL', 'IS_NAN']);
export const memberships = new Set(['ARRAY_CONTAINS', 'ARRAY_CONTAINS_ANY']);
export const choices = new Set(['IN', 'ARRAY_CONTAINS_ANY']);

export function conditionsOf(filter: Filter): Condition[] {
  if (filter.filterType === 'compositeFilter')
    return filter.compositeFilter.filters.flatMap(conditionsOf);
  const { field, op, value } =
    filter.filterType === 'fieldFilter'
      ? filter.fieldFilter
      : { ...filter.unaryFilter, value: null };
  const fieldPath = canonicalPath(field?.fieldPath ?? '');
  if (!value) return [{ fieldPath, op, values: [] }];
  return [{ fieldPath, op, values: choices.has(op) || op === 'NOT_IN' ? itemsOf(value) : [value] }];
}

/**
 * Expands a well-formed filter to disjunctive normal form.
 * @param split gives the alternatives of one condition
 */
export function alternativesOf(
  filter: Filter,
  split: (one: Condition) => Alternative[],
): readonly Alternative[] {
  if (filter.filterType !== 'compositeFilter') return conditionsOf(filter).flatMap(split);
  const parts = filter.compositeFilter.filters.map((part) => alternativesOf(part, split));
  if (filter.compositeFilter.op === 'OR') return checkDisjunctions(parts.flat());
  return parts.reduce((lefts, rights) =>
    checkDisjunctions(lefts.flatMap((left) => rights.map((right) => [...left, ...right]))),
  );
}

/** The OR branches of a well-formed filter. Each branch is served by its own indexes. */
export function disjunctionsOf(filter: Filter | null): readonly Disjunction[] {
  const alternatives = filter ? alternativesOf(filter, (one) => [[one]]) : [[]];
  return alternatives.map((alternative) => {
    const onFields = alternative.filter(({ fieldPath }) => fieldPath !== nameField);
    const fieldsWith = (ops: ReadonlySet<string>) =>
      new Set(onFields.filter(({ op }) => ops.has(op)).map(({ fieldPath }) => fieldPath));
    return { equal: fieldsWith(equalities), contains: fieldsWith(memberships) };
  });
}

function checkDisjunctions(disjunctions: readonly Alternative[]): readonly Alternative[] {
  if (disjunctions.length > limit)
    throw invalidArgument(
      `the filter has ${disjunctions.length} disjunctions; the limit is ${limit}`,
    );
  return disjunctions;
}
