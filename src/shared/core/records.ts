import { errorCodeOf, ToolkitError } from './errors.ts';
import type { Meter, RecordStore, Revised, Stored, System, Version } from './ports.ts';
import { jittered, pause, within } from './time.ts';

export type StoreParts<R extends Revised> = { readonly store: RecordStore<R>; readonly system: System; readonly storeTimeoutMs: number };
type ReadingParts<R extends Revised> = Omit<StoreParts<R>, 'store'> & { readonly store: Pick<RecordStore<R>, 'get'> };
/** `sentAtMs`: monotonic, before the first try was sent. */
export type Settled<R> = { readonly sentAtMs: number } & (
  | { readonly kind: 'applied'; readonly version: Version }
  | { readonly kind: 'lost'; readonly current: Stored<R> | undefined }
);

/**
 * A put whose outcome is known (protocol 0.2): after an error or a conflict the record is read. It shows this very write:
 * applied. It still shows the expected version: the identical write is sent again, and at most one of the two can apply.
 * Anything else: the write is dead for ever, and the caller decides afresh.
 * @throws STORE_UNAVAILABLE once `storeTimeoutMs` is over; the write may still land
 */
export async function settledPut<R extends Revised>(
  parts: StoreParts<R>,
  key: string,
  record: R,
  expected: Version | 'absent',
  keepMs: number | 'forever',
): Promise<Settled<R>> {
  const sentAtMs = parts.system.clock.monotonicMs();
  const asked = patient(parts);
  for (;;) {
    const result = await asked('put', () => parts.store.put(key, record, expected, keepMs));
    if (result !== none && 'version' in result) return { kind: 'applied', version: result.version, sentAtMs };
    const current = result === none ? await answered(asked, parts.store, key) : result.conflict;
    if (current && isWrite(record, current.record)) return { kind: 'applied', version: current.version, sentAtMs };
    if ((current?.version ?? 'absent') !== expected) return { kind: 'lost', current, sentAtMs };
  }
}

/**
 * What is stored, of a store that may be away just now: callers come back to it together.
 * @throws STORE_UNAVAILABLE once `storeTimeoutMs` is over
 */
export const patientGet = <R extends Revised>(parts: ReadingParts<R>, key: string): Promise<Stored<R> | undefined> =>
  answered(patient(parts), parts.store, key);

async function answered<R extends Revised>(asked: Asked, store: Pick<RecordStore<R>, 'get'>, key: string) {
  for (;;) {
    const current = await asked('get', () => store.get(key));
    if (current !== none) return current;
  }
}

const none = Symbol('no answer');
type Asked = ReturnType<typeof patient>;

/** Calls a store within one `storeTimeoutMs` in all. */
function patient({ store, system, storeTimeoutMs }: { readonly store: object } & Omit<StoreParts<Revised>, 'store'>) {
  const { clock } = system;
  const untilMs = clock.monotonicMs() + storeTimeoutMs;
  let unclear: unknown;
  let leads = false;
  /** The answer, or `none` where the store gave an error that may pass and it is this call's turn to ask again. */
  return async <T>(what: string, call: () => Promise<T>): Promise<T | typeof none> => {
    const leftMs = untilMs - clock.monotonicMs();
    if (leftMs <= 0 && leads) recoveryOf(store).left();
    if (leftMs <= 0) throw unclear ?? new ToolkitError('STORE_UNAVAILABLE', `the outcome of a put was open for ${storeTimeoutMs} ms`);
    try {
      const answer = await within(clock, leftMs, 'STORE_UNAVAILABLE', what, call());
      recoveries.get(store)?.answered();
      return answer;
    } catch (error) {
      if (errorCodeOf(error) !== 'STORE_UNAVAILABLE') {
        recoveries.get(store)?.answered();
        throw error;
      }
      unclear ??= error;
      leads = await recoveryOf(store).turn(system, Math.max(untilMs - clock.monotonicMs(), 0), leads);
      return none;
    }
  };
}

/** Whether what is stored is this very write. */
export const isWrite = ({ rev, runId, opId }: Revised, stored: Revised): boolean =>
  stored.rev === rev && stored.runId === runId && stored.opId === opId;

