import type {
  DocumentReference,
  DocumentSnapshot,
  FieldPath,
  Firestore,
  Query,
  Settings,
  Timestamp,
  Transaction,
  WriteBatch,
} from '@google-cloud/firestore';
import { checkParts } from '../../core/guards.ts';
import type { Version } from '../../core/ports.ts';
import { type AuthHeaderSource, authHeadersOf } from '../google/auth-headers.ts';
import { type ClientConfig, firestoreServiceName, withoutStreamRetries } from './settings.ts';

// Every use of a private member of Google's Firestore client.
// `test/backends/firestore/integration/internals.long.test.ts` fails when one is no longer needed.

/**
 * The client's connections. A failed connection gets no new calls, and is closed when its running
 * calls end.
 */
type ClientPool = {
  run?: (...call: unknown[]) => Promise<unknown>;
  readonly activeClients?: ReadonlyMap<object, unknown>;
  readonly failedClients?: Set<object>;
};
type PrivateMembers = { readonly _settings?: Settings; readonly _clientPool?: ClientPool };
const patchedPools = new WeakSet<ClientPool>();

/**
 * Changes the client in place to work around three faults. Every store applies it to the client
 * that it is given.
 *
 * - With `gaxServerStreamingRetries` alone, a broken stream is sent again and returns documents
 *   twice. Such a client gets the retry settings of `firestoreSettings`; the public
 *   `settings()` rejects a client that has been used.
 * - A read that is sent or retried on a closed client rejects a promise that the client does not
 *   await, which ends the process.
 * - A transaction without reads and writes sends no commit, so it accepts writes after its end and
 *   drops them. See `hasReturned`.
 */
export function withWorkarounds(db: Firestore): Firestore {
  checkParts('a store', { db }, { db: 'firestore' });
  const { _settings: settings, _clientPool: pool }: PrivateMembers = db as object;
  const run = pool?.run;
  if (!pool || !run || patchedPools.has(pool)) return db;
  patchedPools.add(pool);
  const own: ClientConfig | undefined = settings?.clientConfig;
  if (
    settings?.gaxServerStreamingRetries &&
    !own?.interfaces?.[firestoreServiceName]?.retry_codes?.ptk_once
  ) {
    settings.clientConfig = withoutStreamRetries(own);
    // A connection keeps the settings it was created with.
    for (const used of pool.activeClients?.keys() ?? []) pool.failedClients?.add(used);
  }
  pool.run = (...call) => {
    const work = run.apply(pool, call);
    work.catch(() => undefined);
    return work;
  };
  const { runTransaction } = db;
  db.runTransaction = function (this: Firestore, update, options) {
    if (typeof update !== 'function') return runTransaction.call(this, update, options) as never;
    const end: End = { mayHaveCommitted: false, work: [] };
    const running = runTransaction.call(this, notingReturn(update, end), options);
    // Protection: runTransaction waits for its messages.
    return running.finally(() =>
      end.mayHaveCommitted ? Promise.all(end.work.map((work) => work())) : undefined,
    ) as never;
  };
  return db;
}

/** Runs `check` before each request of the client, which then fails with its error. */
export function beforeRequests(db: Firestore, check: () => Promise<void>): void {
  const initialize = Reflect.get(db, 'initializeIfNeeded').bind(db);
  Reflect.set(db, 'initializeIfNeeded', (tag: string) => initialize(tag).then(check));
}

/** The endpoint and credentials of a client, for the admin API, which the client does not offer. */
export function connectionOf(db: Firestore) {
  const { _settings: settings, _clientPool: pool }: PrivateMembers = db as object;
  if (!settings) throw new Error('the Firestore client does not reveal its endpoint');
  const { servicePath, apiEndpoint, universeDomain = 'googleapis.com', port = 443 } = settings;
  const isEmulator = settings.ssl === false;
  const host = servicePath ?? apiEndpoint ?? `firestore.${universeDomain}`;
  const { origin } = new URL(`${isEmulator ? 'http' : 'https'}://${host}:${port}`);
  async function credentials(): Promise<Record<string, string>> {
    if (isEmulator) return {};
    const auth = await pool?.run?.(
      'admin',
      false,
      async (client: { auth: unknown }) => client.auth,
    );
    return authHeadersOf(auth as AuthHeaderSource, `${origin}/`);
  }
  return { origin, isEmulator, credentials, projectId: settings.projectId };
}

/** Whether `terminate` was called. A read on such a client never settles. */
export const isTerminated = (db: Firestore): boolean =>
  Reflect.get(db, '_clientPool')?.terminated === true;

/** Whether a client connects with TLS, which no emulator offers. */
export function usesTls(db: Firestore): boolean {
  const settings: Settings | undefined = Reflect.get(db, '_settings');
  return settings !== undefined && settings.ssl !== false && !settings.sslCreds;
}

const returned = new WeakSet<Transaction>();

/** Work to run after a transaction, collected across all its attempts. */
type End = { mayHaveCommitted: boolean; readonly work: (() => Promise<void>)[] };
const endKey = Symbol.for('pubsub-toolkit.end');

