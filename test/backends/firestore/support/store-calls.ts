/**
 * Fixtures: one call for every method of the Firestore store, and documents that make each query
 * return results.
 */

import type { Transaction } from '@google-cloud/firestore';
import { groupOrderOf } from '../../../../src/shared/backends/firestore/dead-letters.ts';
import { orderOf, retryOrderOf } from '../../../../src/shared/backends/firestore/due-order.ts';
import type { Queries } from '../../../../src/shared/backends/store/inspection.ts';
import type { Store } from '../../../../src/shared/backends/store/store.ts';
import { hash, keyHashOf } from '../../../../src/shared/core/message.ts';
import type { RecordStore, Revised } from '../../../../src/shared/core/ports.ts';
import { payloadRef } from '../../../../src/shared/delay/payloads.ts';
import { freshCursor } from '../../../../src/shared/fifo/cursor.ts';
import { parkedFor } from '../../../../src/shared/fifo/store.ts';
import type { Entry } from '../../../../src/shared/outbox/decide.ts';
import { testMessage } from '../../../../src/testing/doubles.ts';
import { collected } from '../../../support/data/collected.ts';
import { documentsOf, type Planted } from '../../../support/data/full-console.ts';

export const nowMs = Date.parse('2026-01-01T12:00:00Z');
const [consumer, stream, epoch, limit] = ['billing', 'order-0', 100, 3];
const owner = { consumer, subscription: 'billing' };
const group = { ...owner, reason: 'refused', errorName: '', errorCode: '' } as const;
const place = { consumer, stream, epoch, seq: 3 };
const cursorKey = `${consumer}~${stream}`;
const dedupKeys = ['k0', 'k1'].map((key) => `${consumer}~${hash(key)}`);
const delayKeys = ['call-0', 'call-1'].map((id) => hash(id));
const revised = { v: 1, rev: 1, runId: '', opId: '', leaseMs: 0 } as const;
const message = { data: Buffer.from('x'), attributes: { 'ptk-key': 'k', 'ptk-seq': '1' } };
const payload = payloadRef('payload', Buffer.from('xxxx'));
const letterId = (n: number) => hash(String(n)).slice(0, 32);

export function* documents(): Generator<Planted> {
  for (const [path, fields] of documentsOf({ streams: 8, parked: 8, delayed: 4, many: 6 }, nowMs))
    yield [path, { ...revised, message, ...fields }];
  for (let n = 0; n <= limit; n++) {
    // Pairs of documents have the same time, so a query also resumes between equal values.
    const atMs = nowMs - 1_000 * (1 + Math.floor(n / 2));
    const at = new Date(atMs);
    const entry = { state: 'pending', key: `e${n}`, epoch, seq: 3 + n, nextAttemptAt: at, message };
    const retry = { ...owner, dueAt: at, retryOrder: retryOrderOf(owner, atMs) };
    const more = {
      [`outbox/e${n}`]: { ...entry, stream },
      [`outbox/~e${n}`]: { ...entry, stream: '' },
      [`outbox/~dead${n}`]: { ...entry, stream: '', state: 'dead', nextAttemptAt: null },
      [`streams/compact-${n}`]: { next: 2, epoch, carried: { dueAt: at, messages: [message] } },
      [`retries/r${n}`]: { ...retry, queueOrder: orderOf('queue', n) },
      [`dead-letters/r${n}`]: { ...retry, state: 'retrying' },
      [`dead-letters/${letterId(n)}`]: {
        ...group,
        state: 'dead',
        stream,
        deadAt: at,
        groupOrder: groupOrderOf(group, atMs),
      },
      [`delays/twin${n}`]: { v: 1, state: 'fired', key: 'twin', keyHash: keyHashOf('twin') },
      [`untasked/m${n}`]: { entry: delayKeys[0], dueAt: at, attempts: 0 },
      [`payloads/payload~${n}`]: { bytes: Buffer.from('x'), sha256: payload.sha256, of: 4 },
      [`consumers/c${n}`]: {},
      [`services/s${n}`]: {},
      [`relays/r${n}`]: {},
    };
    for (const [path, fields] of Object.entries(more))
      yield [`ptk-${path}`, { ...revised, ...fields }];
  }
  // The query that checks whether an index exists filters on empty strings, so this document gives
  // that query a result.
  yield ['ptk-parked/empty', { consumer: '', stream: '', dueAt: new Date(nowMs) }];
}

