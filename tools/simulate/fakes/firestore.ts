import { isDeepStrictEqual } from 'node:util';
import type { Firestore } from '@google-cloud/firestore';

/** A timestamp as Firestore's client returns it. */
class Instant {
  readonly seconds: number;
  readonly nanoseconds: number;
  constructor(seconds: number, nanoseconds: number) {
    this.seconds = seconds;
    this.nanoseconds = nanoseconds;
  }
  static of = (us: number) => new Instant(Math.floor(us / 1e6), (us % 1e6) * 1_000);
  isEqual({ seconds, nanoseconds }: Instant): boolean {
    return this.seconds === seconds && this.nanoseconds === nanoseconds;
  }
  toMillis(): number {
    return this.seconds * 1_000 + Math.floor(this.nanoseconds / 1e6);
  }
  /** Microseconds since 1970. */
  valueOf(): number {
    return this.seconds * 1e6 + this.nanoseconds / 1_000;
  }
}

type Fields = Readonly<Record<string, unknown>>;
type Kept = { readonly fields: Fields; readonly createdAt: Instant; readonly updatedAt: Instant };
type Precondition = { readonly lastUpdateTime?: Instant };
type Write = {
  readonly kind: 'create' | 'set' | 'update' | 'delete';
  readonly ref: Ref;
  readonly fields: Fields;
  readonly only: Precondition;
};
type Condition = { readonly field: string; readonly op: string; readonly value: unknown };
type Bound = { readonly values: readonly unknown[]; readonly isInclusive: boolean };
type Asked = {
  readonly collection: string;
  readonly conditions: readonly Condition[];
  readonly orders: readonly string[];
  /** Applies to all orders. Not supported together with bounds. */
  readonly isDescending?: boolean;
  readonly from?: Bound;
  readonly to?: Bound;
  readonly most?: number;
  readonly selected?: readonly string[];
};
type Found = { readonly id: string; readonly kept: Kept };
/** `key` has the document's values of the fields that the query sorts by. */
type Keyed = Found & { readonly key: unknown[] };

/** An error as the client throws it. */
const coded = (code: number, text: string) =>
  Object.assign(new Error(`${code}: ${text}`), { code });
const codes = { notFound: 5, alreadyExists: 6, failedPrecondition: 9, aborted: 10 } as const;
/** The placeholder for the commit time in a write. */
const commitTimePlaceholder = Symbol('the instant of the commit');

/** The simulated Firestore's data: documents, each with the time of its last change. */
export type Documents = {
  get(collection: string, id: string): Kept | undefined;
  find(asked: Asked): Found[];
  /** Applies all writes atomically, or throws. */
  commit(writes: readonly Write[]): Instant[];
  readonly now: () => Instant;
  /** An id for `doc()` without an argument, unique across all clients. */
  newId(): string;
  /** Calls the listener after each commit that writes to a collection. */
  onCommit(collection: string, listener: () => void): () => void;
  /** @returns a function that restores the documents as they are now */
  backUp(): () => void;
  /** Deletes the documents whose `expireAt` has passed, as a TTL policy does. */
  deleteExpired(): void;
  /** Collections with the documents in them. */
  readonly collections: ReadonlyMap<string, ReadonlyMap<string, Kept>>;
};

