import type { Value } from './values.ts';

/** What an index holds of a value; a text counts one byte more than it has. */
export const indexedLimitBytes = 1_500;

/**
 * A value as it is sorted: long texts and bytes that begin alike are equal, and come right after
 * that beginning.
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