/**
 * Tries a write again that the store did not take, for the time of another lease.
 * @returns the error, where it is not written then
 */
export async function writtenLater(system: System, leaseMs: number, write: () => Promise<unknown>): Promise<unknown> {
  const untilMs = system.clock.monotonicMs() + leaseMs;
  for (;;) {
    await pause(system.clock, jittered(system, laterPauseMs));
    const [{ reason: error }] = (await Promise.allSettled([write()])) as [PromiseRejectedResult];
    if (errorCodeOf(error) !== 'STORE_UNAVAILABLE' || system.clock.monotonicMs() >= untilMs) return error;
  }
}

const laterPauseMs = 500;

/**
 * What is stored, within the time allowed.
 * @throws STORE_UNAVAILABLE
 */
export const settledGet = <R extends Revised>(
  { store, system, storeTimeoutMs }: ReadingParts<R>,
  key: string,
): Promise<Stored<R> | undefined> => within(system.clock, storeTimeoutMs, 'STORE_UNAVAILABLE', 'get', store.get(key));

const firstPauseMs = 50;
const longestPauseMs = 2_000;
/** A caller that waits for the answer to another one asks by itself after that: the other one may never get its answer. */
const patienceMs = 5_000;

type Recovery = ReturnType<typeof createRecovery>;
/** Of stores that have failed. */
const recoveries = new WeakMap<object, Recovery>();

/** The same one for all callers of a store. */
function recoveryOf(store: object): Recovery {
  const known = recoveries.get(store) ?? createRecovery();
  recoveries.set(store, known);
  return known;
}

/** How callers return to a store that has refused them, or not answered: one of them asks again, after a pause that grows, and its answer lets the others go on. */
function createRecovery() {
  let back = Promise.withResolvers<void>();
  let pauseMs = firstPauseMs;
  let isLed = false;
  return {
    /**
     * Resolves when it is the caller's turn to ask.
     * @param leads whether it is the one that the others wait for
     * @returns whether it is from now on
     */
    async turn(system: System, leftMs: number, leads: boolean): Promise<boolean> {
      if (isLed && !leads) {
        const waitMs = jittered(system, Math.min(patienceMs, leftMs));
        await within(system.clock, waitMs, 'STORE_UNAVAILABLE', 'another caller', back.promise).catch(() => {});
        return false;
      }
      isLed = true;
      const thisMs = pauseMs;
      pauseMs = Math.min(pauseMs * 2, longestPauseMs);
      await pause(system.clock, Math.min(jittered(system, thisMs), leftMs));
      return true;
    },
    answered() {
      isLed = false;
      pauseMs = firstPauseMs;
      back.resolve();
      back = Promise.withResolvers();
    },
    /** The one that the others wait for gives up. */
    left() {
      isLed = false;
    },
  };
}

/**
 * Where the revisions of a record begin, in microseconds since 1970: above all that a record of the same key had which its store has lost or removed,
 * since no record is written a million times a second. Revisions are what handlers get as `fence`.
 */
export const firstRev = (nowMs: number): number => Math.max(Math.floor(nowMs * 1_000), 1);

/** What every stored record says of its format (**wire**); one without it is of format 1, which had no such field at first. */
export type Formatted = { readonly v?: unknown };

/** A record of another format was written by a later version: it is neither read nor written nor removed, and left to that one. */
export const isReadable = ({ v = 1 }: Formatted): boolean => v === 1;

/** Why a record is not read, or `undefined`. */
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

/** A store whose calls are measured. */
export function meteredStore<R extends Revised>(
  store: RecordStore<R>,
  meter: Meter | undefined,
  { clock }: Pick<System, 'clock'>,
): RecordStore<R> {
  if (!meter) return store;
  const measured = async <T>(call: string, work: Promise<T>, outcomeOf: (result: T) => string): Promise<T> => {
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
      measured('put', store.put(key, record, expected, keepMs), (result) => ('version' in result ? 'ok' : 'conflict')),
  };
}