export function createDocuments(nowMs: () => number): Documents {
  const collections = new Map<string, Map<string, Kept>>();
  const listeners = new Map<() => void, string>();
  let lastUs = 0;
  const now = () => Instant.of(Math.max(nowMs() * 1_000, lastUs));
  const get = (collection: string, id: string) => collections.get(collection)?.get(id);

  const refuse = ({ kind, ref, only }: Write): void => {
    const there = get(ref.parent, ref.id);
    if (kind === 'create' && there) throw coded(codes.alreadyExists, `${ref.path} already exists`);
    if (kind === 'update' && !there) throw coded(codes.notFound, `${ref.path} is not there`);
    if (only.lastUpdateTime && !there?.updatedAt.isEqual(only.lastUpdateTime))
      throw coded(codes.failedPrecondition, `${ref.path} has changed`);
  };
  const apply = ({ kind, ref, fields }: Write, at: Instant): Instant => {
    const documents = collections.get(ref.parent) ?? new Map<string, Kept>();
    collections.set(ref.parent, documents);
    const there = documents.get(ref.id);
    if (kind === 'delete') {
      documents.delete(ref.id);
      return at;
    }
    const next = { ...(kind === 'update' && there?.fields), ...(stored(fields, at) as Fields) };
    // A write that changes nothing keeps the document's update time.
    if (there && isDeepStrictEqual(next, there.fields)) return there.updatedAt;
    documents.set(ref.id, { fields: next, createdAt: there?.createdAt ?? at, updatedAt: at });
    return at;
  };

  let ids = 0;
  return {
    newId: () => `auto-${++ids}`,
    collections,
    now,
    get,
    find(asked) {
      const { conditions, orders, from, to, most, selected } = asked;
      const found: Keyed[] = [];
      collections.get(asked.collection)?.forEach((kept, id) => {
        for (const condition of conditions)
          if (!fits(valueAt(id, kept.fields, condition.field), condition)) return;
        const key = orders.map((field) => valueAt(id, kept.fields, field));
        if (!key.includes(undefined)) found.push({ id, kept, key: [...key, id] });
      });
      if (found.length === 0) return found;
      const within = found.filter(({ key }) => {
        const begins = from ? comparedAll(key.slice(0, from.values.length), from.values) : 1;
        const ends = to ? comparedAll(key.slice(0, to.values.length), to.values) : -1;
        return (
          (begins > 0 || (begins === 0 && from?.isInclusive)) &&
          (ends < 0 || (ends === 0 && to?.isInclusive))
        );
      });
      const direction = asked.isDescending ? -1 : 1;
      const order = (a: Keyed, b: Keyed) => direction * comparedAll(a.key, b.key);
      // Avoids a sort, because a listener repeats its query for one document after each commit.
      const isFirstEnough = most === 1 && within.length > 0;
      return (isFirstEnough ? [within.reduce((a, b) => (order(a, b) < 0 ? a : b))] : within)
        .toSorted(order)
        .slice(0, most)
        .map(({ id, kept }) => ({
          id,
          kept: selected ? { ...kept, fields: picked(kept.fields, selected) } : kept,
        }));
    },
    commit(writes) {
      for (const write of writes) refuse(write);
      lastUs = Math.max(nowMs() * 1_000, lastUs + 1);
      const at = Instant.of(lastUs);
      const times = writes.map((write) => apply(write, at));
      for (const [listener, collection] of listeners)
        if (writes.some(({ ref }) => ref.parent === collection)) listener();
      return times;
    },
    backUp() {
      const backup = [...collections].map(([name, documents]) => [name, [...documents]] as const);
      return () => {
        collections.clear();
        // Copies, so that a transaction that has read a document before the restore aborts.
        for (const [name, documents] of backup)
          collections.set(name, new Map(documents.map(([id, kept]) => [id, { ...kept }])));
        for (const listener of listeners.keys()) listener();
      };
    },
    deleteExpired() {
      for (const documents of collections.values())
        for (const [id, { fields }] of documents)
          if (fields.expireAt instanceof Instant && fields.expireAt.toMillis() <= nowMs())
            documents.delete(id);
    },
    onCommit(collection, listener) {
      listeners.set(listener, collection);
      return () => void listeners.delete(listener);
    },
  };
}

/** Selects fields. A nested path selects its whole top-level map. */
const picked = (fields: Fields, paths: readonly string[]): Fields =>
  Object.fromEntries(
    paths
      .map((path) => path.replace(/\..*/, ''))
      .flatMap((name) => (name in fields ? [[name, fields[name]]] : [])),
  );

const isPlain = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

/** A value in its stored form: a copy, with timestamps in place of dates. */
function stored(value: unknown, at: Instant): unknown {
  if (value === commitTimePlaceholder) return at;
  if (value instanceof Date) return Instant.of(value.getTime() * 1_000);
  if (Array.isArray(value)) return value.map((one) => stored(one, at));
  if (!isPlain(value)) return value;
  const copy = { ...value };
  for (const name in copy) copy[name] = stored(copy[name], at);
  return copy;
}

