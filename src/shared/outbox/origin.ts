import {
  type CoordinationStore,
  coordinationIds,
  type LeaseFields,
  recordAccessor,
  unheldAfter,
} from '../core/coordination.ts';
import { logFailure } from '../core/log-failure.ts';
import { hash } from '../core/message.ts';
import type { Log, Revised, Stored, System } from '../core/ports.ts';
import { refuseUnreadable, versionOrAbsent } from '../core/records.ts';
import { withStoreClock, withStoreTimeouts } from '../core/time.ts';
import type { CounterState } from './decide.ts';
import {
  type LedgerEntry,
  type Origin,
  planChecks,
  withLedger,
  withUnpublished,
} from './decide-source.ts';
import { outboxOptions } from './options.ts';
import type { StreamStore } from './store.ts';

/** The record that names a database (**wire**, protocol 3.14). */
type OriginRecord = LeaseFields & {
  readonly origin?: string;
  readonly sinceMs?: number;
  readonly restoredMs?: number;
};

const originRecord = recordAccessor<OriginRecord>(coordinationIds.origin, 'forever');

/**
 * How soon a running publisher notices a confirmed restore, or that its database was wiped. A call
 * that reads nothing else waits longer, so that the cost of a publish does not grow with the fleet.
 */
const rereadMs = { withCounter: 60_000, alone: 900_000 };

/** These reads take no locks. Given a transaction, they need no second connection. */
export interface OriginReads<Transaction> {
  /** A coordination record. */
  relayRecord(key: string, transaction?: Transaction): Promise<Stored<Revised> | undefined>;
  /** The ledger entries with these keys, in the given order. */
  delays(
    keys: readonly string[],
    transaction?: Transaction,
  ): Promise<readonly (Stored<LedgerEntry> | undefined)[]>;
  /** Whether a stream has pending outbox entries. */
  hasPending(stream: string, transaction?: Transaction): Promise<boolean>;
}

/** The parts of a store that know which messages of a stream are late. */
export type SourceStores<Transaction> = {
  readonly streams: StreamStore<Transaction>;
  readonly streamRecords: OriginReads<Transaction>;
};

type OriginParts<Transaction> = {
  readonly store: SourceStores<Transaction> & { readonly relayLeases: CoordinationStore };
  readonly system: System;
  readonly log: Log;
  readonly retentionDays: number | undefined;
  /** The streams end with this process, so their origin is not stored. */
  readonly isTemporary?: boolean;
};

/** The origin of the streams that are numbered in one database. */
export interface StreamOrigin<Transaction = unknown> {
  /**
   * Reads the origin, unless it was read recently. The first call creates it.
   * @param how `alone` if the caller has not read a counter
   * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE, or the error of the transaction
   */
  get(how: keyof typeof rereadMs, transaction?: Transaction): Origin | Promise<Origin>;
  /** Resolves once this process has no unfinished write of the record. */
  settled(): Promise<unknown>;
  /** Records that an operator has confirmed a restore. @throws STORE_UNAVAILABLE */
  confirmRestore(): Promise<Origin>;
  /**
   * Brings a counter's list of late messages up to date. It reads nothing for a stream that is in use
   * and has no delayed messages.
   * @throws STORE_UNAVAILABLE, or the error of the transaction
   */
  checked(stream: string, state: CounterState, transaction?: Transaction): Promise<CounterState>;
}

export function createOrigin<Transaction>(
  parts: OriginParts<Transaction>,
): StreamOrigin<Transaction> {
  const { store, system, log, retentionDays } = parts;
  const storeTimeoutMs = outboxOptions.storeTimeoutMs.default;
  const { clock } = withStoreClock(store.streams, system);
  const coordination = { store: store.relayLeases, system, storeTimeoutMs };
  const timed = withStoreTimeouts(store.streamRecords, clock, storeTimeoutMs);
  let known: { readonly origin: Origin; atMs: number } | undefined;
  let reading: Promise<Origin> | undefined;
  let unsaved: Pick<OriginRecord, 'origin' | 'sinceMs'> | undefined;
  const newId = () =>
    (unsaved ??= {
      origin: hash(system.randomId()).slice(0, 12),
      sinceMs: Math.floor(clock.nowMs()),
    });

  const remember = ({ origin: id = '', sinceMs, restoredMs }: Partial<OriginRecord>) => {
    const origin = { id, sinceMs, restoredAtMs: restoredMs, retentionDays };
    known = { origin, atMs: clock.nowMs() };
    return origin;
  };

  /** Creates the record if it is absent, and applies a change. */
  const save = async (change?: Pick<OriginRecord, 'restoredMs'>): Promise<Origin> => {
    for (;;) {
      const current = await originRecord.settledGet(coordination);
      if (current) refuseUnreadable(current.record, 'the origin of the database');
      const before: Partial<OriginRecord> = current?.record ?? {};
      const record: OriginRecord = {
        ...before,
        ...unheldAfter(before, system.randomId()),
        ...(before.origin === undefined && newId()),
        ...change,
      };
      const expected = versionOrAbsent(current);
      const isSaved =
        (before.origin !== undefined && !change) ||
        (await originRecord.settledPut(coordination, record, expected)).kind === 'applied';
      if (!isSaved) continue;
      unsaved = undefined;
      return remember(record);
    }
  };

  const read = (): Promise<Origin> => {
    reading ??= save().finally(() => {
      reading = undefined;
    });
    return reading;
  };

  /**
   * A transaction must not wait for a second connection, nor lock the record. If another process
   * creates the record first, the counters that were created meanwhile keep this process's id.
   */
  const readWithin = async (transaction: Transaction): Promise<Origin> => {
    const get = (id: string) => store.streamRecords.relayRecord(id, transaction);
    const record = (await originRecord.get({ get }))?.record;
    if (record?.origin !== undefined) return remember(record);
    const origin = remember(newId());
    read().catch(logFailure(log, 'debug', 'origin not stored yet'));
    return origin;
  };

  return {
    get(how, transaction) {
      if (parts.isTemporary) return remember(newId());
      if (known && Math.abs(clock.nowMs() - known.atMs) < rereadMs[how]) return known.origin;
      if (transaction === undefined) return read();
      // Concurrent transactions use the known origin meanwhile.
      if (known) known.atMs = clock.nowMs();
      return readWithin(transaction);
    },

    settled: async () => reading?.catch(() => {}),

    confirmRestore: async () => save({ restoredMs: Math.ceil(await store.streams.readClock()) }),

    async checked(stream, state, transaction) {
      if (!('counter' in state) || !state.counter.source) return state;
      const { counter } = state;
      let { source } = state.counter;
      // A transaction has its own time limit, and its statements must not be abandoned.
      const reads = transaction === undefined ? timed : store.streamRecords;
      const { ledgerKeys, readsOutbox } = planChecks(source, clock.nowMs());
      if (ledgerKeys.length > 0) {
        const entries = await reads.delays(ledgerKeys, transaction);
        source = withLedger(source, { stream, epoch: counter.epoch }, entries, clock.nowMs());
      }
      // Protection: a message names the unpublished messages before it.
      if (readsOutbox && (counter.carried || (await reads.hasPending(stream, transaction))))
        source = withUnpublished(source, clock.nowMs());
      return { ...state, counter: { ...counter, source } };
    },
  };
}
