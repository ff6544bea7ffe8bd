import type { Timestamp } from './instants.ts';
import { compareNames, compareText } from './text-order.ts';

export type Fields = { readonly [name: string]: Value };

/** One version of a document; every change creates a new object. */
export type StoredDocument = {
  readonly name: string;
  readonly fields: Fields;
  readonly createdAtMicros: number;
  readonly updatedAtMicros: number;
};

/**
 * A `google.firestore.v1.Value` in its wire format, which is also the stored format. Values are
 * never mutated.
 */
export type Value =
  | { readonly valueType: 'nullValue'; readonly nullValue: 'NULL_VALUE' }
  | { readonly valueType: 'booleanValue'; readonly booleanValue: boolean }
  | { readonly valueType: 'integerValue'; readonly integerValue: string }
  | { readonly valueType: 'doubleValue'; readonly doubleValue: number }
  | { readonly valueType: 'timestampValue'; readonly timestampValue: Timestamp }
  | { readonly valueType: 'stringValue'; readonly stringValue: string }
  | { readonly valueType: 'bytesValue'; readonly bytesValue: Buffer }
  | { readonly valueType: 'referenceValue'; readonly referenceValue: string }
  | {
      readonly valueType: 'geoPointValue';
      readonly geoPointValue: { readonly latitude: number; readonly longitude: number };
    }
  | { readonly valueType: 'arrayValue'; readonly arrayValue: { readonly values: readonly Value[] } }
  | { readonly valueType: 'mapValue'; readonly mapValue: { readonly fields: Fields } };

export const nullOf = (): Value => ({ valueType: 'nullValue', nullValue: 'NULL_VALUE' });
export const integerOf = (value: bigint | number): Value => ({
  valueType: 'integerValue',
  integerValue: String(value),
});
export const doubleOf = (value: number): Value => ({
  valueType: 'doubleValue',
  doubleValue: value,
});
export const timestampValueOf = (value: Timestamp): Value => ({
  valueType: 'timestampValue',
  timestampValue: value,
});
export const referenceOf = (name: string): Value => ({
  valueType: 'referenceValue',
  referenceValue: name,
});
export const arrayOf = (values: readonly Value[]): Value => ({
  valueType: 'arrayValue',
  arrayValue: { values },
});
export const mapOf = (fields: Fields): Value => ({ valueType: 'mapValue', mapValue: { fields } });

const typeOrders = {
  nullValue: 0,
  booleanValue: 1,
  integerValue: 2,
  doubleValue: 2,
  timestampValue: 3,
  stringValue: 4,
  bytesValue: 5,
  referenceValue: 6,
  geoPointValue: 7,
  arrayValue: 8,
  mapValue: 10,
} as const;
const vectorOrder = 9;

/**
 * The rank of a value's type in Firestore's sort order. Values of equal rank compare by content.
 */
export function typeOrder(value: Value): number {
  return vectorItems(value) ? vectorOrder : typeOrders[value.valueType];
}

/**
 * The elements of a vector; undefined for other values. On the wire, a vector is the map `{
 * __type__: '__vector__', value: [ … ] }`.
 */
export function vectorItems(value: Value): readonly Value[] | undefined {
  if (value.valueType !== 'mapValue') return undefined;
  const { __type__: type, value: items } = value.mapValue.fields;
  if (type?.valueType !== 'stringValue' || type.stringValue !== '__vector__') return undefined;
  return items?.valueType === 'arrayValue' ? items.arrayValue.values : undefined;
}

/** The elements of an array; none for any other value. */
export function itemsOf(value: Value | undefined): readonly Value[] {
  return value?.valueType === 'arrayValue' ? value.arrayValue.values : [];
}

export function isNumber(value: Value): boolean {
  return value.valueType === 'integerValue' || value.valueType === 'doubleValue';
}

export function isNaNValue(value: Value): boolean {
  return value.valueType === 'doubleValue' && Number.isNaN(value.doubleValue);
}

/** The exact number in a numeric value; 0 for any other type. */
export function numberOf(value: Value): number | bigint {
  if (value.valueType === 'doubleValue') return value.doubleValue;
  if (value.valueType !== 'integerValue') return 0;
  return value.integerValue.length < 16 ? Number(value.integerValue) : BigInt(value.integerValue);
}

/**
 * Compares two values in Firestore's sort order. Filters and array transforms treat a result of 0
 * as equal, for example 3 and 3.0, or NaN and NaN.
 */
export function compareValues(left: Value, right: Value): number {
  const byType = typeOrder(left) - typeOrder(right);
  if (byType !== 0) return byType;
  // Apart from numbers, values of equal rank have the same type.
  switch (left.valueType) {
    case 'nullValue':
      return 0;
    case 'booleanValue':
      return Number(left.booleanValue) - Number((right as typeof left).booleanValue);
    case 'integerValue':
    case 'doubleValue':
      return compareNumbers(numberOf(left), numberOf(right));
    case 'timestampValue':
      return compareTimestamps(left.timestampValue, (right as typeof left).timestampValue);
    case 'stringValue':
      return compareText(left.stringValue, (right as typeof left).stringValue);
    case 'bytesValue':
      return Buffer.compare(left.bytesValue, (right as typeof left).bytesValue);
    case 'referenceValue':
      return compareNames(left.referenceValue, (right as typeof left).referenceValue);
    case 'geoPointValue': {
      const [one, other] = [left.geoPointValue, (right as typeof left).geoPointValue];
      return (
        compareNumbers(one.latitude, other.latitude) ||
        compareNumbers(one.longitude, other.longitude)
      );
    }
    case 'arrayValue':
      return compareArrays(left.arrayValue.values, (right as typeof left).arrayValue.values);
    case 'mapValue':
      return compareMaps(left, right as typeof left);
  }
}

export function equalValues(left: Value, right: Value): boolean {
  return compareValues(left, right) === 0;
}

/** NaN comes before every other number and equals itself; -0 equals 0. */
function compareNumbers(left: number | bigint, right: number | bigint): number {
  if (left < right) return -1;
  if (left > right) return 1;
  return Number(Number.isNaN(right)) - Number(Number.isNaN(left));
}

function compareTimestamps(left: Timestamp, right: Timestamp): number {
  return Number(left.seconds) - Number(right.seconds) || left.nanos - right.nanos;
}

function compareArrays(left: readonly Value[], right: readonly Value[]): number {
  for (const [index, item] of left.entries()) {
    const other = right[index];
    if (!other) return 1;
    const byItem = compareValues(item, other);
    if (byItem !== 0) return byItem;
  }
  return left.length - right.length;
}

function compareMaps(
  left: Value & { valueType: 'mapValue' },
  right: Value & { valueType: 'mapValue' },
): number {
  const leftItems = vectorItems(left);
  const rightItems = vectorItems(right);
  if (leftItems && rightItems)
    return leftItems.length - rightItems.length || compareArrays(leftItems, rightItems);
  const rightEntries = sortedEntries(right.mapValue.fields);
  const leftEntries = sortedEntries(left.mapValue.fields);
  for (const [index, [name, value]] of leftEntries.entries()) {
    const other = rightEntries[index];
    if (!other) return 1;
    const byEntry = compareText(name, other[0]) || compareValues(value, other[1]);
    if (byEntry !== 0) return byEntry;
  }
  return leftEntries.length - rightEntries.length;
}

function sortedEntries(fields: Fields): [string, Value][] {
  return Object.entries(fields).sort(([left], [right]) => compareText(left, right));
}
