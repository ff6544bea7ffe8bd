import { describe, expect, test } from 'vitest';
import {
  checkFifoSubscription,
  type FifoSubscriptionRules,
} from '../../../src/shared/backends/transports/subscription.ts';
import { ack, type Context } from '../../../src/shared/core/delivery.ts';
import type { SweepPlaces } from '../../../src/shared/core/ports.ts';
import { fakePull } from '../../support/fakes/fake-subscription.ts';
import { gate } from '../../support/time/manual-system.ts';

describe('a pull', () => {
  test('sweeps periodically, one sweep at a time, until closed', async () => {
    const begunAtMs: number[] = [];
    const hold = gate();
    const handle = Object.assign(async () => ack('processed'), {
      sweep: async () => {
        begunAtMs.push(system.clock.nowMs() - startMs);
        if (begunAtMs.length === 2) await hold.opened;
        if (begunAtMs.length === 1) throw new Error('store down');
        return {};
      },
    });
    const { system, pull } = fakePull(handle, { options: { sweepEveryMs: 60_000 } });
    const startMs = system.clock.nowMs();
    // The interval is random, between 30 and 60 s, so that processes do not sweep at the same time.
    await system.time.advance(44_999);
    expect(begunAtMs).toEqual([]);
    await system.time.advance(300_000);
    expect(begunAtMs).toEqual([45_000, 90_000]);
    const closed = pull.close();
    let isClosed = false;
    void closed.then(() => {
      isClosed = true;
    });
    await system.time.advance(1_000);
    expect(isClosed).toBe(false);
    hold.open();
    await closed;
    await system.time.advance(300_000);
    expect(begunAtMs).toEqual([45_000, 90_000]);
  });

  test('counts a sweep’s handlers towards its concurrency limit', async () => {
    let running = 0;
    let most = 0;
    const run = async () => {
      most = Math.max(most, ++running);
      await new Promise<void>((resolve) => void system.clock.after(1_000, resolve));
      running -= 1;
      return ack('processed');
    };
    const sweep = async (_: undefined, { inPlace }: SweepPlaces) => ({
      run: await Promise.all([1, 2, 3].map(() => inPlace(run))),
    });
    const { fake, system, pull } = fakePull(Object.assign(run, { sweep }), {
      options: { concurrency: 2, sweepEveryMs: 60_000 },
    });
    await system.time.advance(44_500);
    for (const id of ['1', '2', '3', '4']) fake.deliver(id);
    await system.time.advance(4_000);
    expect([most, running, fake.done.length]).toEqual([2, 0, 4]);
    await pull.close();
  });

  test('alternates concurrency slots between deliveries and a sweep', async () => {
    const begun: string[] = [];
    const run = async (name: string) => {
      begun.push(name);
      await new Promise<void>((resolve) => void system.clock.after(1_000, resolve));
      return ack('processed');
    };
    const sweep = (_: undefined, { inPlace }: SweepPlaces) =>
      Promise.all(['a', 'b', 'c'].map((name) => inPlace(() => run(name))));
    const handle = Object.assign(({ messageId }: { messageId: string }) => run(messageId), {
      sweep,
    });
    const { fake, system, pull } = fakePull(handle, {
      options: { concurrency: 1, sweepEveryMs: 60_000 },
    });
    await system.time.advance(44_500);
    for (const id of ['1', '2', '3']) fake.deliver(id);
    await system.time.advance(10_000);
    expect(begun).toEqual(['1', 'a', '2', 'b', '3', 'c']);
    await pull.close();
  });

  test('waits on close for handlers that a sweep started', async () => {
    const hold = gate();
    const sweep = async (_: undefined, { inPlace }: SweepPlaces) => void inPlace(() => hold.opened);
    const { system, pull } = fakePull(
      Object.assign(async () => ack('processed'), { sweep }),
      { options: { sweepEveryMs: 60_000 } },
    );
    await system.time.advance(45_000);
    let isClosed = false;
    const closed = pull.close().then(() => {
      isClosed = true;
    });
    await system.time.advance(10_000);
    expect(isClosed).toBe(false);
    hold.open();
    await closed;
  });

  test('aborts a sweep after closeTimeoutMs, and abandons a sweep that does not stop', async () => {
    const seen: AbortSignal[] = [];
    const sweep = (_: undefined, { signal, inPlace }: SweepPlaces) =>
      inPlace(() => {
        seen.push(signal);
        return new Promise<object>(() => {});
      });
    const { system, pull, logged } = fakePull(
      Object.assign(async () => ack('processed'), { sweep }),
      {
        options: { sweepEveryMs: 60_000, closeTimeoutMs: 700 },
      },
    );
    await system.time.advance(45_000);
    const closed = pull.close();
    await system.time.advance(699);
    expect(seen.map(({ aborted }) => aborted)).toEqual([false]);
    await system.time.advance(1);
    expect(seen.map(({ aborted }) => aborted)).toEqual([true]);
    await system.time.advance(1_000);
    await closed;
    expect(logged).toEqual(['error: sweep abandoned: it did not stop {}']);
  });

  test('passes its concurrency to the handler’s context', async () => {
    const seen: Context[] = [];
    const { fake, pull } = fakePull(
      async (_, context) => {
        seen.push(context);
        return ack('processed');
      },
      { options: { concurrency: 7 } },
    );
    fake.deliver('1');
    await pull.close();
    expect(seen[0]).toMatchObject({ places: 7 });
  });
});

describe('a subscription under fifo', () => {
  const facts = {
    ackDeadlineSeconds: 10,
    retentionSeconds: 604_800,
    topicRetentionSeconds: undefined,
    retainAcked: false,
    maxDeliveryAttempts: undefined,
    retryPolicy: { minimumSeconds: 10, maximumSeconds: 600 },
    exactlyOnce: false,
    ordering: false,
    isPush: false,
  };
  const found = (changes: object, rules: Partial<FifoSubscriptionRules> = {}) =>
    checkFifoSubscription(
      { ...facts, ...changes },
      { early: 'park', leaseMs: 60_000, ...rules },
    ).map(({ level }) => level);

  test.each<[string, object, Partial<FifoSubscriptionRules>, string[]]>([
    ['without ordering or a dead-letter policy is accepted', {}, {}, []],
    ['push with ordering is accepted', { isPush: true, ordering: true }, {}, []],
    ['pull with ordering is accepted if early messages are parked', { ordering: true }, {}, []],
    [
      'pull with ordering is rejected if early messages are nacked',
      { ordering: true },
      { early: 'nack' },
      ['refuse'],
    ],
    ['whose delivery attempts outlast the lease is accepted', { maxDeliveryAttempts: 7 }, {}, []],
    [
      'whose delivery attempts end within the lease gets a warning',
      { maxDeliveryAttempts: 6 },
      {},
      ['warn'],
    ],
    ['without back-off gets a warning', { retryPolicy: undefined }, {}, ['warn']],
    [
      'without back-off and with limited attempts gets two warnings',
      { maxDeliveryAttempts: 100, retryPolicy: undefined },
      {},
      ['warn', 'warn'],
    ],
    [
      'whose early messages are nacked needs 100 delivery attempts',
      { maxDeliveryAttempts: 99 },
      { early: 'nack' },
      ['refuse'],
    ],
    [
      'with 100 delivery attempts may nack early messages',
      { maxDeliveryAttempts: 100 },
      { early: 'nack' },
      [],
    ],
  ])('%s', (_, changes, rules, levels) => {
    expect(found(changes, rules)).toEqual(levels);
  });
});