/** Functions that each call one store method, keyed by the method's path, such as `retries.due`. */
export type Calls = Record<string, () => unknown>;

type Arguments<Port> = {
  [Name in keyof Port]?: NonNullable<Port[Name]> extends (...given: infer Given) => unknown
    ? Given
    : never;
};

const callsOf = <Port extends object>(
  path: string,
  port: Port | undefined,
  given: NoInfer<Arguments<Port>>,
): Calls =>
  Object.fromEntries(
    Object.entries(given).map(([name, args]) => [
      `${path}.${name}`,
      () => {
        const result = Object(port)[name](...(args as unknown[]));
        return result?.[Symbol.asyncIterator] ? collected(result) : result;
      },
    ]),
  );

const merged = (calls: readonly Calls[]): Calls => Object.assign({}, ...calls);

function recordStoresOf(store: Store<Transaction>) {
  const names = [
    'records',
    'cursors',
    'consumers',
    'relayLeases',
    'delays',
    'releases',
    'services',
    'deadLetters',
    'retries',
  ] as const;
  const all = [...names.map((name) => [name, store[name]]), ['probes.locks', store.probes.locks]];
  return all as [string, RecordStore<Revised>][];
}

const listsOf = ({ scans: { payloads: _, ...scans }, streamRecords }: Store<Transaction>) => [
  ...Object.entries(scans).map(([name, list]) => [`scans.${name}`, list] as const),
  ['streamRecords.counters', streamRecords.counters] as const,
  ['streamRecords.cursors', streamRecords.cursors] as const,
];

const inspections: Arguments<Queries> = {
  counters: ['order', limit],
  cursors: [consumer, 'order', limit],
  cursorConsumers: [limit],
  progress: [[place, { consumer, stream: 'order-1' }]],
  stream: [place],
  streamStarts: [[{ consumer, stream, publishedAs: stream }]],
  places: [[place]],
  blocked: [limit],
  parkedFrom: [place, limit],
  parkedByStream: [place, limit],
  parkedByDueTime: ['', limit],
  countParked: [place, limit],
  countAllParked: [limit],
  firstParkedAtMs: [consumer],
  countBlocked: [limit, owner],
  countPendingEntries: [20],
  dueEntries: [nowMs, limit],
  deadEntries: [5],
  entryAt: [place],
  entriesInRange: [{ ...place, from: 1, to: 3 }],
  delaysInState: ['pending', limit],
  entriesOfKeys: [['k0', 'k1'], limit, stream],
  pendingDelays: [limit],
  countDelays: [0, nowMs, limit],
  countDelayed: [limit],
  delaysOfTopic: [['orders'], limit],
  delayById: ['call-0'],
  delaysOfKey: ['delayed-0', limit],
  lateness: [0, limit],
  records: [dedupKeys],
  result: ['key'],
  recordConsumers: [limit],
  failedRuns: [limit],
  retryingRuns: [9],
  retryingRunsOf: [consumer, limit],
  countRetrying: [limit],
  countStoredRetries: [owner, limit],
  storedRetries: [limit],
  longRuns: [limit],
  duplicates: [0, limit],
  deadLetter: [letterId(0)],
  deadLetters: [{ state: 'dead' }, limit],
  deadLettersOfStream: [{ state: 'dead', stream }, limit],
  countDeadLetters: [{ state: 'dead' }, limit],
  nextDeadLetterGroup: [undefined],
  latestOfDeadLetterGroup: [group],
  deadLettersOfGroup: [{ group }, limit],
  countDeadLetterGroup: [{ group }, limit],
  countLongRuns: [0, limit],
  countDueEntries: [nowMs, limit],
  nowMs: [],
  fetchNowMs: [],
  summary: [],
  message: ['ptk-outbox/e0'],
};

const pendingDelays = { state: 'pending', limit } as const;

