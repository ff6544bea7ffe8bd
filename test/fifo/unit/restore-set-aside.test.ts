import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import type { Message } from '../../../src/shared/core/message.ts';
import { context, fifoProcesses, numbered } from '../../support/setups/memory-fifo-processes.ts';
import { gate } from '../../support/time/manual-system.ts';

/**
 * A message that was numbered at second `stamp`, which is also its key. Its predecessor was
 * numbered at second `previous`.
 */
const stamped = (seq: number, stamp: number, previous: number) =>
  numbered(seq, {
    'ptk-key': `${stamp}`,
    'ptk-source': `o=aaaaaaaaaaaa n=${seq} t=${stamp * 1e6} p=${previous * 1e6}`,
  });

/**
 * Sets up a worker that revisits a stream only on that stream's timer, and never periodically. The
 * handler of the message with the key `slowStamp` blocks until the test calls `finish`.
 */
function workerWithTimers(slowStamp?: number, sweepAfterMs = 60_000) {
  const { system, process } = fifoProcesses('park');
  const [slow, runs, timersMs] = [gate(), [] as number[], [] as number[]];
  const worker = process({
    options: { sweepAfterMs },
    async wake(stream, { forMs }) {
      timersMs.push(forMs);
      system.clock.after(forMs, () => void worker.sweep(stream));
    },
  })(async ({ attributes }) => {
    runs.push(Number(attributes['ptk-key']));
    if (runs.at(-1) === slowStamp) await slow.opened;
  });
  return {
    runs,
    timersMs,
    finish: slow.open,
    async deliver(...messages: Message[]) {
      for (const message of messages) {
        void worker(message, context());
        await setImmediate();
      }
    },
    async wait(seconds: number) {
      for (let step = 0; step < seconds * 10; step++) {
        await system.time.advance(100);
        await setImmediate();
      }
    },
  };
}

describe('a message that is set aside after a restore', () => {
  test.each([60_000, 1_000])(
    'runs soon after the slow handler that held its stream, with sweepAfterMs %i',
    async (sweepAfterMs) => {
      const { deliver, wait, finish, runs } = workerWithTimers(20, sweepAfterMs);
      await deliver(
        stamped(1, 10, 0),
        stamped(2, 20, 10),
        stamped(2, 120, 10),
        stamped(3, 130, 120),
      );
      await wait(5);
      expect(runs).toEqual([10, 20]);
      finish();
      await wait(5);
      expect(runs).toEqual([10, 20, 120, 130]);
    },
  );

  test('runs soon after its late predecessor, if a rolled-back message is parked at its position', async () => {
    const { deliver, wait, runs } = workerWithTimers();
    await deliver(stamped(1, 10, 0), stamped(2, 20, 10), stamped(4, 40, 30));
    await deliver(stamped(2, 120, 10), stamped(4, 140, 130));
    await wait(5);
    expect(runs).toEqual([10, 20, 120]);
    await deliver(stamped(3, 130, 120));
    await wait(5);
    expect(runs).toEqual([10, 20, 120, 130, 140]);
  });

  test('is checked with a back-off, and after a minute only by periodic sweeps', async () => {
    const { deliver, wait, timersMs } = workerWithTimers();
    await deliver(stamped(1, 10, 0), stamped(2, 20, 10), stamped(3, 30, 20), stamped(3, 130, 120));
    await wait(200);
    expect(timersMs).toEqual([1, 1, 2, 4, 8, 16, 32].map((seconds) => seconds * 1_000));
  });
});
