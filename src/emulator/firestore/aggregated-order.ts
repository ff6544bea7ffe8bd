import { invalidArgument } from '../core/grpc.ts';
import { type Aggregation, aggregatedFields } from './aggregations.ts';
import { conditionsOf } from './disjunctions.ts';
import { canonicalPath, comparePaths, nameField } from './paths.ts';
import { planQuery } from './query.ts';
import type { StructuredQuery } from './structured-query.ts';

/**
 * Adds the sort orders that an aggregation implies. Firestore reads a sum or an average from an
 * index that sorts by the query's own fields and then by the aggregated field, in the direction of
 * the last sort order. Limit and offset therefore apply in that order, and count only documents
 * that have the aggregated field.
 * @throws INVALID_ARGUMENT if such a field would have to follow the document name
 */
export function inAggregatedOrder(
  parent: string,
  query: StructuredQuery,
  aggregations: readonly Aggregation[],
): StructuredQuery {
  const fields = new Set(aggregatedFields(aggregations).map(canonicalPath));
  if (fields.size === 0) return query;
  const { orders } = planQuery(parent, query);
  const added = [...fields]
    .filter((field) => !orders.some(({ fieldPath }) => fieldPath === field))
    .sort(comparePaths);
  if (added.length === 0) return query;
  if (usesName(query)) {
    const remedy = `order the query by ${added.join(' and ')} first, or leave ${nameField} out of its filters, orders and cursors`;
    throw invalidArgument(
      `This query requires an index that has fields [${added.join(', ')}] after ${nameField}; ${remedy}`,
    );
  }
  const descending = orders.at(-1)?.descending;
  const all = [...orders.slice(0, -1), ...added.map((fieldPath) => ({ fieldPath, descending }))];
  const orderBy = all.map((order) => ({
    field: { fieldPath: order.fieldPath },
    direction: order.descending ? 'DESCENDING' : 'ASCENDING',
  }));
  return { ...query, orderBy };
}

const usesName = ({ where, orderBy }: StructuredQuery): boolean =>
  [...(where ? conditionsOf(where) : []), ...orderBy.map(({ field }) => field)].some(
    (part) => part?.fieldPath === nameField,
  );
