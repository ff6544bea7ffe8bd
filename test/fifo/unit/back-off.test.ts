import { describe, expect, test, vi } from 'vitest';
import type { GapEntry } from '../../../src/shared/fifo/options.ts';
import { recordingPublisher } from '../../support/fakes/recording-publisher.ts';
import {
  context,
  fifoProcesses,
  numbered,
  recording,
} from '../../support/setups/memory-fifo-processes.ts';

const minute = 60_000;
const failures = (count: number) => Array.from({ length: count }, () => new Error('down'));

const retry = { attempts: 10, minMs: 1_000, maxMs: minute };

describe('the attempts of a message in a stream', () => {
  const setUp = (failing: number) => {
    const world = fifoProcesses('park');
    const handle = recording(...failures(failing));
    return { ...world, handle, worker: world.process({ retry })(handle) };
  };

  test('use exponential back-off, however often the message is redelivered', async () => {
    const { system, handle, worker, cursor } = setUp(10);
    const seconds: number[] = [];
    for (let second = 0; !(await cursor())?.blocked; second++) {
      const before = handle.runs.length;
      await worker(numbered(1), context());
      await worker(numbered(1), context());
      seconds.push(...handle.runs.slice(before).map(() => second));
      await system.time.advance(1_000);
    }
    const waits = seconds.slice(1).map((second, index) => second - (seconds[index] ?? 0));
    expect(waits).toEqual(
      [1, 2, 4, 8, 16, 32, 48, 48, 48].map((least) =>
        expect.toSatisfy((wait) => wait >= least && wait <= Math.ceil(least * 1.25)),
      ),
    );
  });

  test('are not triggered early by later parked messages or by sweeps', async () => {
    const { system, handle, worker, parked } = setUp(1);
    await worker(numbered(1), context());
    expect(await worker(numbered(1), context())).toMatchObject({
      kind: 'ack',
      reason: 'parked',
    });
    for (const sequence of [2, 3]) await worker(numbered(sequence), context());
    await worker.sweep('s');
    expect([handle.runs, parked()]).toEqual([[1], [1, 2, 3]]);
    await system.time.advance(1_250);
    await worker.sweep('s');
    expect([handle.runs, parked()]).toEqual([[1, 1, 2, 3], []]);
  });

  test('continue at once after resume', async () => {
    const { handle, worker, commands } = setUp(1);
    await worker(numbered(1), context());
    await commands({ sweep: worker.sweep }).resume('s');
    expect(handle.runs).toEqual([1, 1]);
  });
});

describe('a stream that waits for a sequence number', () => {
  async function waitingFor(entry: GapEntry) {
    const world = fifoProcesses('park');
    const gaps = { ledger: { find: vi.fn(async () => entry) }, publisher: recordingPublisher() };
    const worker = world.process({ gaps })(recording());
    await worker(numbered(101), context());
    const sweepFor = async (minutes: number) => {
      for (let n = 0; n < minutes; n++) {
        await world.system.time.advance(minute);
        await worker.sweep();
      }
    };
    return { ...world, gaps, sweepFor };
  }

  test('looks up the missing message once per sweep, with a back-off', async () => {
    const { gaps, sweepFor } = await waitingFor({ state: 'published', topic: 't', message: null });
    await sweepFor(5);
    expect(gaps.ledger.find).toHaveBeenCalledTimes(1);
    await sweepFor(70);
    // The look-ups happen at minutes 5, 10, 20 and 40, one minute after each of those, and at least
    // every 15 minutes.
    expect(gaps.ledger.find).toHaveBeenCalledTimes(11);
  });
});

test('a sweep ignores messages parked by another subscription of the same consumer', async () => {
  const { system, process } = fifoProcesses('park');
  const [orders, refunds] = [recording(), recording(new Error('down'))];
  const layerOf = (name: string) =>
    process({
      owns: async (_, { subscription }) => subscription === name,
    });
  const [ofOrders, ofRefunds] = [layerOf('orders')(orders), layerOf('refunds')(refunds)];
  const refund = { ...numbered(1), subscription: 'refunds', deliveryAttempt: 1 };
  await ofRefunds(refund, context());
  await ofRefunds(refund, context());
  await system.time.advance(minute);
  await ofOrders.sweep();
  await ofOrders.sweep('s');
  await ofRefunds.sweep();
  expect([orders.runs, refunds.runs]).toEqual([[], [1, 1]]);
});