/** The calls that change nothing. */
export const reads = (store: Store<Transaction>): Calls => ({
  ...merged(recordStoresOf(store).map(([path, port]) => callsOf(path, port, { get: ['r0'] }))),
  ...merged(listsOf(store).map(([path, port]) => callsOf(path, port, { list: ['', limit] }))),
  ...callsOf('inspect.begin', store.inspect.begin(), inspections),
  ...callsOf('cursors', store.cursors, {
    look: [cursorKey, place],
    getProgress: [cursorKey],
    ahead: [place, limit],
    due: [consumer, nowMs],
    lowest: [consumer, stream],
    lowestFrom: [place],
    waiting: [consumer, stream],
    blockedStreams: [consumer],
    blockedOfConsumers: [],
  }),
  ...callsOf('streams', store.streams, {
    nowMs: [],
    isClosed: [],
    look: [stream, [{ key: 'k0' }]],
    find: [stream, epoch, 3],
    history: [{ stream, epoch, from: 1, to: 9 }, limit],
    dueCounters: [nowMs],
    dueStreams: [nowMs],
    pending: [stream, limit],
    dueUnordered: [nowMs, limit],
    pendingUnordered: [['~e0', '~e1']],
    rejected: [6],
  }),
  ...callsOf('streamRecords', store.streamRecords, {
    relayRecord: ['r0'],
    delays: [delayKeys],
    hasPending: [stream],
  }),
  ...callsOf('delays', store.delays, {
    look: [hash('call-0')],
    inState: ['pending', limit],
    count: ['pending'],
    waitingWithKey: ['delayed-0'],
  }),
  ...callsOf('waitingDelays', store.waitingDelays, { nowMs: [], list: [pendingDelays, true] }),
  ...callsOf('taskMarks', store.taskMarks, { due: [nowMs, limit] }),
  ...callsOf('services', store.services, { list: [limit] }),
  ...callsOf('deadLetters', store.deadLetters, {
    page: [{ state: 'dead' }, limit],
    count: [{ state: 'dead' }],
    due: [owner, nowMs, limit],
  }),
  ...callsOf('retries', store.retries, {
    nowMs: [],
    due: [owner, limit],
    nextDueAtMs: [owner],
    endOf: ['queue', 'last'],
  }),
  ...callsOf('payloads', store.payloads, { get: [payload] }),
  ...callsOf('lateness', store.lateness, { since: [0] }),
  ...callsOf('scans.payloads', store.scans.payloads, { list: [limit], firstLine: [payload.id] }),
  'streams.readClock': () => store.streams.readClock().then(Math.floor),
  'inspect.indexChecks': () =>
    store.inspect
      .indexChecks?.([{ table: 'ptk-parked', fields: ['consumer', 'dueAt'] }])[0]
      ?.exists(),
  checkSetup: () => store.checkSetup?.('shop'),
  ready: () => store.ready().then(() => {}),
});

type Callbacks = [onNext: (value: unknown) => void, onError: (error: unknown) => void];

const firstReport = (watch: (...callbacks: Callbacks) => (() => void) | undefined) => () => {
  const { promise, resolve, reject } = Promise.withResolvers();
  return promise.finally(watch(resolve, reject));
};

export const watches = (store: Store<Transaction>): Calls => ({
  'cursors.watchParked': firstReport((...on) => store.cursors.watchParked(consumer, ...on)),
  'streams.watch': firstReport((...on) => store.streams.watch(0, ...on)),
  'streams.watchCounters': firstReport((...on) => store.streams.watchCounters?.(0, ...on)),
  'waitingDelays.watch': firstReport((...on) => store.waitingDelays.watch(pendingDelays, ...on)),
  'deadLetters.watch': firstReport((...on) => store.deadLetters.watch(owner, ...on)),
  'retries.watch': firstReport((...on) => store.retries.watch(owner, ...on)),
  watchRelayLease: firstReport((...on) => store.watchRelayLease('r0', ...on)),
});

