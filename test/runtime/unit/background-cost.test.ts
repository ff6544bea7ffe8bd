import { describe, expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { retry } from '../../../src/entry/index.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import { readRegistry } from '../../../src/shared/registry/registry.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;

type Service = ReturnType<typeof virtualService>;
type Worker = ReturnType<Service['start']>;

async function subscribe({ settled }: Service, { ptk }: Worker, count: number) {
  const subscriptions = [];
  for (let index = 0; index < count; index++)
    subscriptions.push(await settled(ptk.subscribe(`orders-${index}`, () => {})));
  return subscriptions;
}

/** What the workers send to Firestore during `work`. */
async function costOf(workers: readonly Worker[], work: () => Promise<unknown>) {
  const calls: string[] = [];
  for (const worker of workers)
    Object.assign(worker, { reads: 0, afterCall: (what: string) => void calls.push(what) });
  await work();
  return { calls, reads: workers.reduce((sum, { reads }) => sum + reads, 0) };
}

describe('idle processes', () => {
  const idleHour = async (instances: number, subscriptions: number) => {
    const service = virtualService();
    const workers = Array.from({ length: instances }, () => service.start());
    for (const worker of workers) await subscribe(service, worker, subscriptions);
    await service.advance(20 * minuteMs);
    const { calls, reads } = await costOf(workers, () => service.advance(hourMs));
    const queries = calls.filter((what) => !what.startsWith('the write')).length;
    return { reads, queries, listeners: workers[0]?.listeners ?? 0 };
  };

  test.each([
    [1, 145],
    [3, 20],
  ])(
    '%i with %i subscriptions cost at most twice as much as with one subscription',
    async (instances, count) => {
      const [one, many] = [await idleHour(instances, 1), await idleHour(instances, count)];
      for (const name of ['reads', 'queries', 'listeners'] as const)
        expect(many[name] / one[name], name).toBeLessThanOrEqual(2);
    },
  );

  test('subscriptions that started minutes apart are renewed together', async () => {
    const { start, settled, advance } = virtualService();
    const worker = start();
    for (const name of ['one', 'two', 'three']) {
      await settled(worker.ptk.subscribe(name, () => {}));
      await advance(1.5 * minuteMs);
    }
    await advance(20 * minuteMs);
    const store = firestoreStore(worker.firestore, worker.clock);
    const { subscriptions } = await settled(readRegistry(store));
    expect(new Set(subscriptions.map(({ lastSeenAtMs }) => lastSeenAtMs)).size).toBe(1);
  });

  test.each(['dies', 'closes a subscription'])(
    'all subscriptions stay up when the instance that renews them %s',
    async (event) => {
      const service = virtualService();
      const [first, second] = [service.start(), service.start()];
      const subscriptions = await subscribe(service, first, 4);
      await subscribe(service, second, 4);
      const store = firestoreStore(second.firestore, { ...second.clock, nowMs: () => 0 });
      await service.advance(20 * minuteMs);
      first.isDead = event === 'dies';
      for (const subscription of subscriptions) {
        if (!first.isDead) await service.settled(subscription.close());
        for (let minute = 0; minute < 20; minute++) {
          await service.advance(minuteMs);
          const registry = await service.settled(readRegistry(store));
          expect(registry.subscriptions.map(({ status }) => status)).toEqual(Array(4).fill('up'));
        }
      }
    },
  );
});

describe('a fleet', () => {
  /** Starts `size` workers. Their handler asks for one retry of each message, and then succeeds. */
  async function fleet(size: number) {
    const service = virtualService();
    const workers = Array.from({ length: size }, () => service.start());
    const seen = new Set<string>();
    const finishedBy: Worker[] = [];
    for (const worker of workers)
      await service.settled(
        worker.ptk.subscribe('orders', (message) => {
          if (seen.has(message.key)) return void finishedBy.push(worker);
          seen.add(message.key);
          return retry({ delayMs: 5_000 });
        }),
      );
    const run = async (work: Promise<unknown>, ms = minuteMs) => {
      await service.settled(work);
      await service.advance(ms);
    };
    const send = (ms: number) =>
      run(
        service.deliver('orders', [{ data: Buffer.from('a'), attributes: {}, orderingKey: '' }]),
        ms,
      );
    return { workers, finishedBy, run, send };
  }
  type Fleet = Awaited<ReturnType<typeof fleet>>;
  let keys = 0;
  const later = { text: 'a', delayMs: 24 * hourMs };

  test('a delayed message in a transaction causes no request to the ledger in other workers', async () => {
    const cause = ({ run }: Fleet, ptk: Toolkit) =>
      run(
        ptk.transaction((transaction) =>
          ptk.publish('other', { ...later, key: `k${keys++}` }, { transaction }),
        ),
      );
    const one = await fleet(20);
    const [first, ...others] = one.workers as [Worker, ...Worker[]];
    // A warm-up, during which the workers settle which of them does this background work.
    for (const { ptk } of [first, ...others.slice(0, 3)]) await cause(one, ptk);
    let own: string[] = [];
    const { calls } = await costOf(others, async () => {
      own = (await costOf([first], () => cause(one, first.ptk))).calls;
    });
    const toLedger = (what: string) => what.includes('ptk-delays');
    expect(calls.filter(toLedger)).toEqual([]);
    // The commit, the read before the task is created, and two checks of a writer on standby.
    expect(own.filter(toLedger)).toHaveLength(6);
  });

  test('a silent listener delays a retry by only seconds after a recent retry', async () => {
    const { send, finishedBy, workers } = await fleet(1);
    await send(8_000);
    for (const worker of workers) worker.isDeaf = true;
    await send(15_000);
    expect(finishedBy).toHaveLength(2);
  });
});
