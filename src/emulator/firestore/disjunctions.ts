import { invalidArgument } from '../core/grpc.ts';
import { canonicalPath, nameField } from './paths.ts';
import type { Filter } from './structured-query.ts';

/**
 * One OR branch of a filter: the fields that it tests for equality or for array membership. Fields
 * with range filters are not listed here, because they are among the query's sort orders.
 */
export type Disjunction = {
  readonly equal: ReadonlySet<string>;
  readonly contains: ReadonlySet<string>;
};

const nothing: Disjunction = { equal: new Set(), contains: new Set() };
const limit = 30;

/** Expands a filter to disjunctive normal form. Each branch is served by its own indexes. */
export function disjunctionsOf(filter: Filter | null): readonly Disjunction[] {
  switch (filter?.filterType) {
    case 'compositeFilter': {
      const parts = filter.compositeFilter.filters.map(disjunctionsOf);
      return filter.compositeFilter.op === 'OR'
        ? checkDisjunctions(parts.flat())
        : parts.reduce(product, [nothing]);
    }
    case 'fieldFilter':
      return [ofField(filter.fieldFilter.op, filter.fieldFilter.field?.fieldPath)];
    case 'unaryFilter':
      return [ofField(filter.unaryFilter.op, filter.unaryFilter.field?.fieldPath)];
    default:
      return [nothing];
  }
}

const equalities = new Set(['EQUAL', 'IN', 'IS_NULL', 'IS_NAN']);
export const memberships = new Set(['ARRAY_CONTAINS', 'ARRAY_CONTAINS_ANY']);

function ofField(op: string, spelled = nameField): Disjunction {
  const fieldPath = canonicalPath(spelled);
  if (fieldPath === nameField) return nothing;
  return {
    equal: new Set(equalities.has(op) ? [fieldPath] : []),
    contains: new Set(memberships.has(op) ? [fieldPath] : []),
  };
}

function product(
  lefts: readonly Disjunction[],
  rights: readonly Disjunction[],
): readonly Disjunction[] {
  const both = (left: Disjunction, right: Disjunction) => ({
    equal: new Set([...left.equal, ...right.equal]),
    contains: new Set([...left.contains, ...right.contains]),
  });
  return checkDisjunctions(lefts.flatMap((left) => rights.map((right) => both(left, right))));
}

export function checkDisjunctions<One>(disjunctions: readonly One[]): readonly One[] {
  if (disjunctions.length > limit)
    throw invalidArgument(
      `the filter has ${disjunctions.length} disjunctions; the limit is ${limit}`,
    );
  return disjunctions;
}
