import { expect, test } from 'vitest';
import { standbyRules } from '../../../src/shared/outbox/decide.ts';
import { createStandby } from '../../../src/shared/outbox/standby.ts';
import { manualSystem } from '../../support/manual-system.ts';

function setUp() {
  const { time } = manualSystem();
  const standby = createStandby(time);
  const listeners = new Set<(dueAtMs: number | undefined) => void>();
  const watch = standby.watching(
    (_fromMs, onNext) => {
      listeners.add(onNext);
      return () => void listeners.delete(onNext);
    },
    () => time.nowMs(),
  );
  /** The relay rests, is woken by a new entry, and makes a pass. */
  const woken = async (pass: Partial<Parameters<typeof standby.passed>[0]> = {}, afterMs = 10) => {
    const stop = watch(0, Boolean, Boolean);
    await time.advance(afterMs);
    for (const report of listeners) report(time.nowMs());
    stop();
    standby.passed({ published: 0, failed: 0, held: 0, ...pass });
  };
  const wokenOften = async (...how: Parameters<typeof woken>) => {
    for (let count = 0; count < 10; count++) await woken(...how);
  };
  return { time, standby, listeners, watch, woken, wokenOften };
}

test('a relay that is woken in vain stops listening, polls, and listens again after a minute', async () => {
  const { time, standby, listeners, watch, woken } = setUp();
  await woken();
  await woken();
  expect([standby.isLikely(), standby.isOn()]).toEqual([true, false]);
  await woken();
  const reports: unknown[] = [];
  watch(0, (dueAtMs) => reports.push(dueAtMs), Boolean)();
  expect(reports).toEqual([time.nowMs() + standbyRules.pollMs]);
  await time.advance(standbyRules.durationMs);
  watch(0, Boolean, Boolean);
  expect(listeners.size).toBe(1);
});

test.each([
  ['publishes what wakes it', { published: 1 }, 10],
  ['is rarely woken', {}, 3_000],
  ['fails to publish', { failed: 1 }, 10],
])('a relay that %s keeps listening', async (_, pass, afterMs) => {
  const { standby, wokenOften } = setUp();
  await wokenOften(pass, afterMs);
  expect(standby.isOn()).toBe(false);
});

test('a relay that keeps losing streams to other relays stands by, although it also publishes', async () => {
  const { standby } = setUp();
  for (let count = 0; count < 3; count++) standby.passed({ published: 1, failed: 0, held: 1 });
  expect(standby.isOn()).toBe(true);
});

test('a relay that is needed wakes at once, and does not stand by for ten minutes', async () => {
  const { time, standby, watch, wokenOften } = setUp();
  await wokenOften();
  const reports: unknown[] = [];
  watch(0, (dueAtMs) => reports.push(dueAtMs), Boolean);
  standby.needed();
  expect(reports.at(-1)).toBe(time.nowMs());
  await wokenOften();
  expect(standby.isOn()).toBe(false);
  await time.advance(standbyRules.neededMs);
  await wokenOften();
  expect(standby.isOn()).toBe(true);
});
