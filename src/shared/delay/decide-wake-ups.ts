import type { Verdict } from '../core/delivery.ts';
import { tryParseJson } from '../core/json.ts';
import { hopMs } from './tasks.ts';

// A service that has CPU only during requests cannot wait for a timer. A wake-up is a Cloud Task
// that calls the service when stored work is due.

/** The body of a wake-up (**wire**). `atMs`: when it is scheduled. `extra`: see `ExtraWakeUp`. */
export type WakeUp = {
  readonly subscription: string;
  readonly atMs: number;
  readonly extra?: number;
};

export const wakeBodyOf = ({ subscription, atMs, extra }: WakeUp): string =>
  JSON.stringify({ ptkWake: 1, subscription, atMs, extra });

/** `undefined` for any other body. */
export function wakeUpOf(body: string): WakeUp | undefined {
  if (!body.startsWith('{"ptkWake":')) return undefined;
  const { subscription, atMs, extra } = Object(tryParseJson(body));
  if (typeof subscription !== 'string') return undefined;
  return {
    subscription,
    atMs: typeof atMs === 'number' ? atMs : 0,
    ...(Number.isSafeInteger(extra) && extra > 0 && { extra }),
  };
}

/** Exceeds the clock skew between the database and Cloud Tasks. */
const marginMs = 500;
const checkEveryMs = 10_000;

const roundedUp = (atMs: number, stepMs: number): number => Math.ceil(atMs / stepMs) * stepMs;

// Protection: a wake-up comes within a second of its retry.
// Protection: a long wait needs few wake-ups.
/**
 * When to schedule the wake-up for a due time. All work due in the same second shares one task,
 * named after this time. The time is always in the future, so a task with that name has not started
 * yet, and will find everything stored before this call.
 */
export const wakeTimeOf = (dueAtMs: number, nowMs: number): number =>
  roundedUp(Math.min(Math.max(dueAtMs, nowMs + marginMs), nowMs + hopMs), 1_000);

/**
 * Whether a wake-up has begun before its time, as when an operator runs its task. The name of that
 * time is then used up.
 */
export const isEarly = ({ atMs }: WakeUp, nowMs: number): boolean => atMs >= nowMs + marginMs;

/**
 * When to look again at work whose due time is not known. Passes at different times choose the same
 * time, so their wake-ups merge.
 */
export const recheckTimeOf = (nowMs: number): number =>
  roundedUp(nowMs + checkEveryMs, 3 * checkEveryMs);

/**
 * When to check for work that a process may have left unfinished: in 10 to 20 s, so that a busy
 * service creates one task in 10 s.
 */
export const checkTimeOf = (nowMs: number): number => roundedUp(nowMs + checkEveryMs, checkEveryMs);

// Protection: a redelivery after a crash schedules a wake-up for the relay.
/**
 * Whether the ack of a delivery may leave work that no other delivery would find. A parked message
 * needs sweeps. A duplicate may be the redelivery after a crash between a commit and the publishing
 * of what the handler sent.
 */
export const needsCheck = ({ kind, reason }: Verdict): boolean =>
  kind === 'ack' && (reason === 'parked' || reason === 'duplicate' || reason === 'old');

/**
 * Retries may wake a service every second. Sweeps and the relay cost many more reads, so a pass
 * leaves them to the next check if they have just run.
 */
export const isFullPassDue = (lastAtMs: number | undefined, nowMs: number): boolean =>
  lastAtMs === undefined || Math.abs(nowMs - lastAtMs) >= checkEveryMs / 2;

type PassEnd = {
  /** The earliest due time of each kind of stored work, after the pass. */
  readonly dueAtMs: readonly (number | undefined)[];
  readonly startedAtMs: number;
  readonly nowMs: number;
  /** Whether the pass ran out of time. */
  readonly isCutShort: boolean;
};

/**
 * When the next pass is due; `undefined` if nothing is stored. Work that was due during a whole
 * pass is held by another process, or keeps failing.
 */
export function nextPassOf({
  dueAtMs,
  startedAtMs,
  nowMs,
  isCutShort,
}: PassEnd): number | undefined {
  const times = dueAtMs.flatMap((atMs) =>
    atMs === undefined ? [] : atMs > startedAtMs || isCutShort ? atMs : checkTimeOf(nowMs),
  );
  // Protection: wake-ups end when nothing is stored.
  return times.length === 0 ? undefined : Math.min(...times);
}
