import { exponentialBackOff } from './back-off.ts';
import { errorCodeOf, ToolkitError } from './errors.ts';
import type { Meter, RecordStore, Revised, Stored, System, Version } from './ports.ts';
import { jittered, pause, waitAtMost, withTimeout } from './time.ts';

export type StoreParts<R extends Revised> = {
  readonly store: RecordStore<R>;
  readonly system: System;
  readonly storeTimeoutMs: number;
};
export type ReadingParts<R extends Revised> = Omit<StoreParts<R>, 'store'> & {
  readonly store: Pick<RecordStore<R>, 'get'>;
};
/** `sentAtMs` is the monotonic time just before the first attempt was sent. */
export type ConditionalWriteResult<R> = { readonly sentAtMs: number } & (
  | { readonly kind: 'applied'; readonly version: Version }
  | { readonly kind: 'outdated'; readonly current: Stored<R> | undefined }
);

/** The condition of a write that must not replace a later write than `current`. */
export const versionOrAbsent = (current: { readonly version: Version } | undefined) =>
  current?.version ?? 'absent';

/**
 * Writes a record and determines the outcome (protocol 0.2). After an error or conflict it checks
 * the stored record. If that is this write, the write was applied. If it still has the expected
 * version, the identical write is resent; at most one copy can apply. Otherwise the write can never
 * apply, and the caller must decide again.
 * @throws STORE_UNAVAILABLE after `storeTimeoutMs`; the write may still be applied
 */
export async function settledPut<R extends Revised>(
  parts: StoreParts<R>,
  key: string,
  record: R,
  expected: Version | 'absent',
  keepMs: number | 'forever',
): Promise<ConditionalWriteResult<R>> {
  const sentAtMs = parts.system.clock.monotonicMs();
  const asked = patient(parts);
  for (;;) {
    const result = await asked('put', () => parts.store.put(key, record, expected, keepMs));
    if (result !== none && 'version' in result)
      return { kind: 'applied', version: result.version, sentAtMs };
    const current = result === none ? await answered(asked, parts.store, key) : result.conflict;
    // Protection: a write whose response was lost is recognized.
    if (current && isWrite(record, current.record))
      return { kind: 'applied', version: current.version, sentAtMs };
    if (versionOrAbsent(current) !== expected) return { kind: 'outdated', current, sentAtMs };
  }
}

/**
 * Reads a record, retrying during an outage with a back-off shared by all callers.
 * @throws STORE_UNAVAILABLE after `storeTimeoutMs`
 */
export const getWithRetries = <R extends Revised>(
  parts: ReadingParts<R>,
  key: string,
): Promise<Stored<R> | undefined> => answered(patient(parts), parts.store, key);

async function answered<R extends Revised>(
  asked: Asked,
  store: Pick<RecordStore<R>, 'get'>,
  key: string,
) {
  for (;;) {
    const current = await asked('get', () => store.get(key));
    if (current !== none) return current;
  }
}

const none = Symbol('no answer');
type Asked = ReturnType<typeof patient>;

/** Gives a series of store calls one shared deadline of `storeTimeoutMs`. */
function patient({
  store,
  system,
  storeTimeoutMs,
}: { readonly store: object } & Omit<StoreParts<Revised>, 'store'>) {
  const { clock } = system;
  const untilMs = clock.monotonicMs() + storeTimeoutMs;
  let unclear: unknown;
  let leads = false;
  /** Returns the response. After a transient error, returns `none` once this caller may retry. */
  return async <T>(what: string, call: () => Promise<T>): Promise<T | typeof none> => {
    const leftMs = untilMs - clock.monotonicMs();
    if (leftMs <= 0 && leads) recoveryOf(store).left();
    if (leftMs <= 0)
      throw (
        unclear ??
        new ToolkitError(
          'STORE_UNAVAILABLE',
          `the outcome of a write was still unknown after ${storeTimeoutMs} ms`,
        )
      );
    try {
      const answer = await withTimeout(clock, leftMs, what, call());
      recoveries.get(store)?.answered();
      return answer;
    } catch (error) {
      if (errorCodeOf(error) !== 'STORE_UNAVAILABLE') {
        recoveries.get(store)?.answered();
        throw error;
      }
      unclear ??= error;
      leads = await recoveryOf(store).turn(
        system,
        Math.max(untilMs - clock.monotonicMs(), 0),
        leads,
      );
      return none;
    }
  };
}

// Protection: a write is identified by its run, not only by its revision.
/** Whether the stored record is the result of exactly this write. */
export const isWrite = ({ rev, runId, opId }: Revised, stored: Revised): boolean =>
  stored.rev === rev && stored.runId === runId && stored.opId === opId;

/**
 * Retries a failed write for up to one lease duration.
 * @returns the last error if the write never succeeds
 */
