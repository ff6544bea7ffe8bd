import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';

/** Blocks the thread without using CPU, to simulate a busy machine. */
const stall = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

test('an advance waits for tracked work although the process stalls for longer than the 250 ms of its patience', async () => {
  const time = manualTime(0);
  const work = async () => {
    for (let turn = 0; turn < 20; turn++) {
      await nextTurn();
      if (turn === 10) stall(300);
    }
    return time.nowMs();
  };
  const endedAtMs = Promise.withResolvers<number>();
  time.at(5, () => endedAtMs.resolve(time.track(work())));
  await time.advance(10);
  expect(await endedAtMs.promise).toBe(5);
});

test('an advance goes on when tracked work itself waits for time', async () => {
  const time = manualTime(0);
  const work = time.track(new Promise((resolve) => time.at(5, () => resolve(time.nowMs()))));
  await time.advance(10);
  expect(await work).toBe(5);
});
