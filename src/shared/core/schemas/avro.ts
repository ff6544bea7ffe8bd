import { createRequire } from 'node:module';
import type { Schema, Type, types } from 'avsc';
import { isObject, tryParseJson } from '../json.ts';
import { doubting, type Language, Misfit, Uncertain } from './language.ts';

/**
 * avsc parses definitions and single values, and compares revisions. Records, unions and
 * collections are traversed here instead, because avsc would fill in fields that the JSON lacks,
 * and would allocate as many items as a corrupt count announces.
 */
export const avro: Language<Type> = {
  parse(definition) {
    // avsc is loaded lazily, because most programs use no schema.
    const avsc: typeof import('avsc') = createRequire(import.meta.url)('avsc');
    const long = avsc.types.LongType.__with(wideLong);
    const typeHook = (schema: unknown) =>
      (isObject(schema) ? schema.type : schema) === 'long' ? long : undefined;
    return avsc.Type.forSchema(jsonOf('it', definition) as Schema, {
      noAnonymousTypes: true,
      wrapUnions: true,
      typeHook,
    });
  },
  // Avro's own writers spell these numbers with or without quotes.
  checkJson: (type, text) =>
    doubting(
      () => /[:,[]\s*"?(NaN|-?Infinity)"?\s*[,\]}]/.test(text),
      () => checkJson(type, jsonOf('the data', text), 'message'),
    ),
  checkBinary,
  checkRevision(before, next) {
    next.createResolver(before);
    before.createResolver(next);
  },
};

function jsonOf(what: string, text: string): unknown {
  const value = tryParseJson(text);
  if (value === undefined) throw new SyntaxError(`${what} is not JSON`);
  return value;
}

const isLong = (value: unknown) => Number.isInteger(value) && Math.abs(Number(value)) <= 2 ** 63;

/**
 * A `long` type that accepts 64 bits; avsc's own refuses more than 53. Validation does not need the
 * exact digits.
 */
const wideLong = {
  fromBuffer: (bytes: Buffer) => Number(bytes.readBigInt64LE()),
  toBuffer: (value: number) => Buffer.from(BigInt64Array.of(BigInt(value)).buffer),
  fromJSON(value: unknown) {
    if (!isLong(value)) throw new Misfit('the value', value, 'a long');
    return value;
  },
  toJSON: Number,
  isValid: isLong,
  compare: (left: number, right: number) => Math.sign(left - right),
};

const isRecord = (type: Type): type is types.RecordType =>
  type.typeName === 'record' || type.typeName === 'error';
const isUnion = (type: Type): type is types.WrappedUnionType => type.typeName === 'union:wrapped';
const isArray = (type: Type): type is types.ArrayType => type.typeName === 'array';
const isMap = (type: Type): type is types.MapType => type.typeName === 'map';

function checkJson(type: Type, value: unknown, path: string): void {
  if (isUnion(type)) checkBranch(type, value, path);
  else if (isRecord(type) && isObject(value)) {
    for (const field of type.fields) checkField(field, value[field.name], `${path}.${field.name}`);
  } else if (isArray(type) && Array.isArray(value)) {
    for (const [index, item] of value.entries())
      checkJson(type.itemsType, item, `${path}[${index}]`);
  } else if (isMap(type) && isObject(value)) {
    for (const [key, item] of Object.entries(value))
      checkJson(type.valuesType, item, `${path}.${key}`);
  } else if (isRecord(type) || !isSingleValue(type, value))
    throw new Misfit(path, value, `of type ${type.branchName}`);
}

function checkField(field: types.Field, value: unknown, path: string): void {
  const check = () => checkJson(field.type, value, path);
  if (value === undefined) doubting(() => field.defaultValue() !== undefined, check);
  else check();
}

function isSingleValue(type: Type, value: unknown): boolean {
  if (type.typeName === 'bytes' || type.typeName === 'fixed')
    return typeof value === 'string' && type.isValid(Buffer.from(value, 'latin1'));
  return type.isValid(value);
}

/** In JSON, a union value names its branch, as in `{"string":"a"}`. Only null is not wrapped. */
function checkBranch(
  { types: branches }: types.WrappedUnionType,
  value: unknown,
  path: string,
): void {
  const [named, ...more] = Object.entries(isObject(value) ? value : { null: value });
  const branch = branches.find(({ branchName }) => branchName === named?.[0]);
  if (!branch || more.length > 0 || (value !== null && !isObject(value))) {
    const forms = branches.map(({ branchName }) =>
      branchName === 'null' ? 'null' : `{"${branchName}": VALUE}`,
    );
    const error = new Misfit(path, value, forms.join(' or '));
    const lacksNamespace = branches.some(({ branchName }) =>
      branchName?.endsWith(`.${named?.[0]}`),
    );
    throw lacksNamespace ? new Uncertain(error.message) : error;
  }
  checkJson(branch, named?.[1], path);
}

function checkBinary(root: Type, data: Buffer): void {
  let at = 0;
  const wrong = (what: string) => new Error(`there is no ${what} at byte ${at}`);
  /** Counts and indexes are zigzag varints. */
  const number = () => {
    for (let sum = 0, weight = 1; weight < 2 ** 49; weight *= 128) {
      const byte = data[at++];
      if (byte === undefined) break;
      sum += (byte % 128) * weight;
      if (byte < 128) return sum % 2 === 0 ? sum / 2 : -(sum + 1) / 2;
    }
    throw wrong('number');
  };
  const blocks = (item: () => void) => {
    for (let count = number(); count !== 0; count = number()) {
      // A negative count is followed by the size of its block.
      if (count < 0) number();
      // Stop after an item that takes no bytes, such as null, because the remaining items are the
      // same.
      for (let left = Math.abs(count), from = -1; left > 0 && from !== at; left--) {
        from = at;
        item();
      }
    }
  };
  const sized = (what: string) => {
    const length = number();
    if (length < 0 || at + length > data.length) throw wrong(`${what} of ${length} bytes`);
    at += length;
  };
  const single = (type: Type) => {
    const { value, offset } = type.decode(data, at);
    if (offset < 0 || !type.isValid(value)) throw wrong(String(type.branchName));
    at = offset;
  };
  const entry = (type: types.MapType) => {
    sized('key');
    read(type.valuesType);
  };
  const read = (type: Type | undefined): void => {
    if (!type) throw wrong('branch of the union');
    if (isRecord(type)) for (const field of type.fields) read(field.type);
    else if (isUnion(type)) read(type.types[number()]);
    else if (isArray(type)) blocks(() => read(type.itemsType));
    else if (isMap(type)) blocks(() => entry(type));
    else if (type.typeName === 'string' || type.typeName === 'bytes') sized(type.typeName);
    else single(type);
  };
  read(root);
  if (at < data.length) throw new Uncertain(`${data.length - at} bytes are left over`);
}
