import { setTimeout as sleep } from 'node:timers/promises';
import { timerHeap } from '../../../src/emulator/core/timer-heap.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';

// The manual time of a worker. The driver moves it only while the workers are idle, so the toolkit
// runs with its default leases and timeouts, however fast or slow the machine is.

/** Shorter timers only gather calls or spread retries, and run in real time. */
const shortestManualMs = 50;
/** If no request starts or ends for this long, the open requests wait for a lock or for time. */
const blockedAfterMs = 200;
/** A request may only seem blocked, so its server gets this much real time before each tick. */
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
