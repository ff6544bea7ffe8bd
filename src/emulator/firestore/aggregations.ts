import { invalidArgument } from '../core/grpc.ts';
import { type Operand, operandOf } from './filters.ts';
import { checkFieldName, nameField } from './paths.ts';
import type { Row } from './query-plan.ts';
import type { FieldReference } from './structured-query.ts';
import { doubleOf, integerOf, isNumber, nullOf, numberOf, type Value } from './values.ts';

/** A `StructuredAggregationQuery.Aggregation` in its wire format. */
export type Aggregation = { readonly alias: string } & (
  | {
      readonly operator: 'count';
      readonly count: { readonly upTo: { readonly value: string } | null };
    }
  | { readonly operator: 'sum'; readonly sum: { readonly field: FieldReference | null } }
  | { readonly operator: 'avg'; readonly avg: { readonly field: FieldReference | null } }
);

const maxAggregations = 5;

/**
 * Computes each aggregation, and returns the results by alias.
 * @param rows the result of the query that `inAggregatedOrder` returns
 */
export function aggregated(
  rows: readonly Row[],
  aggregations: readonly Aggregation[],
): Record<string, Value> {
  if (aggregations.length === 0)
    throw invalidArgument(`Aggregations can not be empty; a query needs 1 to ${maxAggregations}`);
  if (aggregations.length > maxAggregations)
    throw invalidArgument(
      `the query has ${aggregations.length} aggregations; it needs 1 to ${maxAggregations}`,
    );
  const results: Record<string, Value> = {};
  let unnamed = 0;
  for (const aggregation of aggregations) {
    const alias = aggregation.alias || `field_${++unnamed}`;
    checkFieldName(alias);
    if (Object.hasOwn(results, alias))
      throw invalidArgument(`Aggregation aliases contain duplicate alias: ${alias}`);
    results[alias] = aggregate(rows, aggregation);
  }
  return results;
}

function aggregate(rows: readonly Row[], aggregation: Aggregation): Value {
  switch (aggregation.operator) {
    case 'count': {
      const most = Number(aggregation.count.upTo?.value ?? Number.POSITIVE_INFINITY);
      if (most < 0) throw invalidArgument(`up_to is ${most}; it must not be negative`);
      return integerOf(Math.min(rows.length, most));
    }
    case 'sum':
      return sumOf(numbers(rows, fieldOf(aggregation.sum.field)));
    case 'avg': {
      const values = numbers(rows, fieldOf(aggregation.avg.field));
      return values.length === 0 ? nullOf() : doubleOf(totalOf(values) / values.length);
    }
    default:
      throw invalidArgument('an aggregation holds no operator');
  }
}

/**
 * The summed and averaged fields, which an index must contain in addition to the query's fields.
 */
export function aggregatedFields(aggregations: readonly Aggregation[]): string[] {
  return aggregations.flatMap((aggregation) => {
    if (aggregation.operator === 'sum') return aggregation.sum.field?.fieldPath ?? [];
    return aggregation.operator === 'avg' ? (aggregation.avg.field?.fieldPath ?? []) : [];
  });
}

function fieldOf(field: FieldReference | null): Operand {
  if (!field) throw invalidArgument('an aggregation needs a field');
  if (field.fieldPath === nameField)
    throw invalidArgument(`${nameField} has no sum and no average`);
  return operandOf(field.fieldPath);
}

/** The numeric values of a field in the rows. Other values are skipped. */
function numbers(rows: readonly Row[], operand: Operand): Value[] {
  return rows
    .map(({ document }) => operand(document))
    .filter((value) => value !== undefined && isNumber(value)) as Value[];
}

/** The sum is an integer if all values are integers and it fits in 64 bits; otherwise a double. */
function sumOf(values: readonly Value[]): Value {
  if (values.every((value) => value.valueType === 'integerValue')) {
    const total = values.reduce((sum, value) => sum + BigInt(numberOf(value)), 0n);
    if (BigInt.asIntN(64, total) === total) return integerOf(total);
  }
  return doubleOf(totalOf(values));
}

const totalOf = (values: readonly Value[]): number =>
  values.reduce((total, value) => total + Number(numberOf(value)), 0);
