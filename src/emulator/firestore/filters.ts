import { invalidArgument } from '../core/grpc.ts';
import { fieldAt } from './fields.ts';
import { canonicalPath, nameField, parseFieldPath, parseQueriedPath } from './paths.ts';
import type { FieldFilter, Filter, UnaryFilter } from './structured-query.ts';
import type { TextEquality } from './text-index.ts';
import {
  compareValues,
  doubleOf,
  equalValues,
  isNaNValue,
  itemsOf,
  nullOf,
  referenceOf,
  type StoredDocument,
  typeOrder,
  type Value,
} from './values.ts';

export type Predicate = (document: StoredDocument) => boolean;

/** Reads the value of a query's field path from a document: a field, or the document's name. */
export type Operand = (document: StoredDocument) => Value | undefined;

export function operandOf(fieldPath: string): Operand {
  if (fieldPath === nameField) return (document) => referenceOf(document.name);
  const path = parseQueriedPath(fieldPath);
  return (document) => fieldAt(document.fields, path);
}

/** A filter compiled to a predicate, with the facts that query planning needs. */
export type CompiledFilter = {
  readonly test: Predicate;
  /** The fields with inequality filters, which add implicit sort orders. */
  readonly inequalities: readonly string[];
  /** The `field == string` filters that every matching document satisfies, for index lookups. */
  readonly equalities: readonly TextEquality[];
  /** Every matching document lies within these bounds. */
  readonly bounds: readonly Bound[];
};

/** A bound on a field's value: a lower bound, an upper bound, or both for an equality. */
export type Bound = {
  readonly fieldPath: string;
  readonly value: Value;
  readonly isLeast: boolean;
  readonly isGreatest: boolean;
};

export function compileFilter(filter: Filter | null): CompiledFilter {
  if (!filter) return { test: () => true, inequalities: [], equalities: [], bounds: [] };
  switch (filter.filterType) {
    case 'compositeFilter':
      return compileComposite(
        filter.compositeFilter.op,
        filter.compositeFilter.filters.map(compileFilter),
      );
    case 'unaryFilter':
      return compileUnary(filter.unaryFilter);
    case 'fieldFilter':
      return compileField(filter.fieldFilter);
    default:
      throw invalidArgument('a filter holds no condition');
  }
}

function compileComposite(op: string, parts: readonly CompiledFilter[]): CompiledFilter {
  if (parts.length === 0) throw invalidArgument('a composite filter holds no filters');
  const inequalities = parts.flatMap((part) => part.inequalities);
  if (op === 'OR') {
    const test: Predicate = (document) => parts.some((part) => part.test(document));
    return { inequalities, equalities: [], bounds: [], test };
  }
  if (op !== 'AND') throw invalidArgument(`composite operator ${op} is not known`);
  return {
    inequalities,
    equalities: parts.flatMap((part) => part.equalities),
    bounds: parts.flatMap((part) => part.bounds),
    test: (document) => parts.every(({ test }) => test(document)),
  };
}

const unaryOperators = new Map([
  ['IS_NULL', { op: 'EQUAL', value: nullOf() }],
  ['IS_NAN', { op: 'EQUAL', value: doubleOf(Number.NaN) }],
  ['IS_NOT_NULL', { op: 'NOT_EQUAL', value: nullOf() }],
  ['IS_NOT_NAN', { op: 'NOT_EQUAL', value: doubleOf(Number.NaN) }],
]);

function compileUnary({ field, op }: UnaryFilter): CompiledFilter {
  const operator = unaryOperators.get(op);
  if (!operator) throw invalidArgument(`unary operator ${op} is not known`);
  return compileField({ field, ...operator });
}

const inequalityOperators = new Set([
  'LESS_THAN',
  'LESS_THAN_OR_EQUAL',
  'GREATER_THAN',
  'GREATER_THAN_OR_EQUAL',
  'NOT_EQUAL',
  'NOT_IN',
]);

