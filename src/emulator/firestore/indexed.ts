import type { Value } from './values.ts';

/** How many bytes of a value an index stores. A string counts as its length plus one byte. */
export const indexedLimitBytes = 1_500;

/**
 * Truncates a value as an index does, for sorting. Long strings or byte values with the same
 * indexed prefix compare as equal, and sort directly after that prefix.
 */
export function indexed(value: Value): Value {
  if (value.valueType === 'bytesValue' && value.bytesValue.length > indexedLimitBytes)
    return {
      ...value,
      bytesValue: Buffer.concat([value.bytesValue.subarray(0, indexedLimitBytes), Buffer.alloc(1)]),
    };
  if (value.valueType !== 'stringValue' || value.stringValue.length < indexedLimitBytes / 3)
    return value;
  const bytes = Buffer.from(value.stringValue.slice(0, indexedLimitBytes));
  if (bytes.length < indexedLimitBytes) return value;
  let end = indexedLimitBytes - 1;
  while (isWithinCharacter(bytes[end])) end += 1;
  return { ...value, stringValue: `${bytes.toString('utf8', 0, end)}\u0000` };
}

const isWithinCharacter = (byte = 0) => byte >> 6 === 0b10;
