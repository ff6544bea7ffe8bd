import { encodeName, hash } from './message.ts';
import type { PutResult, RecordStore, Revised, Stored, Version } from './ports.ts';
import {
  type ConditionalWriteResult,
  type ReadingParts,
  type StoreParts,
  settledGet,
  settledPut,
} from './records.ts';

/**
 * The id of every kind of coordination record (**wire**). All kinds share the collection
 * `ptk-relays`, or the table `relays`, which is `Store.relayLeases`. Each comment ends with the
 * kind's accessor, which its feature declares with `recordAccessor`.
 *
 * On Firestore, the collection also holds the receipts of users' transactions, under random ids of 20
 * letters and digits (`backends/firestore/user-transaction.ts`).
 */
export const coordinationIds = {
  /** Which relay publishes a stream: `relayLeaseOf`. */
  relayLease: (stream: string) => hash(encodeName(stream, 'the stream')),
  /** The last sweep that a relay has reserved: `sweepSchedule`. */
  sweepSchedule: 'ptk-sweeps',
  /** The last request of a relay that the others listen: `relayAlert`. */
  relayAlert: 'ptk-alert',
  /** The identity of the database, and its last confirmed restore: `originRecord`. */
  origin: 'ptk-origin',
  /** The projects that have used the database: `projectsRecord`. */
  projects: 'ptk-projects',
  /** Which processes look for each kind of due records: `rosterRecord`. */
  roster: 'ptk-roster',
  /** The leases of a consumer's busy workers: `workerLeasesOf`. */
  workerLeases: (consumer: string) => `ptk-workers~${hash(consumer)}`,
  /** The starts that the workers of a subscription have reserved: `rateRecordOf`. */
  rate: (subscription: string) => `ptk-rate~${hash(subscription)}`,
  /** The pauses, replays and other orders of operators: `directivesRecord`. */
  directives: 'ptk-directives',
  /** Which messages an operator has erased or discarded: `readMark` and `writeMark`. */
  removalMark: (kind: 'key' | 'stream' | 'letter' | 'resend', name: string) =>
    `ptk-removed~${kind}~${hash(name)}`,
  /** The progress of the search for idle counters: `counterExpiry`. */
  counterExpiry: 'ptk-expiry',
  /** The progress of the search for a consumer's idle cursors: `cursorExpiryOf`. */
  cursorExpiry: (consumer: string) => `ptk-expiry~${hash(consumer)}`,
  /** Which process reports the gauges: `reporterLease`. */
  reporterLease: 'ptk-gauges',
  /** Which run of `doctor --live` may probe: `ProbeStore.locks`. */
  probeLock: 'ptk-doctor',
} as const;

/** The collection. Only an accessor knows the fields of a record. */
export type CoordinationStore = RecordStore<Revised>;
export type CoordinationParts = StoreParts<Revised>;

/** The fields of a lease. Records that nobody holds have them too, with an empty `runId`. */
export type LeaseFields = Revised & {
  /** Format version. */
  readonly v?: 1;
  readonly leaseMs: number;
};

/** Those fields for the next write of a record that nobody holds. */
export const unheldAfter = (before: Partial<Revised> | undefined, opId: string): LeaseFields => ({
  v: 1,
  rev: (before?.rev ?? 0) + 1,
  runId: '',
  opId,
  leaseMs: 0,
});

/**
 * Reports a record at once, and after each write that has an `alert` or directives. A store may
 * report other writes too.
 * @returns a function that stops watching
 */
export type WatchRecord = (
  id: string,
  onNext: (record: Revised | undefined) => void,
  onError: (error: unknown) => void,
) => () => void;

/** Reads and writes one coordination record with its own type. A call may throw STORE_UNAVAILABLE. */
export interface RecordAccessor<R extends Revised> {
  readonly id: string;
  /** How long the record is kept after a write. */
  readonly keepMs: number | 'forever';
  /** One read, without a time limit. */
  get(store: Pick<CoordinationStore, 'get'>): Promise<Stored<R> | undefined>;
  /** One conditional write, without a time limit. */
  put(store: CoordinationStore, record: R, expected: Version | 'absent'): Promise<PutResult<R>>;
  /** A read with a time limit. */
  settledGet(parts: ReadingParts<Revised>): Promise<Stored<R> | undefined>;
  /** A conditional write that finds out its outcome if the response is lost. */
  settledPut(
    parts: CoordinationParts,
    record: R,
    expected: Version | 'absent',
  ): Promise<ConditionalWriteResult<R>>;
  /** @returns a function that stops watching */
  watch(
    watchRecord: WatchRecord,
    onNext: (record: R | undefined) => void,
    onError: (error: unknown) => void,
  ): () => void;
}

/** @param id one of `coordinationIds` */
export function recordAccessor<R extends Revised>(
  id: string,
  keepMs: number | 'forever',
): RecordAccessor<R> {
  const untyped: RecordAccessor<Revised> = {
    id,
    keepMs,
    get: (store) => store.get(id),
    put: (store, record, expected) => store.put(id, record, expected, keepMs),
    settledGet: (parts) => settledGet(parts, id),
    settledPut: (parts, record, expected) => settledPut(parts, id, record, expected, keepMs),
    watch: (watchRecord, onNext, onError) => watchRecord(id, onNext, onError),
  };
  // No two kinds share an id, so the id determines the type.
  return untyped as RecordAccessor<R>;
}
