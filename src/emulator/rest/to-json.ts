import protobuf, { type Field, type Type } from 'protobufjs';
import type { Fields } from '../../shared/core/schemas/proto-json.ts';

/**
 * Converts a decoded message to protobuf's JSON mapping. Fields with default values are omitted,
 * unless the field tracks presence.
 */
export function jsonOf(type: Type, decoded: object): unknown {
  const message = decoded as Fields;
  const json: Fields = {};
  for (const field of type.fieldsArray)
    if (Object.hasOwn(message, field.name) && !isDefault(field, message[field.name]))
      json[field.name] = fieldOf(field, message[field.name]);
  if (!type.fullName.startsWith('.google.protobuf.')) return json;
  const [seconds, nanos] = [Number(json.seconds ?? 0), Number(json.nanos ?? 0)];
  switch (type.name) {
    case 'Timestamp':
      return new Date(seconds * 1_000).toISOString().replace('.000', fractionOf(nanos));
    case 'Duration':
      return `${seconds < 0 || nanos < 0 ? '-' : ''}${Math.abs(seconds)}${fractionOf(Math.abs(nanos))}s`;
    case 'Any': {
      const packed = type.root.lookup(String(json.type_url).replace(/.*\//, ''));
      if (!(packed instanceof protobuf.Type)) return json;
      const content = jsonOf(packed, packed.decode(Buffer.from(message.value as Uint8Array)));
      return { '@type': json.type_url, ...Object(content) };
    }
    case 'Struct':
      return json.fields ?? {};
    case 'ListValue':
      return json.values ?? [];
    case 'Value':
      return Object.values(json)[0] ?? null;
    default:
      return type.name.endsWith('Value') && type.fields.value
        ? plainOf(type.fields.value, message.value)
        : json;
  }
}

/** Formats nanoseconds as a decimal fraction with 0, 3, 6 or 9 digits. */
const fractionOf = (nanos: number): string =>
  nanos === 0
    ? ''
    : `.${String(nanos)
        .padStart(9, '0')
        .replace(/(000)+$/, '')}`;

function isDefault({ map, repeated, partOf, resolvedType, long }: Field, value: unknown): boolean {
  if (map || repeated) return Object.keys(value as object).length === 0;
  if (partOf || resolvedType instanceof protobuf.Type) return false;
  if (value instanceof Uint8Array) return value.length === 0;
  return long ? String(value) === '0' : value === '' || value === 0 || value === false;
}

function fieldOf(field: Field, value: unknown): unknown {
  if (field.map)
    return Object.fromEntries(
      Object.entries(value as Fields).map(([key, one]) => [key, plainOf(field, one)]),
    );
  return field.repeated
    ? (value as unknown[]).map((one) => plainOf(field, one))
    : plainOf(field, value);
}

function plainOf({ resolvedType, long, bytes }: Field, value: unknown): unknown {
  if (resolvedType instanceof protobuf.Type) return jsonOf(resolvedType, value as object);
  if (resolvedType)
    return resolvedType.name === 'NullValue'
      ? null
      : (resolvedType.valuesById[Number(value)] ?? value);
  if (bytes) return Buffer.from(value as Uint8Array).toString('base64');
  // JSON has no NaN and no infinity, and `JSON.stringify` drops the sign of a zero.
  if (Object.is(value, -0)) return '-0';
  return long || (typeof value === 'number' && !Number.isFinite(value)) ? String(value) : value;
}
