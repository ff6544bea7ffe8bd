import { expect, test, vi } from 'vitest';
import { createOwnWrites } from '../../../src/runtime/context/own-writes.ts';
import { createCommitPublisher } from '../../../src/runtime/publish/commit-publisher.ts';
import { beforeKill } from '../../../src/runtime/shutdown.ts';
import { createPushSlots } from '../../../src/shared/backends/transports/push-slots.ts';
import {
  checkTimeOf,
  nextPassOf,
  wakeBodyOf,
  wakeTimeOf,
  wakeUpOf,
} from '../../../src/shared/delay/decide-wake-ups.ts';
import { createRate } from '../../../src/shared/execution/rate.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { verdictOf } from '../../serverless/verdict.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

test.each([
  [12_001, 13_000],
  [12_000, 12_000],
  [0, 11_000],
  [10 ** 13, 18 * 86_400_000 + 11_000],
])('at 10,200 the wake-up for %i is at %i', (dueAtMs, atMs) => {
  expect(wakeTimeOf(dueAtMs, 10_200)).toBe(atMs);
});

test('the next pass is at the earliest due time, or at the next check for stuck work', () => {
  const pass = { startedAtMs: 1_000, nowMs: 2_000, isCutShort: false };
  expect(nextPassOf({ ...pass, dueAtMs: [undefined] })).toBeUndefined();
  expect(nextPassOf({ ...pass, dueAtMs: [9_000, 1_500] })).toBe(1_500);
  expect(nextPassOf({ ...pass, dueAtMs: [500, 90_000] })).toBe(checkTimeOf(2_000));
  expect(nextPassOf({ ...pass, dueAtMs: [500], isCutShort: true })).toBe(500);
});

test('only the body of a wake-up names a subscription', () => {
  expect(
    [wakeBodyOf({ subscription: 'a', atMs: 1 }), '{"ptkWake":', '{"v":1}', '{"ptkWake":1}'].map(
      (body) => wakeUpOf(body)?.subscription,
    ),
  ).toEqual(['a', undefined, undefined, undefined]);
});

test('close aborts hung handlers, skips queued work and finishes within 9 s', async () => {
  const system = manualSystem();
  const slots = createPushSlots(1, system.clock);
  const events: string[] = [];
  void slots.inRequest(({ inPlace, signal }) => {
    signal.addEventListener('abort', () => events.push('aborted'));
    return inPlace(() => new Promise(() => {}));
  });
  void slots
    .inRequest(({ inPlace }) => inPlace(async () => events.push('began')))
    .then(() => events.push('skipped'));
  const hanging = slots
    .close(5_000)
    .then((left) => new Promise<void>(() => events.push(`${left} left`)));
  void beforeKill(system.clock, silentLog, hanging).then(() => events.push('closed'));
  await system.time.advance(8_999);
  expect(events).toEqual(['skipped', 'aborted', '1 left']);
  await system.time.advance(1);
  expect(events.at(-1)).toBe('closed');
});

test('the check of a serverless run counts each kind of fault', () => {
  const planned = ['lost', 'twice', 'second', 'early', 'retried', 'unsent'].map((key) => ({
    key,
    position: 1,
    sends: key === 'unsent',
    deliverAt: key === 'early' ? 10 : 0,
    ...(key === 'second' && { stream: 's' }),
  }));
  const effects = ['twice', 'twice', 'second', 'early', 'retried', 'unsent'].map((key) => ({
    key,
    position: 0,
    atMs: 5,
  }));
  const runs = [1, 2].map((attempt) => ({ run: 'retried', attempt, atMs: attempt }));
  expect(verdictOf(planned, effects, runs, new Set())).toEqual({
    lost: 2,
    duplicated: 1,
    outOfOrder: 1,
    early: 2,
  });
});

test('rate-limited requests wait without a concurrency slot, and are skipped after 30 s', async () => {
  const { time, clock } = manualSystem();
  const rate = createRate(clock, 1);
  const slots = createPushSlots(100, clock, { ...rate, running: () => 0 });
  const waits: number[] = [];
  const request = () =>
    slots.inRequest(({ inPlace }) =>
      inPlace(() => {
        const placedAtMs = clock.monotonicMs();
        return new Promise((resolve) =>
          rate.acquire(() => resolve(waits.push(clock.monotonicMs() - placedAtMs))),
        );
      }),
    );
  const requests = Promise.all(Array.from({ length: 80 }, request));
  await time.advance(90_000);
  await requests;
  expect(Math.max(...waits)).toBeLessThanOrEqual(2_000);
  expect(Math.round(waits.length / 10)).toBe(3);
});

test('the wait after a commit ends after 5 s, whatever progress the publishing makes', async () => {
  const system = manualSystem();
  let afterCommit = async () => {};
  const store = {
    current: () => ({
      afterCommit: (_: unknown, work: typeof afterCommit) => (afterCommit = work),
    }),
  };
  const context = { system, log: silentLog, ownWrites: createOwnWrites(system.clock), store };
  createCommitPublisher(context as never, {
    finish: () => new Promise(() => {}),
    mayLoseCpu: () => 'possible',
    check: async () => {},
    ownRelay: () => undefined,
    createTasks: async () => {},
  }).written({});
  const ended = vi.fn();
  void afterCommit().then(ended);
  await system.time.advance(5_000);
  expect(ended).toHaveBeenCalled();
});