function valueAt(id: string, fields: Fields, field: string): unknown {
  if (field === '__name__') return id;
  if (!field.includes('.')) return fields[field];
  return field
    .split('.')
    .reduce<unknown>((value, name) => (isPlain(value) ? value[name] : undefined), fields);
}

/** Returns `undefined` for values of different types, which no inequality matches. */
function compared(a: unknown, asked: unknown): number | undefined {
  const b = asked instanceof Date ? Instant.of(asked.getTime() * 1_000) : asked;
  if (a instanceof Instant && b instanceof Instant) return Number(a) - Number(b);
  if (typeof a === 'number' && typeof b === 'number') return a - b;
  if (typeof a === 'string' && typeof b === 'string') return a < b ? -1 : a > b ? 1 : 0;
  return a === b ? 0 : undefined;
}

function comparedAll(left: readonly unknown[], right: readonly unknown[]): number {
  for (const [index, value] of left.entries()) {
    const order = compared(value, right[index]) ?? (value === null ? -1 : 1);
    if (order !== 0) return order;
  }
  return 0;
}

function fits(value: unknown, { op, value: wanted }: Condition): boolean {
  if (op === 'in') return (wanted as readonly unknown[]).some((one) => compared(value, one) === 0);
  const order = compared(value, wanted);
  if (order === undefined) return false;
  return op === '=='
    ? order === 0
    : op === '<'
      ? order < 0
      : op === '<='
        ? order <= 0
        : op === '>'
          ? order > 0
          : order >= 0;
}

const pathsOf = (writes: readonly Write[]): string =>
  writes.map(({ ref }) => ref.path).join(', ') || 'nothing';

const protoOf = (at: Instant | undefined) => ({ seconds: at?.seconds, nanos: at?.nanoseconds });

type Ref = { readonly parent: string; readonly id: string; readonly path: string };

export type Connection = {
  /** One request to Firestore. `apply` runs when the request arrives, if it arrives at all. */
  readonly call: <T>(what: string, apply: () => T) => Promise<T>;
  readonly pause: (ms: number) => Promise<void>;
  /** Runs a function on the client's machine. */
  readonly here: (run: () => void) => void;
};

