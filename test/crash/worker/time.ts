import { setTimeout as sleep } from 'node:timers/promises';
import { timerHeap } from '../../../src/emulator/core/timer-heap.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';

// The manual clock of a worker. The controlling process advances it only while the workers are
// idle, so the toolkit can run with its default leases and timeouts on a machine of any speed.

/** Timers shorter than this run in real time. They only batch calls or add jitter to retries. */
const shortestManualMs = 50;
/**
 * If no request starts or ends for this long, the open requests are assumed to be blocked, waiting
 * for a lock or for the manual clock.
 */
const blockedAfterMs = 200;
/**
 * A request that seems blocked may only be slow, so its server gets this much real time before each
 * advance of the clock.
 */
const stillBlockedAfterMs = 100;
const pollMs = 10;
const mostPolls = 50;

const timers = timerHeap<() => void>();
const requests = new Set<{ isBlocked: boolean }>();
const transfers = new Set<{ isSuspended(): boolean }>();
let nowMs = 0;
let events = 0;

export const clock: Clock = {
  nowMs: () => nowMs,
  monotonicMs: () => nowMs,
  after(delayMs, run) {
    if (delayMs < shortestManualMs) {
      const timeout = setTimeout(run, Math.max(delayMs, 0));
      return () => clearTimeout(timeout);
    }
    const timer = timers.add(nowMs + delayMs, run);
    return () => timers.cancel(timer);
  },
};

export function setTime(atMs: number): void {
  nowMs = atMs;
}

export function runTimers(): void {
  for (let due = timers.take(nowMs); due; due = timers.take(nowMs)) due.value();
}

/** Keeps the worker busy until the returned function is called. */
export function beginRequest(): () => void {
  const request = { isBlocked: false };
  requests.add(request);
  events += 1;
  return () => {
    requests.delete(request);
    events += 1;
  };
}

/**
 * Like `beginRequest`, for a request that never waits for a lock or for time. Unless the transfer is
 * suspended, the worker stays busy however long the transfer takes.
 */
export function beginTransfer(isSuspended: () => boolean): () => void {
  const transfer = { isSuspended };
  transfers.add(transfer);
  return () => {
    transfers.delete(transfer);
    events += 1;
  };
}

/**
 * Waits until every open request is blocked. A loop that retries until a deadline never becomes
 * idle while time stands still, so the wait also ends after `mostPolls`.
 * @returns whether work is still under way
 */
export async function untilIdle(): Promise<boolean> {
  for (let poll = 0, quietMs = 0; poll < mostPolls; poll++) {
    const before = events;
    do await sleep(pollMs);
    while ([...transfers].some(({ isSuspended }) => !isSuspended()));
    quietMs = events === before ? quietMs + pollMs : 0;
    if (quietMs > 0 && requests.size === 0) return false;
    if (quietMs >= blockedAfterMs) for (const request of requests) request.isBlocked = true;
    if (quietMs >= stillBlockedAfterMs && [...requests].every(({ isBlocked }) => isBlocked)) break;
  }
  return true;
}
