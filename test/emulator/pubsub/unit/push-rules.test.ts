import { describe, expect, test } from 'vitest';
import {
  afterAck,
  afterNack,
  afterPush,
  type Backoff,
  noBackoff,
  pauseMs,
  resumesAtMs,
} from '../../../../src/emulator/pubsub/push-backoff.ts';
import {
  firstWindow,
  windowAfterAck,
  windowAfterNack,
} from '../../../../src/emulator/pubsub/push-window.ts';

/** Pushes 300 messages that arrive `everyMs` apart, and returns the pause after each. */
function pausesOf(isNack: (index: number) => boolean, everyMs = 200, from = noBackoff): number[] {
  let backoff: Backoff = from;
  return Array.from({ length: 300 }, (_, index) => {
    const nowMs = Math.max(index * everyMs, resumesAtMs(backoff));
    const pushed = afterPush(backoff, nowMs);
    backoff = isNack(index) ? afterNack(pushed, nowMs) : afterAck(pushed);
    return pauseMs(backoff);
  });
}

describe('push back-off', () => {
  test('with one nack in five messages, a message is pushed about every 500 ms', () => {
    const pauses = pausesOf((index) => index % 5 === 0).slice(-100);
    expect(pauses.reduce((sum, ms) => sum + ms) / 100).toBeCloseTo(500, -2);
    expect(pauses.filter((ms) => ms < 350 || ms > 650)).toEqual([]);
  });

  test('with five nacks in five messages, a message is pushed every 30 to 60 s', () => {
    const pauses = pausesOf(() => true).slice(50);
    expect(pauses.filter((ms) => ms < 30_000 || ms > 60_000)).toEqual([]);
  });

  test('a pause is from 100 ms to 60 s, and grows with the share of nacks', () => {
    const pauses = Array.from({ length: 101 }, (_, percent) =>
      pauseMs({ nackShare: percent / 100, sinceMs: 0 }),
    ).filter((ms) => ms > 0);
    expect([pauses[0], pauses.at(-1)]).toEqual([100, 60_000]);
    expect(pauses).toEqual(pauses.toSorted((a, b) => a - b));
  });

  test('one nack in a hundred causes no pause', () => {
    expect(Math.max(...pausesOf((index) => index % 100 === 0))).toBe(0);
  });

  test('one message that fails every 10 s on a quiet subscription causes no pause', () => {
    expect(Math.max(...pausesOf(() => true, 10_000))).toBe(0);
  });

  test('after only nacks, 45 acks in a row reduce the push back-off to zero', () => {
    expect(pausesOf(() => false, 0, { nackShare: 1, sinceMs: 0 }).indexOf(0)).toBe(44);
  });
});

describe('the push window', () => {
  const afterRound = (window: number) =>
    Array.from({ length: window }).reduce<number>((size) => windowAfterAck(size, 1_000), window);

  test('starts with a single digit, and doubles with each round of acks', () => {
    expect([firstWindow, afterRound(firstWindow), afterRound(1_000)]).toEqual([3, 6, 2_000]);
  });

  test('grows by one a round from 3,000', () => {
    expect(afterRound(3_000)).toBeCloseTo(3_001);
  });

  test('returns to 3,000 after a nack or slow ack; below that, a slow ack still grows it', () => {
    expect([windowAfterNack(4_000), windowAfterAck(4_000, 1_001)]).toEqual([3_000, 3_000]);
    expect(windowAfterAck(10, 5_000)).toBe(11);
  });

  test('is halved by a nack, and never closes', () => {
    expect([3_000, 7, 1].map(windowAfterNack)).toEqual([1_500, 3, 1]);
  });
});
