import { type CoordinationStore, coordinationIds, recordAccessor } from '../core/coordination.ts';
import { logFailure } from '../core/log-failure.ts';
import type { Log, System } from '../core/ports.ts';
import { refuseUnreadable } from '../core/records.ts';
import { decideReservation, lateStartMs, type RateRecord } from './decide-shared-rate.ts';

/** A worker's part in the rate of a whole subscription. */
export type SharedRate = ReturnType<typeof createSharedRate>;

export interface SharedRateParts {
  /** Its full name. */
  readonly subscription: string;
  readonly perSecond: number;
  store(): Promise<CoordinationStore>;
  readonly storeTimeoutMs: number;
  readonly system: System;
  readonly log: Log;
}

export const rateRecordOf = (subscription: string) =>
  recordAccessor<RateRecord>(coordinationIds.rate(subscription), 86_400_000);

/** A little under a second, so that the next starts are there when a second of them has run out. */
const writeEveryMs = 900;
/** Covers a read and a write. */
const askAheadMs = 250;
const manyConflicts = 20;

export function createSharedRate(parts: SharedRateParts) {
  const { perSecond, system, storeTimeoutMs, log, subscription } = parts;
  const { clock } = system;
  const accessor = rateRecordOf(subscription);
  const steps: { readonly times: number[]; readonly leadMs: number; onReserved(): void }[] = [];
  let usage = { used: 0, expired: 0 };
  let lastCount = 1;
  let writeMs = 0;
  /** How long the last read and write took together. */
  let roundMs = 0;
  let conflicts = 0;
  /** Infinite during a write. */
  let nextWriteAtMs = Number.NEGATIVE_INFINITY;

  /** Starts are used only once their write is known to be applied. @returns false after a conflict */
  const reserve = async (waiting: number): Promise<boolean> => {
    const access = { store: await parts.store(), system, storeTimeoutMs };
    const askedAtMs = clock.monotonicMs();
    const current = await accessor.settledGet(access);
    const readAtMs = clock.monotonicMs();
    const readMs = readAtMs - askedAtMs;
    const fields = { v: 1, runId: '', opId: system.randomId() } as const;
    // Only a stored record tells the database's time.
    if (!current)
      await accessor.settledPut(access, { ...fields, rev: 1, atMs: 0, freeAtMs: 0 }, 'absent');
    // The process was frozen, and would charge that time to all workers.
    if (!current || readMs > storeTimeoutMs) return false;
    const { record, nowMs, version } = current;
    refuseUnreadable(record, 'the record of the shared rate');
    const facts = { ...usage, waiting, perSecond, record, nowMs, readMs, writeMs };
    const { count, inMs, freeAtMs } = decideReservation(facts);
    const next = { ...fields, rev: record.rev + 1, atMs: nowMs, freeAtMs };
    const { kind } = await accessor.settledPut(access, next, version);
    writeMs = Math.min(clock.monotonicMs() - readAtMs, storeTimeoutMs);
    roundMs = Math.min(readMs + writeMs, writeEveryMs);
    if (kind !== 'applied') return false;
    for (const { times, leadMs } of steps) {
      dropExpired(times);
      for (let index = 0; index < count; index++)
        times.push(readAtMs + inMs + (index * 1_000) / perSecond - leadMs);
    }
    [usage, lastCount] = [{ used: 0, expired: 0 }, count];
    return true;
  };
  const write = async (waiting: number) => {
    const startedAtMs = clock.monotonicMs();
    nextWriteAtMs = Number.POSITIVE_INFINITY;
    const isApplied = await reserve(waiting).catch(
      logFailure(log, 'warn', 'handlers wait: the shared rate is unavailable', { subscription }),
    );
    conflicts = isApplied === false ? conflicts + 1 : 0;
    if (conflicts === manyConflicts)
      log.warn(
        { subscription, roundMs },
        'handlers wait: faster workers take all of the shared rate',
      );
    nextWriteAtMs =
      isApplied === false
        ? clock.monotonicMs() + system.random() * askAheadMs
        : startedAtMs + writeEveryMs;
    for (const { onReserved } of steps) onReserved();
  };
  /** @returns how many there were */
  const dropExpired = (times: number[]): number => {
    const oldestMs = clock.monotonicMs() - lateStartMs;
    const first = times.findIndex((atMs) => atMs >= oldestMs);
    return times.splice(0, first < 0 ? times.length : first).length;
  };

  return {
    /** How many starts the last write has reserved. */
    lastCount: (): number => lastCount,
    /**
     * The starts that the worker has reserved, as one step of its admission uses them.
     * @param leadMs each start is given this much earlier, to a step that comes before the call
     * @param onReserved called when a write has ended
     */
    startsFor(leadMs: number, onReserved: () => void) {
      const times: number[] = [];
      steps.push({ times, leadMs, onReserved });
      const isCall = leadMs === 0;
      return {
        /** The time until the next start; infinite if there is none. */
        leftMs(): number {
          const expired = dropExpired(times);
          if (isCall) usage.expired += expired;
          return Math.max((times[0] ?? Number.POSITIVE_INFINITY) - clock.monotonicMs(), 0);
        },
        take(): void {
          times.shift();
          if (isCall) usage.used += 1;
        },
        /**
         * Reserves further starts if these are about to run out.
         * @returns when to call again; infinite if the listener will be called, or a start comes first
         */
        ask(waiting: number): number {
          const nowMs = clock.monotonicMs();
          const leftMs = Math.max((times.length * 1_000) / perSecond, (times.at(-1) ?? 0) - nowMs);
          if (times.length > 0 && leftMs > Math.max(askAheadMs, roundMs))
            return Number.POSITIVE_INFINITY;
          if (nowMs >= nextWriteAtMs) void write(waiting);
          return nextWriteAtMs - nowMs;
        },
      };
    },
  };
}
