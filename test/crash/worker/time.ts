import { setTimeout as sleep } from 'node:timers/promises';
import { timerHeap } from '../../../src/emulator/core/timer-heap.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';

// The manual time of a worker. The driver moves it only while the workers are idle, so the toolkit
// runs with its default leases and timeouts, and a busy machine makes none of them expire.

/** Shorter timers only gather calls or spread retries, and run in real time. */
const shortestManualMs = 50;
/** If no request starts or ends for this long, the open requests wait for a lock or for time. */
const blockedAfterMs = 300;
/** A request may only seem blocked, so its server gets this much real time before each tick. */
const stillBlockedAfterMs = 100;
const pollMs = 10;

const timers = timerHeap<() => void>();
const requests = new Set<{ isBlocked: boolean }>();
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

/** @returns the number of blocked requests, once no other request is open */
export async function untilIdle(): Promise<number> {
  for (let quietMs = 0; quietMs < blockedAfterMs; ) {
    const before = events;
    await sleep(pollMs);
    quietMs = events === before ? quietMs + pollMs : 0;
    if (quietMs > 0 && requests.size === 0) break;
    if (quietMs >= stillBlockedAfterMs && [...requests].every(({ isBlocked }) => isBlocked)) break;
  }
  for (const request of requests) request.isBlocked = true;
  return requests.size;
}
