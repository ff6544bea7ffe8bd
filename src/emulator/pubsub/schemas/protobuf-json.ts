import protobuf from 'protobufjs';
import { isObject, misfit } from './language.ts';

/** @throws Error where the value is not the JSON form of such a message */
export function checkJson(type: protobuf.Type, value: unknown, path: string): void {
  if (!isObject(value)) throw misfit(path, value, 'an object');
  const set = new Set<protobuf.Field | protobuf.OneOf>();
  for (const [key, item] of Object.entries(value)) {
    const field = type.fieldsArray.find((one) => one.name === key || jsonName(one) === key);
    if (!field) throw new Error(`${path}.${key} is no field of ${type.name}`);
    if (item === null) continue;
    const place = field.partOf ?? field;
    if (set.has(place)) throw new Error(`${path}.${place.name} is set twice`);
    set.add(place);
    checkField(field, item, `${path}.${key}`);
  }
  const missing = type.fieldsArray.find((field) => field.required && !set.has(field));
  if (missing) throw new Error(`the required field ${path}.${missing.name} is missing`);
}

const jsonName = ({ name, options }: protobuf.Field): string =>
  options?.json_name ?? name.replace(/_+(.?)/g, (_, next: string) => next.toUpperCase());

function checkField(field: protobuf.Field, value: unknown, path: string): void {
  if (field instanceof protobuf.MapField) checkMap(field, value, path);
  else if (!field.repeated) checkValue(field, value, path);
  else if (Array.isArray(value)) for (const [index, item] of value.entries()) checkValue(field, item, `${path}[${index}]`);
  else throw misfit(path, value, 'an array');
}

function checkMap(field: protobuf.MapField, value: unknown, path: string): void {
  if (!isObject(value)) throw misfit(path, value, 'an object');
  for (const [key, item] of Object.entries(value)) {
    const fits = field.keyType === 'bool' ? key === 'true' || key === 'false' : isScalar(field.keyType, key);
    if (!fits) throw misfit(`a key of ${path}`, key, `of type ${field.keyType}`);
    checkValue(field, item, `${path}.${key}`);
  }
}

function checkValue({ type, resolvedType }: protobuf.FieldBase, value: unknown, path: string): void {
  if (resolvedType instanceof protobuf.Type) checkJson(resolvedType, value, path);
  else if (!(resolvedType ? isOfEnum(resolvedType, value) : isScalar(type, value))) throw misfit(path, value, `of type ${type}`);
}

const isOfEnum = ({ values }: protobuf.Enum, value: unknown) =>
  (typeof value === 'string' && Object.hasOwn(values, value)) || isScalar('int32', value);

function isScalar(type: string, value: unknown): boolean {
  if (type === 'bool') return typeof value === 'boolean';
  if (type === 'string') return typeof value === 'string';
  if (type === 'bytes') return typeof value === 'string' && /^[\w+/-]*={0,2}$/.test(value) && value.replaceAll('=', '').length % 4 !== 1;
  if (typeof value !== 'number' && typeof value !== 'string') return false;
  const isFloating = type === 'float' || type === 'double';
  if (value === 'NaN' || value === 'Infinity' || value === '-Infinity') return isFloating;
  if (!/^-?\d+(\.\d+)?(e[+-]?\d+)?$/i.test(String(value))) return false;
  return isFloating ? Number.isFinite(type === 'float' ? Math.fround(Number(value)) : Number(value)) : isWhole(type, value);
}

function isWhole(type: string, value: number | string): boolean {
  const number = Number(value);
  if (!Number.isInteger(number)) return false;
  const span = type.endsWith('64') ? 2n ** 64n : 2n ** 32n;
  const least = /^(uint|fixed)/.test(type) ? 0n : -span / 2n;
  const most = least + span - 1n;
  if (typeof value === 'string' && /^-?\d+$/.test(value)) return BigInt(value) >= least && BigInt(value) <= most;
  // A large number was rounded when it was parsed, so its bound is rounded too.
  return number >= least && number <= Number(most);
}
