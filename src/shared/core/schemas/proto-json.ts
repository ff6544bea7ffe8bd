/**
 * Parses protobuf's JSON mapping as strictly as Google's services do, for the emulator's REST
 * requests and for messages on a topic with a schema.
 */

import protobuf, { type Field, type Type } from 'protobufjs';
import { isObject } from '../json.ts';

/** The mapping needs every digit of a 64-bit integer. */
export { parseExactly } from '../json.ts';

/** JSON that does not fit its message type. It names the field but never its value. */
export class MappingError extends Error {}

export type Fields = Record<string, unknown>;

/** The same limit as in protobuf's own parsers. */
const maxDepth = 100;

/**
 * Returns a message that `type.encode` accepts. `path` locates the message in the body, and is
 * empty for the body itself.
 */
export function messageIn(type: Type, path: string, json: unknown, depth = 0): Fields {
  if (depth > maxDepth)
    throw new MappingError(`the body is nested deeper than ${maxDepth} messages`);
  if (type.fullName.startsWith('.google.protobuf.')) {
    const known = wellKnownIn(type, path, json, depth);
    if (known) return known;
  }
  return fieldsIn(type, path, json, depth);
}

function fieldsIn(type: Type, path: string, json: unknown, depth: number): Fields {
  const message: Fields = {};
  for (const [name, value] of Object.entries(objectIn(path || 'the body', json))) {
    const field = fieldOf(type, name, path || 'the body');
    const at = path ? `${path}.${field.name}` : field.name;
    if (
      value === null &&
      !/^\.google\.protobuf\.(Null)?Value$/.test(field.resolvedType?.fullName ?? '')
    )
      continue;
    const conflicting = (field.partOf?.oneof ?? [field.name]).find((other) =>
      Object.hasOwn(message, other),
    );
    if (conflicting)
      throw new MappingError(`${at} is set beside ${conflicting}; only one of them may be`);
    message[field.name] = fieldIn(field, at, value, depth);
  }
  const missing = type.fieldsArray.find(
    ({ name, required }) => required && !Object.hasOwn(message, name),
  );
  if (missing) throw new MappingError(`the required field ${path}.${missing.name} is missing`);
  return message;
}

const jsonName = ({ name, options }: Field): string =>
  options?.json_name ?? name.replace(/_+(.?)/g, (_, next: string) => next.toUpperCase());

/** Finds a field by its JSON name or its proto name. */
export function fieldOf(type: Type, name: string, where: string): Field {
  const spelled = [name, protobuf.util.camelCase(name)];
  const field = type.fieldsArray.find(
    (one) => spelled.includes(one.name) || jsonName(one) === name,
  );
  if (!field)
    throw new MappingError(
      `${where} has the unknown field "${name}"; expected one of ${Object.keys(type.fields).join(', ')}`,
    );
  return field.resolve();
}

function fieldIn(field: Field, path: string, json: unknown, depth: number): unknown {
  if (field instanceof protobuf.MapField)
    return Object.fromEntries(
      Object.entries(objectIn(path, json)).map(([key, one]) => [
        valueIn({ type: field.keyType, resolvedType: null }, `a key of ${path}`, key),
        valueIn(field, path, one, depth),
      ]),
    );
  if (!field.repeated) return valueIn(field, path, json, depth);
  if (!Array.isArray(json)) throw new MappingError(`${path} is not an array`);
  return json.map((one, index) => valueIn(field, `${path}[${index}]`, one, depth));
}

/**
 * Parses one value of a field. Numbers and booleans may be strings, as they are in a query string.
 */
export function valueIn(
  { type, resolvedType }: Pick<Field, 'type' | 'resolvedType'>,
  path: string,
  json: unknown,
  depth = 0,
): unknown {
  if (resolvedType instanceof protobuf.Type) return messageIn(resolvedType, path, json, depth + 1);
  if (resolvedType?.name === 'NullValue' && json === null) return 0;
  if (type === 'string') return stringIn(path, json);
  if (type === 'bytes') return bytesIn(path, json);
  const text = typeof json === 'object' ? '' : String(json);
  if (resolvedType) return enumIn(resolvedType, path, text);
  if (type === 'bool')
    return matched(path, text.toLowerCase(), /^(true|false)$/, 'true or false')[0] === 'true';
  if (type !== 'double' && type !== 'float') return integerIn(type, path, json);
  const number =
    typeof json === 'number'
      ? json
      : Number(
          matched(path, text, /^(NaN|-?Infinity|-?\d+(\.\d+)?([eE][+-]?\d+)?)$/, 'a number')[0],
        );
  if (type === 'float' && Number.isFinite(number) && !Number.isFinite(Math.fround(number)))
    throw new MappingError(`${path} is too large for a float`);
  return number;
}