/** No document has this version, so a write conflicts, and `put` then reads the document. */
const version = '1.0';
const record = { ...revised, id: 'new', key: 'new', queue: '', dueAtMs: nowMs, ...owner };
const entry: Entry = {
  v: 1,
  state: 'pending',
  stream: 'new',
  epoch,
  seq: 1,
  key: 'new',
  topic: 'orders',
  message,
  nextAttemptAtMs: nowMs,
  attempts: 0,
  messageId: null,
};
const pending = { id: '~e0', entry, version };
const numbering = {
  counter: { v: 1, next: 2, epoch, rev: 1 },
  expected: 'absent',
  entries: [entry],
} as const;
const parked = parkedFor(place, testMessage(), 'early', nowMs, 0);
const hour = { counter: 'process', hourAtMs: nowMs, counts: {} };

/** The calls that write outside a transaction. */
export const writes = (store: Store<Transaction>): Calls => ({
  ...merged(
    recordStoresOf(store).map(([path, port]) =>
      callsOf(path, port, { put: ['r0', record, version, 1] }),
    ),
  ),
  ...merged(listsOf(store).map(([path, port]) => callsOf(path, port, { remove: ['r0', version] }))),
  ...callsOf('cursors', store.cursors, {
    park: [parked],
    unpark: [place, version],
    postpone: [place, nowMs],
  }),
  ...callsOf('streams', store.streams, {
    append: ['new', numbering],
    markPublished: [[{ ...pending, messageId: '1' }], 1],
    claimUnordered: [[pending], nowMs],
    note: [pending, { state: 'dead' }],
  }),
  ...callsOf('taskMarks', store.taskMarks, { remove: ['m0'] }),
  ...callsOf('retries', store.retries, { remove: ['r0', version] }),
  ...callsOf('scans.outbox', store.scans.outbox, { replace: ['e0', entry, version, 1] }),
  ...callsOf('scans.parked', store.scans.parked, { replace: ['empty', parked, version, 1] }),
  ...callsOf('payloads', store.payloads, {
    put: [payload, Buffer.from('xxxx'), 1],
    remove: [{ ...payload, id: 'other' }],
  }),
  ...callsOf('scans.payloads', store.scans.payloads, { remove: [payload.id] }),
  ...callsOf('lateness', store.lateness, { put: [hour] }),
  ...callsOf('probes', store.probes, {
    removeLock: ['r0', version],
    erase: [
      {
        consumer,
        subscription: consumer,
        streams: [stream],
        unordered: [],
        delayIds: ['call-0'],
        sinceMs: nowMs,
      },
    ],
  }),
  'cursors.beside': () =>
    store.cursors.beside({ unpark: [place] }).put('r0', freshCursor(epoch, 1), version, 1),
  duplicates: () => store.duplicates(hour),
});

export function transactions(store: Store<Transaction>): Calls {
  const { streams, delayTransactions: delays } = store;
  const within = (work: (transaction: Transaction) => unknown) => () =>
    store.transaction(async (transaction) => void (await work(transaction)), { isUsers: true });
  return {
    transaction: () => store.transaction((own) => streams.lookWithin(own, 'order-1', [])),
    afterCommit: within((own) => store.afterCommit(own, async () => {})),
    'streams.callsIn': within((own) => streams.callsIn(own)),
    'streams.lookWithin': within((own) => streams.lookWithin(own, stream, [{ key: 'k0' }])),
    'streams.appendWithin': within((own) => streams.appendWithin(own, 'new', numbering)),
    'streams.setWithin': within((own) => streams.setWithin(own, '~new', entry)),
    'streams.unload': () => streams.unload?.('compact-0', 0),
    'delayTransactions.lookWithin': within((own) => delays.lookWithin(own, delayKeys)),
    'delayTransactions.waitingWithKey': within((own) => delays.waitingWithKey(own, 'twin')),
    'delayTransactions.setWithin': within((own) => delays.setWithin(own, record as never)),
    'batchTransactions.transact': () =>
      store.batchTransactions.transact(dedupKeys, async () => undefined, 1),
    'cursorTransactions.transact': () =>
      store.cursorTransactions.transact(cursorKey, async ({ begin }) => {
        await begin().marker('key', () => dedupKeys);
        return { cursor: freshCursor(epoch, 1), expected: version, unpark: [] };
      }),
  };
}
