import { ToolkitError } from '../core/errors.ts';
import type { Clock, RecordStore, Revised, Stored, Version } from '../core/ports.ts';
import type { Rest } from '../google/rest.ts';
import { checkedRecord, fieldsOf, fromWire, guarded, isConflict, writeError } from './records.ts';

type Fields = Readonly<Record<string, Value>>;
type Value = {
  readonly nullValue?: null;
  readonly booleanValue?: boolean;
  readonly integerValue?: string;
  readonly doubleValue?: number | string;
  readonly stringValue?: string;
  readonly timestampValue?: string;
  readonly arrayValue?: { readonly values?: readonly Value[] };
  readonly mapValue?: { readonly fields?: Fields };
};
type Read = {
  readonly found?: { readonly fields?: Fields; readonly updateTime: string };
  readonly missing?: string;
  readonly readTime: string;
};
type Committed = { readonly writeResults: readonly [{ readonly updateTime: string }] };

export type RestDatabase = {
  /** The same documents as `firestoreRecordStore` reads and writes. A version is the update time as Firestore spells it. */
  records<R extends Revised>(collection: string): RecordStore<R>;
  /** Writes a document, whatever was there. */
  set(path: string, fields: object): Promise<unknown>;
};

/** The two calls of Firestore that dedup makes, without Google's client. */
export function restDatabase(rest: Rest, projectId: string, databaseId: string, clock: Pick<Clock, 'nowMs'>): RestDatabase {
  const database = `projects/${projectId}/databases/${databaseId}`;
  const documents = `${database}/documents`;
  const headers = { 'google-cloud-resource-prefix': database, 'x-goog-request-params': `database=${encodeURIComponent(database)}` };

  const write = async (path: string, fields: Fields, condition?: object): Promise<Version> => {
    const body = { writes: [{ update: { name: `${documents}/${path}`, fields }, ...condition }] };
    const { writeResults } = await rest<Committed>({
      path: `${documents}:commit`,
      headers,
      body,
      again: ['RESOURCE_EXHAUSTED', 'UNAVAILABLE'],
    });
    return writeResults[0].updateTime;
  };

  /** A GET of the document would not tell the store's clock. */
  const read = async (path: string): Promise<Read> => {
    const body = { documents: [`${documents}/${path}`] };
    const again = ['DEADLINE_EXCEEDED', 'INTERNAL', 'RESOURCE_EXHAUSTED', 'UNAVAILABLE'];
    const answers = await rest<readonly Read[]>({ path: `${documents}:batchGet`, headers, body, again });
    const answer = answers.find(({ found, missing }) => found ?? missing);
    if (!answer) throw new Error(`the answer says nothing of ${path}`);
    return answer;
  };

  const get = async <R extends Revised>(path: string): Promise<Stored<R> | undefined> => {
    const { found, readTime } = await guarded(() => read(path));
    if (!found) return undefined;
    const record = fromWire<R>(mapped(found.fields ?? {}, decoded), (value) => (value instanceof Date ? value.getTime() : undefined));
    return checkedRecord(path, {
      record,
      version: found.updateTime,
      writtenAtMs: Date.parse(found.updateTime),
      nowMs: Date.parse(readTime),
    });
  };

  return {
    set: async (path, fields) => write(path, mapped(fields, encoded)),
    records: (collection) => ({
      get: (key) => get(`${collection}/${key}`),
      async put(key, record, expected, keepMs) {
        const path = `${collection}/${key}`;
        const fields = mapped(fieldsOf(record, clock, keepMs), encoded);
        const condition =
          expected === 'absent'
            ? { currentDocument: { exists: false } }
            : { currentDocument: { updateTime: expected }, updateMask: { fieldPaths: Object.keys(fields).map(fieldPath) } };
        try {
          return { version: await write(path, fields, condition) };
        } catch (error) {
          if (!isConflict(error)) throw writeError(error);
          return { conflict: await get(path) };
        }
      },
    }),
  };
}

const fieldPath = (name: string): string => (/^[a-z_]\w*$/i.test(name) ? name : `\`${name.replace(/[`\\]/g, '\\$&')}\``);

const mapped = <From, To>(fields: object, map: (value: From) => To): Record<string, To> =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, map(value)]));

/** A value of a kind that no record has, as another program may have put beside it: it is written back as it was read. */
class Foreign {
  readonly value: Value;
  constructor(value: Value) {
    this.value = value;
  }
}

/** @throws REFUSED */
function encoded(value: unknown): Value {
  // An error's text may be cut within a character, and Google takes no JSON with half of one.
  if (typeof value === 'string') return { stringValue: value.toWellFormed() };
  if (typeof value === 'boolean') return { booleanValue: value };
  if (typeof value === 'number') return Number.isSafeInteger(value) ? { integerValue: String(value) } : { doubleValue: String(value) };
  if (value === null) return { nullValue: null };
  if (value instanceof Date) return { timestampValue: value.toISOString() };
  if (value instanceof Foreign) return value.value;
  if (Array.isArray(value)) return { arrayValue: { values: value.map(encoded) } };
  if (value?.constructor === Object) return { mapValue: { fields: mapped(value, encoded) } };
  throw new ToolkitError('REFUSED', `Firestore: a record cannot hold this ${typeof value}`);
}

function decoded(value: Value): unknown {
  const number = value.integerValue ?? value.doubleValue;
  if (number !== undefined) return Number(number);
  if (value.timestampValue) return new Date(value.timestampValue);
  if (value.arrayValue) return (value.arrayValue.values ?? []).map(decoded);
  if (value.mapValue) return mapped(value.mapValue.fields ?? {}, decoded);
  return value.stringValue ?? value.booleanValue ?? ('nullValue' in value ? null : new Foreign(value));
}
