import { SocketTimeoutError } from 'redis';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { openRedis } from '../../../../src/shared/backends/redis/open.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/**
 * A Redis client that never connects. The test can let time pass with timers firing, or without, as
 * in a process that gets no CPU.
 */
async function opened() {
  let nowMs = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  const warn = vi.fn();
  const { client } = await openRedis(
    { url: 'redis://127.0.0.1', caFile: '', isCluster: false },
    { ...silentLog, warn },
  );
  client.emit('ready');
  const standStill = (seconds: number) => {
    nowMs += seconds * 1_000;
  };
  const run = (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      standStill(1);
      vi.advanceTimersByTime(1_000);
    }
  };
  return {
    client,
    warn,
    standStill,
    run,
    timeOut: () => client.emit('error', new SocketTimeoutError(8_000)),
  };
}

test.each([0, 1])(
  'a timeout after a CPU pause logs no warning, %i timer ticks after resuming',
  async (beats) => {
    const { warn, standStill, run, timeOut } = await opened();
    standStill(9);
    run(beats);
    timeOut();
    expect(warn).not.toHaveBeenCalled();
  },
);

test('a timeout without a recent CPU pause logs a warning, as does any other error', async () => {
  const { client, warn, standStill, run, timeOut } = await opened();
  standStill(60);
  client.emit('error', new Error('read ECONNRESET'));
  run(11);
  timeOut();
  expect(warn).toHaveBeenCalledTimes(2);
});

test('the timer ends with the client', async () => {
  const { client } = await opened();
  client.emit('end');
  expect(vi.getTimerCount()).toBe(0);
});
