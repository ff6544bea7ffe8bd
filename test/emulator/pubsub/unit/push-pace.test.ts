import { expect, test } from 'vitest';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { lenientPace, type PushPace } from '../../../../src/emulator/pubsub/push-pace.ts';

const isPaused = (pace: PushPace) => pace.room(0) === 0;

/**
 * A push pacer after `nacks` consecutive nacks, each sent as soon as the previous pause ended.
 * Records the times of its wake-ups.
 */
async function paced(nacks: number) {
  const time = manualTime(0);
  const wokenAtMs: number[] = [];
  const pace = lenientPace(
    time,
    () => wokenAtMs.push(time.nowMs()),
    () => false,
  );
  for (let nack = 0; nack < nacks; nack++) {
    while (isPaused(pace)) await time.advance(100);
    pace.nacked(false);
  }
  return { time, pace, wokenAtMs };
}

test('nine consecutive nacks cause no pause, and the tenth pauses pushes for 100 ms', async () => {
  expect(isPaused((await paced(9)).pace)).toBe(false);
  const { time, pace, wokenAtMs } = await paced(10);
  expect(isPaused(pace)).toBe(true);
  await time.advance(99);
  expect(isPaused(pace)).toBe(true);
  await time.advance(1);
  expect(isPaused(pace)).toBe(false);
  expect(wokenAtMs).toEqual([100]);
});

test('each nack after a pause doubles it, up to a minute', async () => {
  const { wokenAtMs, time } = await paced(22);
  await time.advance(60_000);
  const pauses = wokenAtMs.map((atMs, index) => atMs - (wokenAtMs[index - 1] ?? 0));
  expect(pauses).toEqual([
    100, 200, 400, 800, 1_600, 3_200, 6_400, 12_800, 25_600, 51_200, 60_000, 60_000, 60_000,
  ]);
});

test('nacks during a pause do not extend the pause, and an ack resets the count', async () => {
  const { time, pace, wokenAtMs } = await paced(10);
  for (let nack = 0; nack < 50; nack++) pace.nacked(false);
  await time.advance(100);
  expect(wokenAtMs).toEqual([100]);
  pace.acked(0);
  for (let nack = 0; nack < 9; nack++) pace.nacked(false);
  expect(isPaused(pace)).toBe(false);
});