function compileField({ field, op, value }: FieldFilter): CompiledFilter {
  if (!field || !value?.valueType)
    throw invalidArgument('a field filter needs a field and a value');
  const fieldPath = canonicalPath(field.fieldPath);
  if (fieldPath === nameField) checkNames(op, value);
  const accepts = comparison(op, value);
  const operand = operandOf(fieldPath);
  return {
    inequalities: inequalityOperators.has(op) ? [fieldPath] : [],
    equalities: op === 'EQUAL' ? textEquality(fieldPath, value) : [],
    bounds: boundsOf(op, fieldPath, value),
    // A document without the field has no index entry, so it matches no filter on that field.
    test: (document) => {
      const held = operand(document);
      return held !== undefined && accepts(held);
    },
  };
}

function boundsOf(op: string, fieldPath: string, value: Value): Bound[] {
  const isLeast = op === 'EQUAL' || op.startsWith('GREATER_THAN');
  const isGreatest = op === 'EQUAL' || op.startsWith('LESS_THAN');
  return isLeast || isGreatest ? [{ fieldPath, value, isLeast, isGreatest }] : [];
}

function textEquality(fieldPath: string, value: Value): TextEquality[] {
  if (fieldPath === nameField || value.valueType !== 'stringValue') return [];
  const [field, ...below] = parseFieldPath(fieldPath);
  return field === undefined || below.length > 0 ? [] : [{ field, text: value.stringValue }];
}

function checkNames(op: string, value: Value): void {
  const names = op === 'IN' || op === 'NOT_IN' ? choicesOf(op, value) : [value];
  for (const name of names) {
    if (name.valueType !== 'referenceValue')
      throw invalidArgument(`a filter on ${nameField} needs a document reference`);
  }
}

/**
 * Builds the test for one filter operator. A range matches only values of the same type, and never
 * NaN. `!=` and `not-in` match values of other types too, but never null.
 */
function comparison(op: string, wanted: Value): (held: Value) => boolean {
  const order = isNeitherNullNorNaN(wanted) ? typeOrder(wanted) : undefined;
  const inRange = (fits: (compared: number) => boolean) => (held: Value) =>
    typeOrder(held) === order && !isNaNValue(held) && fits(compareValues(held, wanted));
  switch (op) {
    case 'EQUAL':
      return (held) => equalValues(held, wanted);
    case 'LESS_THAN':
      return inRange((compared) => compared < 0);
    case 'LESS_THAN_OR_EQUAL':
      return inRange((compared) => compared <= 0);
    case 'GREATER_THAN':
      return inRange((compared) => compared > 0);
    case 'GREATER_THAN_OR_EQUAL':
      return inRange((compared) => compared >= 0);
    case 'NOT_EQUAL':
      return (held) => held.valueType !== 'nullValue' && !equalValues(held, wanted);
    case 'ARRAY_CONTAINS':
      return membership('ARRAY_CONTAINS_ANY', [wanted]);
    case 'IN':
    case 'NOT_IN':
    case 'ARRAY_CONTAINS_ANY':
      return membership(op, choicesOf(op, wanted));
    default:
      throw invalidArgument(`filter operator ${op} is not known`);
  }
}

function membership(
  op: 'IN' | 'NOT_IN' | 'ARRAY_CONTAINS_ANY',
  choices: readonly Value[],
): (held: Value) => boolean {
  const chosen = (held: Value) => choices.some((choice) => equalValues(held, choice));
  const found = (held: Value) => isNeitherNullNorNaN(held) && chosen(held);
  if (op === 'IN') return found;
  if (op === 'ARRAY_CONTAINS_ANY') return (held) => itemsOf(held).some(found);
  const neverMatches = choices.some((choice) => choice.valueType === 'nullValue');
  return (held) => !neverMatches && held.valueType !== 'nullValue' && !chosen(held);
}

/** False for null and NaN, which never match `in` or an array filter, and cannot bound a range. */
const isNeitherNullNorNaN = (value: Value) => value.valueType !== 'nullValue' && !isNaNValue(value);

function choicesOf(op: string, value: Value): readonly Value[] {
  const choices = itemsOf(value);
  const limit = op === 'NOT_IN' ? 10 : 30;
  if (choices.length === 0 || choices.length > limit)
    throw invalidArgument(`${op} has ${choices.length} values; it needs an array of 1 to ${limit}`);
  return choices;
}