function enumIn({ values }: protobuf.Enum, path: string, text: string): number | undefined {
  if (Object.hasOwn(values, text)) return values[text];
  // Unknown numbers are valid: a newer definition may name them.
  if (/^-?\d{1,9}$/.test(text)) return Number(text);
  throw new MappingError(`${path} must be one of ${Object.keys(values).join(', ')}`);
}

function integerIn(type: string, path: string, json: unknown): number | string {
  const bits = type.endsWith('64') ? 64n : 32n;
  const least = /^(uint|fixed)/.test(type) ? 0n : -(1n << (bits - 1n));
  const most = least + (1n << bits) - 1n;
  const value =
    typeof json !== 'object' && /^-?\d{1,20}$/.test(String(json))
      ? BigInt(String(json))
      : undefined;
  if (value === undefined || value < least || value > most)
    throw new MappingError(`${path} must be a whole number from ${least} to ${most}`);
  return bits === 64n ? String(value) : Number(value);
}

/** The `google.protobuf` types that have a special JSON form. */
function wellKnownIn(type: Type, path: string, json: unknown, depth: number): Fields | undefined {
  const as = (field: string) => fieldsIn(type, path, { [field]: json }, depth);
  switch (type.name) {
    case 'Timestamp':
      return instantIn(path, stringIn(path, json));
    case 'Duration': {
      const [, sign, seconds, fraction] = matched(
        path,
        stringIn(path, json),
        /^(-?)(\d{1,12})(?:\.(\d{1,9}))?s$/,
        'a duration such as 1.5s',
      );
      return { seconds: `${sign}${seconds}`, nanos: (sign ? -1 : 1) * nanosOf(fraction) };
    }
    case 'FieldMask': {
      // Clients also send a mask in its message form.
      const paths =
        typeof json === 'string'
          ? json.split(',').filter(Boolean)
          : (fieldsIn(type, path, json, depth).paths ?? []);
      return { paths: (paths as string[]).map(protoPath) };
    }
    case 'Struct':
      return as('fields');
    case 'ListValue':
      return as('values');
    case 'Value':
      return as(
        json === null
          ? 'nullValue'
          : Array.isArray(json)
            ? 'listValue'
            : (valueKinds[typeof json] ?? 'numberValue'),
      );
    default:
      // A wrapper type, such as the limit of a query.
      return type.name.endsWith('Value') && typeof json !== 'object' ? as('value') : undefined;
  }
}

const valueKinds: Readonly<Record<string, string>> = {
  string: 'stringValue',
  boolean: 'boolValue',
  object: 'structValue',
};
const nanosOf = (fraction = ''): number => Number(fraction.padEnd(9, '0'));
const protoPath = (path: string): string =>
  path.trim().replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

function instantIn(path: string, text: string): Fields {
  const form = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)$/;
  const [, local = '', fraction, zone] = matched(
    path,
    text.toUpperCase(),
    form,
    'an instant such as 2026-01-31T12:00:00Z',
  );
  const atMs = Date.parse(`${local}${zone}`);
  // `Date` would roll 30 February over into March.
  if (Number.isNaN(atMs) || !new Date(`${local}Z`).toISOString().startsWith(local))
    throw new MappingError(`${path} is not a valid date or time`);
  return { seconds: atMs / 1_000, nanos: nanosOf(fraction) };
}

function matched(path: string, text: string, form: RegExp, wanted: string): RegExpExecArray {
  const found = form.exec(text);
  if (!found) throw new MappingError(`${path} must be ${wanted}`);
  return found;
}

function objectIn(path: string, json: unknown): Fields {
  if (!isObject(json)) throw new MappingError(`${path} is not a JSON object`);
  return json;
}

/** Rejects lone surrogates, which encoding would replace with another character. */
function stringIn(path: string, json: unknown): string {
  if (typeof json !== 'string')
    throw new MappingError(
      `${path} holds ${json === null ? 'null' : `a ${typeof json}`}; it must be a string`,
    );
  if (!json.isWellFormed())
    throw new MappingError(`${path} holds a string that is not valid Unicode`);
  return json;
}

/** Base64 in either alphabet, padded or not. */
function bytesIn(path: string, json: unknown): Buffer {
  const text = stringIn(path, json);
  if (!/^[A-Za-z0-9+/_-]*={0,2}$/.test(text) || text.replace(/=+$/, '').length % 4 === 1)
    throw new MappingError(`${path} is not valid base64`);
  return Buffer.from(text, 'base64');
}