/** The calls of Firestore's client that the toolkit makes, on one machine's connection. */
export function documentsClient(
  documents: Documents,
  { call, pause, here }: Connection,
): Firestore {
  const snapshot = (ref: Ref, kept: Kept | undefined) => ({
    ref,
    id: ref.id,
    exists: kept !== undefined,
    readTime: documents.now(),
    createTime: kept?.createdAt,
    updateTime: kept?.updatedAt,
    data: () => (kept ? { ...kept.fields } : undefined),
    get: (field: string) => kept && valueAt(ref.id, kept.fields, field),
  });
  const read = (ref: Ref) => snapshot(ref, documents.get(ref.parent, ref.id));
  const answerOf = (asked: Asked) => {
    const docs = documents
      .find(asked)
      .map(({ id, kept }) => snapshot(documentRef(asked.collection, id), kept));
    return { docs, size: docs.length, empty: docs.length === 0, readTime: documents.now() };
  };

  /** Reports a result at once, and whenever a commit changes its version. */
  const listen = <T>(
    collection: string,
    get: () => T,
    versionOf: (result: T) => string,
    onNext: (result: T) => void,
  ) => {
    let last: string | undefined;
    let [sent, received] = [0, 0];
    const look = () => {
      const result = get();
      const seen = versionOf(result);
      if (seen === last) return;
      last = seen;
      const number = ++sent;
      here(() => {
        // Firestore may skip a snapshot, but never reports an older one after a newer one.
        if (number < received) return;
        received = number;
        onNext(result);
      });
    };
    const end = documents.onCommit(collection, look);
    look();
    return end;
  };

  const documentRef = (parent: string, id: string) => {
    const ref = { parent, id, path: `${parent}/${id}`, firestore: client };
    const write = (kind: Write['kind'], fields: Fields = {}, only: Precondition = {}) =>
      call(`the ${kind} of ${ref.path}`, () => ({
        writeTime: documents.commit([{ kind, ref, fields, only }])[0],
      }));
    return {
      ...ref,
      get: () => call(`a read of ${ref.path}`, () => read(ref)),
      create: (fields: Fields) => write('create', fields),
      set: (fields: Fields) => write('set', fields),
      update: (fields: Fields, only?: Precondition) => write('update', fields, only),
      delete: (only?: Precondition) => write('delete', {}, only),
      onSnapshot: (onNext: (answer: ReturnType<typeof read>) => void) =>
        listen(
          parent,
          () => read(ref),
          ({ updateTime }) => String(Number(updateTime)),
          onNext,
        ),
    };
  };

  const query = (asked: Asked) => {
    const but = (change: Partial<Asked>) => query({ ...asked, ...change });
    const bound = (values: readonly unknown[], isInclusive: boolean): Bound => {
      const [first] = values as [{ readonly id: string; get(field: string): unknown }];
      return {
        isInclusive,
        values:
          typeof first?.get === 'function'
            ? [...asked.orders.map((field) => first.get(field)), first.id]
            : values,
      };
    };
    return {
      asked,
      where: (field: string, op: string, value: unknown) => {
        const isRange = op !== '==' && op !== 'in' && !asked.orders.includes(field);
        return but({
          conditions: [...asked.conditions, { field, op, value }],
          ...(isRange && asked.orders.length === 0 && { orders: [field] }),
        });
      },
      orderBy: (field: string, direction?: 'asc' | 'desc') =>
        but({
          orders: asked.orders.includes(field) ? asked.orders : [...asked.orders, field],
          isDescending: direction === 'desc',
        }),
      limit: (most: number) => but({ most }),
      select: (...selected: string[]) => but({ selected }),
      startAt: (...values: unknown[]) => but({ from: bound(values, true) }),
      startAfter: (...values: unknown[]) => but({ from: bound(values, false) }),
      endBefore: (...values: unknown[]) => but({ to: bound(values, false) }),
      get: () => call(`a query of ${asked.collection}`, () => answerOf(asked)),
      count: () => ({
        get: () =>
          call(`a count of ${asked.collection}`, () => ({
            data: () => ({ count: documents.find(asked).length }),
            readTime: documents.now(),
          })),
      }),
      onSnapshot: (onNext: (answer: ReturnType<typeof answerOf>) => void) =>
        listen(
          asked.collection,
          () => answerOf(asked),
          ({ docs }) => docs.map(({ id, updateTime }) => `${id} ${Number(updateTime)}`).join(),
          onNext,
        ),
    };
  };

  const writing = (writes: { push(write: Write): unknown }) => ({
    create: (ref: Ref, fields: Fields) =>
      void writes.push({ kind: 'create', ref, fields, only: {} }),
    set: (ref: Ref, fields: Fields) => void writes.push({ kind: 'set', ref, fields, only: {} }),
    update: (ref: Ref, fields: Fields, only: Precondition = {}) =>
      void writes.push({ kind: 'update', ref, fields, only }),
    delete: (ref: Ref, only: Precondition = {}) =>
      void writes.push({ kind: 'delete', ref, fields: {}, only }),
  });

  const commit = (writes: readonly Write[]) =>
    call(`the write of ${pathsOf(writes)}`, () => documents.commit(writes));

  /** Each write succeeds or fails separately, and the response waits for the slowest write. */
  const batchWrite = async (writes: readonly Write[]) => {
    const results = await Promise.allSettled(writes.map((write) => commit([write])));
    return {
      writeResults: results.map((one) =>
        one.status === 'fulfilled' ? { updateTime: protoOf(one.value[0]) } : {},
      ),
      status: results.map((one) =>
        one.status === 'fulfilled'
          ? { code: 0 }
          : { code: one.reason.code, message: one.reason.message },
      ),
    };
  };

  /**
   * One attempt of a transaction. It aborts if anything that it has read has changed by a later
   * read or by the commit.
   */
  const transact = async <T>(work: (transaction: object) => Promise<T>): Promise<T> => {
    const writes: Write[] = [];
    const seen: (() => boolean)[] = [];
    const versionsIn = (asked: Asked) =>
      documents
        .find(asked)
        .map(({ id, kept }) => `${id} ${Number(kept.updatedAt)}`)
        .join();
    const check = () => {
      if (!seen.every((isSo) => isSo())) throw coded(codes.aborted, 'another transaction has won');
    };
    const noting = (what: Ref | { readonly asked: Asked }) => {
      if ('asked' in what) {
        const versions = versionsIn(what.asked);
        seen.push(() => versionsIn(what.asked) === versions);
        return answerOf(what.asked);
      }
      const before = documents.get(what.parent, what.id);
      seen.push(() => documents.get(what.parent, what.id) === before);
      return snapshot(what, before);
    };
    const reading = <R>(what: string, answer: () => R) =>
      call(what, () => {
        check();
        return answer();
      });
    const transaction = {
      ...writing(writes),
      /** For the simulator's checks; Firestore's client has neither of these two members. */
      beganAtMs: documents.now().toMillis(),
      isRolledBack: false,
      _writeBatch: {
        get isEmpty() {
          return writes.length === 0;
        },
      },
      get: (what: Ref | { readonly asked: Asked }) =>
        reading('a read in a transaction', () => noting(what)),
      getAll: (...refs: Ref[]) => reading('a read in a transaction', () => refs.map(noting)),
      // The private methods that `hookAttempts` wraps. Each attempt has a new object here, so the
      // first is never called.
      runTransactionOnce() {},
      commit: () =>
        reading(`the commit of ${pathsOf(writes)}`, () =>
          writes.length > 0 ? documents.commit(writes) : [],
        ),
      async rollback() {},
    };
    const result = await work(transaction).catch(async (error: unknown) => {
      transaction.isRolledBack = true;
      await transaction.rollback();
      throw error;
    });
    await transaction.commit();
    return result;
  };

  class Client {
    static readonly FieldValue = { serverTimestamp: () => commitTimePlaceholder };
    /**
     * `withWorkarounds` changes only a client that has a pool, and `afterCommit` depends on that
     * change.
     */
    _clientPool = { async run() {} };
    collection = (path: string) => ({
      ...query({ collection: path, conditions: [], orders: [] }),
      path,
      doc: (id = documents.newId()) => documentRef(path, id),
    });
    doc = (path: string) =>
      documentRef(path.slice(0, path.lastIndexOf('/')), path.slice(path.lastIndexOf('/') + 1));
    getAll = (...given: (Ref | { readonly fieldMask: readonly string[] })[]) => {
      const refs = given.filter((one) => 'path' in one);
      return call(`a read of ${refs.map(({ path }) => path).join(', ')}`, () => refs.map(read));
    };
    batch = () => {
      const _ops: { readonly docPath: string; op(): Write }[] = [];
      const writes = () => _ops.map(({ op }) => op());
      return {
        ...writing({ push: (write) => _ops.push({ docPath: write.ref.path, op: () => write }) }),
        commit: async () => (await commit(writes())).map((writeTime) => ({ writeTime })),
        // The private members that shared calls use.
        _ops,
        _commit: async ({ methodName }: { methodName?: string }) =>
          methodName === 'batchWrite'
            ? batchWrite(writes())
            : {
                writeResults: (await commit(writes())).map((updateTime) => ({
                  updateTime: protoOf(updateTime),
                })),
              },
      };
    };
    runTransaction = async <T>(
      work: (transaction: object) => Promise<T>,
      { maxAttempts = 5 } = {},
    ): Promise<T> => {
      for (let tries = 1; ; tries++) {
        try {
          return await transact(work);
        } catch (error) {
          if ((error as { code?: unknown }).code !== codes.aborted || tries >= maxAttempts)
            throw error;
          await pause(100 * tries);
        }
      }
    };
  }
  const client = new Client();
  return client as unknown as Firestore;
}