const notingReturn =
  <T>(update: (transaction: Transaction) => Promise<T>, end: End) =>
  (transaction: Transaction) => {
    returned.delete(transaction);
    Reflect.set(transaction, endKey, end);
    const result = update(transaction);
    const note = (isFulfilled: boolean) => () => {
      returned.add(transaction);
      end.mayHaveCommitted ||= isFulfilled;
    };
    if (result instanceof Promise) result.then(note(true), note(false));
    return result;
  };

/**
 * Makes `runTransaction` wait for `work` after a commit was sent.
 * @returns false for a transaction of a client without `withWorkarounds`
 */
export function afterCommit(transaction: Transaction, work: () => Promise<void>): boolean {
  const end: End | undefined = Reflect.get(transaction, endKey);
  return end?.work.push(work) !== undefined;
}

/**
 * Whether the function of a transaction has returned or thrown. For a client without
 * `withWorkarounds`: whether its commit was sent.
 */
export const hasReturned = (transaction: Transaction): boolean =>
  returned.has(transaction) || Reflect.get(transaction, '_writeBatch')?._committed === true;

/**
 * Reads in a transaction that may have buffered writes. Only the client rejects that: the server
 * gets the writes with the commit, so the read is valid and does not see them.
 */
export async function readAfterWrites(
  transaction: Transaction,
  refs: readonly DocumentReference[],
): Promise<DocumentSnapshot[]> {
  const batch = Reflect.get(transaction, '_writeBatch');
  if (batch?.isEmpty !== false) return transaction.getAll(...refs);
  Reflect.set(transaction, '_writeBatch', { isEmpty: true });
  try {
    return transaction.getAll(...refs);
  } finally {
    Reflect.set(transaction, '_writeBatch', batch);
  }
}

const lastOfSeries = new WeakMap<object, Transaction>();

/**
 * Begins a transaction as a retry of the last one in its series, so that Firestore keeps that
 * transaction's priority for locks. The client does this only for its own retries. Call it before
 * the first read.
 */
export function continueSeries(transaction: Transaction, series: object): void {
  const last = lastOfSeries.get(series);
  if (last) Reflect.set(transaction, '_prevTransactionId', Reflect.get(last, '_prevTransactionId'));
  lastOfSeries.set(series, transaction);
}

/**
 * Calls the hooks before each further attempt, commit and rollback of one transaction. The client
 * reuses the object when it retries, and has no public sign of any of the three. An error of
 * `commit` fails the attempt.
 * @returns false, and changes nothing, unless the object is a read-write transaction of the client
 */
export function hookAttempts(
  transaction: Transaction,
  hooks: { begin(): unknown; commit(): Promise<void>; rollback(): Promise<void> },
): boolean {
  const methods = Object.entries({
    runTransactionOnce: hooks.begin,
    commit: hooks.commit,
    rollback: hooks.rollback,
  });
  const isOwn =
    Object.hasOwn(transaction, '_writeBatch') && Reflect.get(transaction, '_writeBatch');
  if (!isOwn || !methods.every(([name]) => typeof Reflect.get(transaction, name) === 'function'))
    return false;
  for (const [name, hook] of methods) {
    const method = Reflect.get(transaction, name);
    Reflect.set(transaction, name, async function (this: Transaction, ...args: unknown[]) {
      // If the first read has failed, only `rollback` handles this promise, and the hook delays
      // that.
      Reflect.get(this, '_transactionIdPromise')?.catch(() => undefined);
      await hook();
      return method.apply(this, args);
    });
  }
  return true;
}

/**
 * An instance of the client's own `Timestamp` class, without a request. Preconditions accept no
 * other copy's, and a proxy hides the constructor's.
 */
export const sampleTimestampOf = (db: Firestore): Timestamp | undefined =>
  Reflect.get(db, 'snapshot_')?.call(db, 'projects/p/databases/d/documents/c/d', {
    seconds: 0,
    nanos: 0,
  }).readTime;

type QueryOptions = {
  readonly limit?: number;
  readonly fieldOrders: readonly { readonly field: FieldPath }[];
  readonly projection?: { readonly fields: { readonly fieldPath: string }[] };
};
const optionsOf = (query: Query): QueryOptions | undefined => Reflect.get(query, '_queryOptions');

export const limitOf = (query: Query): number | undefined => optionsOf(query)?.limit;

/** Adds the fields that order a query to its selection. An inequality filter implies an order. */
export function withOrderFields(query: Query): Query {
  const { projection, fieldOrders = [] } = optionsOf(query) ?? {};
  if (!projection) return query;
  const compared: FieldPath[] = Reflect.get(query, 'getInequalityFilterFields')?.call(query) ?? [];
  const selected = ['__name__', ...projection.fields.map(({ fieldPath }) => fieldPath)];
  const missing = new Map(
    [...fieldOrders.map(({ field }) => field), ...compared]
      .filter((field) => !selected.some((path) => `${field}.`.startsWith(`${path}.`)))
      .map((field) => [String(field), field]),
  );
  if (missing.size === 0) return query;
  const widened = query.select(...missing.values());
  // These paths are already escaped, so `select` would misread them.
  optionsOf(widened)?.projection?.fields.push(...projection.fields);
  return widened;
}

