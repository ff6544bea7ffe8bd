import { invalidArgument } from '../core/grpc.ts';
import { checkFieldName, checkReference, type FieldPath } from './paths.ts';
import {
  arrayOf,
  type Fields,
  mapOf,
  timestampValueOf,
  type Value,
  vectorItems,
} from './values.ts';

export const documentLimitBytes = 1_048_576;
export const requestLimitBytes = 10_485_760;
const valueLimitBytes = 1_048_487;
const depthLimit = 20;
const maxDimensions = 2_048;
/** The valid range of timestamps: the years 1 to 9999. */
const minSeconds = -62_135_596_800;
const maxSeconds = 253_402_300_799;

/** Validates field names and values for storage, and truncates timestamps to microseconds. */
export function storableFields(fields: Fields, depth = 0): Fields {
  const stored: Record<string, Value> = {};
  for (const [name, value] of Object.entries(fields)) {
    checkFieldName(name);
    stored[name] = storableValue(value, depth);
  }
  return stored;
}

export function storableValue(value: Value, depth = 0): Value {
  switch (value.valueType) {
    case 'arrayValue':
      return arrayOf(value.arrayValue.values.map((item) => storableItem(item, depth + 1)));
    case 'mapValue':
      if (depth >= depthLimit)
        throw invalidArgument(`maps and arrays are nested more than ${depthLimit} deep`);
      return vectorItems(value)
        ? checkVector(value)
        : mapOf(storableFields(value.mapValue.fields, depth + 1));
    case 'timestampValue': {
      const { seconds, nanos } = value.timestampValue;
      if (
        Number(seconds) < minSeconds ||
        Number(seconds) > maxSeconds ||
        nanos < 0 ||
        nanos > 999_999_999
      )
        throw invalidArgument(
          `a timestamp of ${seconds} seconds and ${nanos} nanos is outside the years 1 to 9999`,
        );
      return nanos % 1_000 === 0
        ? value
        : timestampValueOf({ seconds, nanos: nanos - (nanos % 1_000) });
    }
    case 'stringValue':
      return checkLength(value, Buffer.byteLength(value.stringValue));
    case 'bytesValue':
      return checkLength(value, value.bytesValue.length);
    case 'nullValue':
    case 'booleanValue':
    case 'integerValue':
    case 'doubleValue':
      return value;
    case 'referenceValue':
      checkReference(value.referenceValue);
      return value;
    case 'geoPointValue': {
      const { latitude, longitude } = value.geoPointValue;
      if (Math.abs(latitude) <= 90 && Math.abs(longitude) <= 180) return value;
      throw invalidArgument(
        `a geo point has latitude ${latitude} and longitude ${longitude}; they must be within ±90 and ±180`,
      );
    }
    default:
      throw invalidArgument(
        `a value of type ${(value as { valueType?: string }).valueType ?? 'none'} cannot be stored`,
      );
  }
}

/**
 * Validates a value in a filter or cursor. The rules for stored values apply, except that arrays
 * may contain arrays and vectors.
 */
export function checkComparable(value: Value): void {
  if (value.valueType === 'arrayValue') {
    for (const item of value.arrayValue.values) checkComparable(item);
  } else if (value.valueType === 'mapValue' && !vectorItems(value)) {
    for (const [name, inner] of Object.entries(value.mapValue.fields)) {
      checkFieldName(name);
      checkComparable(inner);
    }
  } else storableValue(value);
}

function checkVector(value: Value & { valueType: 'mapValue' }): Value {
  const items = vectorItems(value) ?? [];
  if (items.length < 1 || items.length > maxDimensions)
    throw invalidArgument(
      `a vector has ${items.length} dimensions; it needs 1 to ${maxDimensions}`,
    );
  if (items.some((item) => item.valueType !== 'doubleValue' || Number.isNaN(item.doubleValue)))
    throw invalidArgument('a vector may hold only doubles, and no NaN');
  if (Object.keys(value.mapValue.fields).length > 2)
    throw invalidArgument('a vector may have no fields besides __type__ and value');
  return value;
}

function checkLength(value: Value, bytes: number): Value {
  if (bytes > valueLimitBytes)
    throw invalidArgument(`a value of ${bytes} bytes is longer than ${valueLimitBytes} bytes`);
  return value;
}

export function storableItem(item: Value, depth = 0): Value {
  if (depth > depthLimit)
    throw invalidArgument(`maps and arrays are nested more than ${depthLimit} deep`);
  if (item.valueType === 'arrayValue') throw invalidArgument('an array cannot hold an array');
  if (vectorItems(item)) throw invalidArgument('an array cannot hold a vector');
  return storableValue(item, depth);
}

/** A document's size by Firestore's storage size rules, which the size limit applies to. */
export function documentBytes(name: string, fields: Fields): number {
  return nameBytes(name) + fieldsBytes(fields) + 32;
}

export function fieldsBytes(fields: Fields): number {
  let bytes = 0;
  for (const name of Object.keys(fields))
    bytes += textBytes(name) + valueBytes(fields[name] as Value);
  return bytes;
}

export function valueBytes(value: Value): number {
  switch (value.valueType) {
    case 'nullValue':
    case 'booleanValue':
      return 1;
    case 'integerValue':
    case 'doubleValue':
    case 'timestampValue':
      return 8;
    case 'geoPointValue':
      return 16;
    case 'stringValue':
      return textBytes(value.stringValue);
    case 'bytesValue':
      return value.bytesValue.length;
    case 'referenceValue':
      return nameBytes(value.referenceValue);
    case 'arrayValue':
      return value.arrayValue.values.reduce((bytes, item) => bytes + valueBytes(item), 0);
    case 'mapValue': {
      const items = vectorItems(value);
      return items ? 8 * items.length : fieldsBytes(value.mapValue.fields);
    }
  }
}

const textBytes = (text: string) => Buffer.byteLength(text) + 1;

/**
 * The size of a document name: the segments after `/documents/`, plus one byte for each segment,
 * plus 16 bytes.
 */
function nameBytes(name: string): number {
  const path = name.slice(name.indexOf('/documents/') + '/documents/'.length);
  return textBytes(path) + 16;
}

/**
 * Rejects overlapping field paths, such as `a` and `a.b`, because the result would be undefined.
 */
export function checkDisjoint(paths: readonly FieldPath[]): void {
  const keys = paths.map((path) => path.map((segment) => `${segment}\u0000`).join('')).sort();
  for (const [index, key] of keys.entries()) {
    const before = keys[index - 1];
    if (before !== undefined && key.startsWith(before))
      throw invalidArgument(`field paths conflict: "${key.replaceAll('\u0000', '.')}"`);
  }
}
