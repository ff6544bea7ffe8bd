import { describe, expect, test } from 'vitest';
import { errorCodeOf } from '../../../src/shared/core/errors.ts';
import { pause } from '../../../src/shared/core/time.ts';
import type { Delays } from '../../../src/shared/delay/client.ts';
import { lateStore } from '../../support/fakes/late-store.ts';
import { setUpDelay } from '../../support/setups/memory-delay-layer.ts';

const draft = {
  data: Buffer.from('x'),
  key: 'k',
  attributes: { 'ptk-stream': 's', 'ptk-epoch': '100', 'ptk-seq': '5' },
};
const dueInMs = 20_000;

/**
 * Schedules a message, runs `call` around its due time, and dispatches its tasks until none is
 * left. One database write takes 11 s: the writer times out after 10 s, and the write is applied
 * later, possibly while the message is being published.
 */
async function raced<T>(late: number, callAtMs: number, call: (delays: Delays) => Promise<T>) {
  const kept = setUpDelay();
  const { clock, time } = kept.system;
  const shared = {
    system: kept.system,
    ledger: lateStore(kept.ledger, ({ nth }) => (nth === late ? pause(clock, 11_000) : undefined)),
  };
  const world = setUpDelay(shared, shared, shared);
  const startMs = clock.nowMs();
  /** Retries while the store is unavailable, as callers and queues do. */
  const untilAnswered = async <A>(work: () => Promise<A>): Promise<A> => {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (errorCodeOf(error) !== 'STORE_UNAVAILABLE') throw error;
        await pause(clock, 1_000);
      }
    }
  };
  const calling = async () => {
    await untilAnswered(() =>
      world.delays.schedule(draft, { id: 'order 7', at: startMs + dueInMs }),
    );
    await pause(clock, Math.max(startMs + callAtMs - clock.nowMs(), 0));
    return untilAnswered(() => call(world.delays));
  };
  let answer: T | undefined;
  const called = calling().then((given) => {
    answer = given;
  });
  const dispatching = new Set<string>();
  const dispatch = async (task: NonNullable<ReturnType<typeof world.task>>): Promise<void> => {
    dispatching.add(task.id);
    const { kind } = await untilAnswered(() => world.release(task));
    if (kind !== 'busy') return;
    await pause(clock, 3_000);
    return dispatch(task);
  };
  const isTombstone = ([, { attributes }]: (typeof world.topics)[number]) =>
    attributes['ptk-tombstone'] !== undefined;
  const publishedAfterMs: number[] = [];
  const dispatches: Promise<void>[] = [];
  for (let turn = 0; turn < 300; turn++) {
    await time.advance(1_000);
    const published = world.topics.filter((one) => !isTombstone(one)).length;
    if (published > publishedAfterMs.length) publishedAfterMs.push(clock.nowMs() - startMs);
    for (const task of world.tasks.values())
      if (task.scheduledForMs <= clock.nowMs() && !dispatching.has(task.id))
        dispatches.push(dispatch(task));
  }
  await Promise.all([called, ...dispatches]);
  return { answer, publishedAfterMs, isGivenBack: world.topics.some(isTombstone) };
}

const anyWrite = [1, 2, 3, 4, 5];
const around = [12_000, 20_600, 32_000];
/** 150 s after the start. */
const laterOn = '2026-01-01T00:02:30Z';

describe('when any one ledger write is applied late', () => {
  test.each(around)(
    'a cancel after %i ms correctly reports whether the message is published',
    async (callAtMs) => {
      for (const late of anyWrite) {
        const { answer, publishedAfterMs, isGivenBack } = await raced(late, callAtMs, (delays) =>
          delays.cancel('order 7'),
        );
        const isCancelled = answer?.outcome === 'cancelled';
        expect([late, publishedAfterMs.length, isGivenBack]).toEqual([
          late,
          isCancelled ? 0 : 1,
          isCancelled,
        ]);
      }
    },
  );

  test.each(around)(
    'a reschedule after %i ms reports the true outcome, and the message is published once',
    async (callAtMs) => {
      for (const late of anyWrite) {
        const { answer, publishedAfterMs, isGivenBack } = await raced(late, callAtMs, (delays) =>
          delays.reschedule('order 7', laterOn),
        );
        const isAtNewTime = (publishedAfterMs[0] ?? 0) >= 150_000;
        expect([late, publishedAfterMs.length, isGivenBack, isAtNewTime]).toEqual([
          late,
          1,
          false,
          answer?.outcome === 'rescheduled',
        ]);
      }
    },
  );
});