/**
 * A view of a limited query that reports when the client resumes it. The client has no public sign
 * of that, but it calls `limit` to ask for the remaining documents.
 */
export const observingResume = (query: Query, onResume: () => void): Query =>
  Object.assign(Object.create(query), {
    limit(remaining: number) {
      onResume();
      return query.limit(Math.max(remaining, 1));
    },
  });

type Compared = { readonly ref: unknown; protoField(field: FieldPath | string): unknown };

/**
 * A view of an ordered query for `onSnapshot`. The client loads its listener at each call, so after
 * `jest.resetModules()` the documents are of another copy. They reject this copy's `FieldPath`, which
 * ends the process, so the view gives them its text.
 */
export function listenable(query: Query): Query {
  const byText = (document: Compared): Compared => ({
    ref: document.ref,
    protoField: (field) => document.protoField(String(field)),
  });
  return Object.assign(Object.create(query), {
    comparator() {
      const compare = Reflect.get(query, 'comparator').call(query);
      return (a: Compared, b: Compared): number => compare(byText(a), byText(b));
    },
  });
}

type ProtoTime = { readonly seconds?: unknown; readonly nanos?: unknown } | null;
type CommitResponse = {
  readonly writeResults?: readonly { readonly updateTime?: ProtoTime }[] | null;
  readonly commitTime?: ProtoTime;
};

/**
 * Tags commits in the client's log. By default the client draws 40 random bytes for each, which
 * costs 3 % of a release.
 */
let commits = 0;

/**
 * Commits without retrying ABORTED. `WriteBatch.commit` retries it for minutes, even if a
 * precondition can never hold again, and over HTTP any conflict may look like ABORTED. It also
 * looks up a module in the file system on each call (0.1 of 0.7 ms).
 * @returns the version of each write; `undefined`, and nothing is sent, if the client lacks the
 * private method
 */
export async function commitOnce(batch: WriteBatch): Promise<Version[] | undefined> {
  const commit: unknown = Reflect.get(batch, '_commit');
  if (typeof commit !== 'function') return undefined;
  const { writeResults, commitTime }: CommitResponse = await commit.call(batch, {
    requestTag: `ptk-${++commits}`,
  });
  return (writeResults ?? []).map(({ updateTime }) => versionAt(updateTime ?? commitTime));
}

const versionAt = (time: ProtoTime | undefined): Version =>
  `${Number(time?.seconds ?? 0)}.${Number(time?.nanos ?? 0)}`;

/** One write as the client sends it. */
export type EncodedWrite = { readonly path: string; readonly proto: unknown };
type Operation = { readonly docPath: string; op(): unknown };

/**
 * The writes of a batch, which the client has validated.
 * @returns `undefined` if the client lacks the private members
 */
export function encodedWritesOf(batch: WriteBatch): readonly EncodedWrite[] | undefined {
  const operations: readonly Operation[] | undefined = Reflect.get(batch, '_ops');
  const isKnown = Array.isArray(operations) && typeof Reflect.get(batch, '_commit') === 'function';
  return isKnown
    ? operations.map(({ docPath, op }) => ({ path: docPath, proto: op() }))
    : undefined;
}

/**
 * Whether a transaction already has a write of this document. True for a wrapper that hides the
 * writes.
 */
export function mayHaveWritten(transaction: Transaction, { path }: DocumentReference): boolean {
  const operations: readonly Operation[] | undefined = Reflect.get(
    transaction,
    '_writeBatch',
  )?._ops;
  return operations?.some(({ docPath }) => docPath === path) ?? true;
}

function batchOf(db: Firestore, writes: readonly EncodedWrite[]): WriteBatch {
  const batch = db.batch();
  Reflect.get(batch, '_ops').push(
    ...writes.map(({ path, proto }): Operation => ({ docPath: path, op: () => proto })),
  );
  return batch;
}

/** One commit of writes from several batches. */
export const commitTogether = async (
  db: Firestore,
  writes: readonly EncodedWrite[],
): Promise<Version[]> => (await commitOnce(batchOf(db, writes))) ?? [];

type BatchWriteResponse = CommitResponse & {
  readonly status?: readonly { readonly code?: number; readonly message?: string }[] | null;
};

/**
 * One BatchWrite, in which each write succeeds or fails by itself. The public `BulkWriter` sends at
 * most 20 writes in a call, and retries on timers.
 * @returns for each write its version, or an error with the status code
 */
export async function writeEach(
  db: Firestore,
  writes: readonly EncodedWrite[],
): Promise<(Version | Error)[]> {
  const batch = batchOf(db, writes);
  const options = { methodName: 'batchWrite', requestTag: `ptk-${++commits}` };
  const { writeResults, status }: BatchWriteResponse = await Reflect.get(batch, '_commit').call(
    batch,
    options,
  );
  return writes.map((_, index) => {
    const [{ code, message } = {}, time] = [status?.[index], writeResults?.[index]?.updateTime];
    return !code && time
      ? versionAt(time)
      : Object.assign(new Error(message || 'the write has no result'), { code });
  });
}
