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

describe('the attempts of a message in a stream', () => {
  const setUp = (failing: number) => {
    const world = fifoProcesses('park');
    const handle = recording(...failures(failing));
    return { ...world, handle, worker: world.process()(handle) };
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
    expect(seconds).toEqual([0, 1, 3, 7, 15, 31, 63, 127, 255, 511]);
  });

  test('are not triggered early by later parked messages or by sweeps', async () => {
    const { system, handle, worker, parked } = setUp(1);
    await worker(numbered(1), context());
    // `deliveryAttempt` shows that the subscription has a dead-letter policy. The redelivery is
    // then stored and acked at once, so that the back-off uses up no delivery attempts.
    expect(await worker({ ...numbered(1), deliveryAttempt: 2 }, context())).toMatchObject({
      kind: 'ack',
      reason: 'parked',
    });
    for (const sequence of [2, 3]) await worker(numbered(sequence), context());
    await worker.sweep('s');
    expect([handle.runs, parked()]).toEqual([[1], [1, 2, 3]]);
    await system.time.advance(1_000);
    await worker.sweep();
    expect([handle.runs, parked()]).toEqual([[1, 1, 2, 3], []]);
  });

  test('continue from a parked copy when the subscription’s retention is about to end', async () => {
    const { system, process, handle, worker, parked } = setUp(1);
    await worker(numbered(1), context());
    const late = process({ isExpiring: () => true })(handle);
    expect(await late(numbered(1), context())).toMatchObject({ kind: 'ack', reason: 'parked' });
    await late(numbered(2), context());
    await system.time.advance(1_000);
    await late.sweep('s');
    expect([handle.runs, parked()]).toEqual([[1, 1, 2], []]);
  });

  test('continue from a parked copy once the back-off is long, and at once after resume', async () => {
    const { system, handle, worker, commands } = setUp(5);
    for (let attempt = 0; attempt < 5; attempt++) {
      await system.time.advance(8_000);
      await worker(numbered(1), context());
    }
    expect(await worker(numbered(1), context())).toMatchObject({ kind: 'ack', reason: 'parked' });
    expect(handle.runs).toHaveLength(5);
    await commands({ sweep: worker.sweep }).resume('s');
    expect(handle.runs).toHaveLength(6);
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