export async function retryFailedWrite(
  system: System,
  leaseMs: number,
  write: () => Promise<unknown>,
): Promise<unknown> {
  const untilMs = system.clock.monotonicMs() + leaseMs;
  for (;;) {
    await pause(system.clock, jittered(system, laterPauseMs));
    const [{ reason: error }] = (await Promise.allSettled([write()])) as [PromiseRejectedResult];
    if (errorCodeOf(error) !== 'STORE_UNAVAILABLE' || system.clock.monotonicMs() >= untilMs)
      return error;
  }
}

const laterPauseMs = 500;

/** Reads a record with a timeout. @throws STORE_UNAVAILABLE */
export const settledGet = <R extends Revised>(
  { store, system, storeTimeoutMs }: ReadingParts<R>,
  key: string,
): Promise<Stored<R> | undefined> =>
  withTimeout(system.clock, storeTimeoutMs, 'get', store.get(key));

const firstPauseMs = 50;
const longestPauseMs = 2_000;
/**
 * How long a caller waits for another caller's probe before retrying itself, because the probe may
 * hang.
 */
const patienceMs = 5_000;

type Recovery = ReturnType<typeof createRecovery>;
/** The recovery state of each store that has failed. */
const recoveries = new WeakMap<object, Recovery>();

/** All callers of a store share one recovery state. */
function recoveryOf(store: object): Recovery {
  return recoveries.getOrInsertComputed(store, createRecovery);
}

/**
 * Coordinates retries after a store failure. One caller, the leader, probes with exponential
 * back-off; a response wakes the others.
 */
function createRecovery() {
  let back = Promise.withResolvers<void>();
  let waits = 0;
  let isLed = false;
  return {
    /**
     * Resolves when the caller may retry.
     * @param leads whether the caller is the leader
     * @returns whether it is the leader from now on
     */
    async turn(system: System, leftMs: number, leads: boolean): Promise<boolean> {
      if (isLed && !leads) {
        const waitMs = jittered(system, Math.min(patienceMs, leftMs));
        await waitAtMost(system.clock, waitMs, back.promise);
        return false;
      }
      isLed = true;
      const pauseMs = exponentialBackOff(waits++, firstPauseMs, longestPauseMs);
      await pause(system.clock, Math.min(jittered(system, pauseMs), leftMs));
      return true;
    },
    answered() {
      isLed = false;
      waits = 0;
      back.resolve();
      back = Promise.withResolvers();
    },
    /** Called when the leader gives up. */
    left() {
      isLed = false;
    },
  };
}

/**
 * A record's first revision: the time in microseconds since the Unix epoch. It exceeds every
 * revision of a lost or deleted record with the same key, because no record is written a million
 * times per second. Handlers receive revisions as `fence`.
 */
export const firstRev = (nowMs: number): number => Math.max(Math.floor(nowMs * 1_000), 1);

/** The format version of a stored record (**wire**). A missing field means format 1. */
export type Formatted = { readonly v?: unknown };

/**
 * Records in other formats come from a newer version of the toolkit and must not be read, changed
 * or deleted.
 */
export const isReadable = ({ v = 1 }: Formatted): boolean => v === 1;

/** The error for a record in an unsupported format, or `undefined`. */
export const unreadable = (record: Formatted, name: string): ToolkitError | undefined =>
  isReadable(record)
    ? undefined
    : new ToolkitError(
        'RECORD_UNREADABLE',
        `${name} is of format ${typeof record.v === 'number' ? record.v : 'unknown'}; this version reads format 1`,
      );

/** @throws RECORD_UNREADABLE */
export function refuseUnreadable(record: Formatted, name: string): void {
  const error = unreadable(record, name);
  if (error) throw error;
}

/** Wraps a store so that its calls are recorded in the metrics. */
export function meteredStore<R extends Revised>(
  store: RecordStore<R>,
  meter: Meter | undefined,
  { clock }: Pick<System, 'clock'>,
): RecordStore<R> {
  if (!meter) return store;
  const measured = async <T>(
    call: string,
    work: Promise<T>,
    outcomeOf: (result: T) => string,
  ): Promise<T> => {
    const startMs = clock.monotonicMs();
    let outcome = 'error';
    try {
      const result = await work;
      outcome = outcomeOf(result);
      return result;
    } finally {
      meter.record('ptk.store.duration', { call, outcome }, clock.monotonicMs() - startMs);
    }
  };
  return {
    get: (key) => measured('get', store.get(key), () => 'ok'),
    put: (key, record, expected, keepMs) =>
      measured('put', store.put(key, record, expected, keepMs), (result) =>
        'version' in result ? 'ok' : 'conflict',
      ),
  };
}

/** Whether a run holds a record. A write would take its lease, and the message would run twice. */
export const isLeased = ({
  record,
  writtenAtMs,
  nowMs,
}: Omit<Stored<{ readonly runId: string; readonly leaseMs: number }>, 'version'>): boolean =>
  record.runId !== '' && nowMs < writtenAtMs + record.leaseMs;
