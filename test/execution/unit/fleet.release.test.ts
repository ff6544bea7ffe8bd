import { describe, expect, test } from 'vitest';
import { retry } from '../../../src/entry/index.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

const delayMs = 5_000;
/**
 * The lateness that still counts as on time. It allows for the store calls between a message's due
 * time and the start of its handler.
 */
const onTimeMs = 600;
const kinds = ['retry', 'delay'] as const;
type Kind = (typeof kinds)[number];

/**
 * Starts workers that keep delays in the database, without Cloud Tasks. The newest worker is
 * responsible for the delayed messages, and the oldest gets every Pub/Sub delivery.
 */
async function fleet(size: number, { handleMs = 0, concurrency = 10 } = {}) {
  let draws = 0;
  const service = virtualService({ route: () => 0, random: () => (++draws * 0.618034) % 1 });
  const { settled, advance } = service;
  const publisher = service.start({ queues: [], relay: false });
  const dueAtMs = new Map<string, number>();
  const runs: { readonly by: number; readonly lateMs: number }[] = [];
  const faulty = new Set<number>();
  const add = async (by: number) => {
    const worker = service.start({ queues: [] });
    const handle = async ({ key }: { key: string }) => {
      const [atMs, nowMs] = [dueAtMs.get(key), worker.clock.nowMs()];
      if (atMs === undefined) {
        dueAtMs.set(key, nowMs + delayMs);
        return retry({ delayMs });
      }
      runs.push({ by, lateMs: nowMs - atMs });
      if (faulty.has(by)) throw new Error('this worker is faulty');
      return service.pause(handleMs);
    };
    const options = { concurrency, retry: { attempts: 5 } };
    const subscription = await settled(worker.ptk.subscribe('orders', handle, options));
    await advance(700);
    return Object.assign(worker, { subscription });
  };
  const workers: Awaited<ReturnType<typeof add>>[] = [];
  while (workers.length < size) workers.push(await add(workers.length));
  let keys = 0;
  const send = async (kind: Kind, count = 1, gapMs = 0) => {
    for (let sent = 0; sent < count; sent++) {
      const key = `k${++keys}`;
      if (kind === 'delay') dueAtMs.set(key, publisher.clock.nowMs() + delayMs);
      void publisher.ptk.publish('orders', {
        key,
        text: 'a',
        ...(kind === 'delay' && { delayMs }),
      });
      await advance(gapMs);
    }
  };
  const reads = () => [publisher, ...workers].reduce((sum, worker) => sum + worker.reads, 0);
  return {
    start: service.start,
    keys: service.keys,
    settled,
    advance,
    workers,
    owner: workers.at(-1) as (typeof workers)[number],
    add,
    runs,
    faulty,
    send,
    /**
     * Sends `count` messages, and returns the number of database reads until all of them have run.
     */
    async readsOf(kind: Kind, count: number, gapMs: number) {
      const [before, total] = [reads(), runs.length + count];
      await send(kind, count, gapMs);
      for (let seconds = 0; runs.length < total && seconds < 300; seconds++) await advance(1_000);
      expect(runs).toHaveLength(total);
      return reads() - before;
    },
    /** Sends one more message, and returns how long after its due time it ran. */
    async lateMsOf(kind: Kind) {
      await this.readsOf(kind, 1, 0);
      return runs.at(-1)?.lateMs;
    },
  };
}

const idleMs = 600_000;

describe.each(kinds)('a stored %s', (kind) => {
  test('costs 36 workers at most twice the reads of one worker, and runs on time', async () => {
    const costsOf = async (size: number) => {
      const { readsOf, advance, runs } = await fleet(size);
      const first = await readsOf(kind, 12, 300);
      await advance(idleMs);
      const steady = await readsOf(kind, 100, 1_000);
      expect(Math.max(...runs.map(({ lateMs }) => lateMs))).toBeLessThan(onTimeMs);
      return { first, steady };
    };
    const [one, many] = [await costsOf(1), await costsOf(36)];
    expect(many.first).toBeLessThanOrEqual(2 * one.first);
    expect(many.steady).toBeLessThanOrEqual(2 * one.steady);
  });

  test.each([
    [1, 5_000],
    [2, 8_000],
    [6, 62_000],
  ])('runs after %i of 7 idle workers have died, at most %i ms late', async (dead, lateMs) => {
    const all = await fleet(7);
    await all.advance(idleMs);
    for (const worker of all.workers.slice(-dead)) worker.isDead = true;
    expect(await all.lateMsOf(kind)).toBeLessThan(lateMs);
    expect(await all.lateMsOf(kind)).toBeLessThan(onTimeMs);
  });

  test('runs on time after its owner has closed', async () => {
    const all = await fleet(3);
    await all.settled(all.owner.ptk.close());
    expect(await all.lateMsOf(kind)).toBeLessThan(onTimeMs);
  });

  test('runs on time after the roster was deleted', async () => {
    const all = await fleet(3);
    await all.settled(all.owner.firestore.collection('ptk-relays').doc('ptk-roster').delete());
    all.owner.isDead = true;
    expect(await all.lateMsOf(kind)).toBeLessThan(onTimeMs);
  });

  test('runs on time in a worker that replaces a dead owner', async () => {
    const all = await fleet(2);
    all.owner.isDead = true;
    await all.add(2);
    expect(await all.lateMsOf(kind)).toBeLessThan(onTimeMs);
  });
});

test('the writer of a retry runs it within seconds if all other workers have died', async () => {
  const all = await fleet(7);
  for (const worker of all.workers.slice(1)) worker.isDead = true;
  expect(await all.lateMsOf('retry')).toBeLessThan(2_000);
});

test('paused workers leave a retry to the only worker that is not paused', async () => {
  const all = await fleet(3);
  for (const worker of all.workers.slice(1)) worker.subscription.pause();
  expect(await all.lateMsOf('retry')).toBeLessThan(onTimeMs);
});

test('a delayed message reaches the only worker that may publish it', async () => {
  const all = await fleet(8);
  for (const worker of all.workers.slice(1)) worker.isDenied = true;
  expect(await all.lateMsOf('delay')).toBeLessThan(5_000);
});

test('workers that start together write the roster only until it is full', async () => {
  const { start, settled, advance } = virtualService();
  const { firestore } = start();
  for (let count = 0; count < 12; count++) {
    void start().ptk.subscribe('orders', () => {});
    await advance(100);
  }
  await advance(10_000);
  const roster = await settled(firestore.collection('ptk-relays').doc('ptk-roster').get());
  expect(roster.get('rev')).toBe(5);
});

test('the delayed message of a dead publisher is released within seconds if the owner is dead too', async () => {
  const { start, owner, settled, advance, keys } = await fleet(3);
  await advance(idleMs);
  const publisher = start({ queues: [], relay: false });
  owner.isDead = true;
  await settled(
    publisher.firestore.runTransaction((transaction) =>
      publisher.ptk.publish('orders', { key: 'k', text: 'a', delayMs }, { transaction }),
    ),
  );
  publisher.isDead = true;
  await advance(delayMs + 5_000);
  expect(keys()).toEqual(['k']);
});

test('a faulty owner does not use up the attempts of a message', async () => {
  const { faulty, send, advance, runs } = await fleet(3);
  faulty.add(2);
  await send('retry');
  await advance(60_000);
  expect(runs.map(({ by }) => by)).toEqual([2, 2, 1]);
});

test('a burst of retries spreads over all workers, for at most twice the reads', async () => {
  const burst = async (size: number) => {
    const { readsOf, runs } = await fleet(size, { handleMs: 5_000, concurrency: 3 });
    const reads = await readsOf('retry', 150, 0);
    const lateMs = Math.max(...runs.map((run) => run.lateMs));
    return { reads, lateMs, workers: new Set(runs.map(({ by }) => by)).size };
  };
  const [one, many] = [await burst(1), await burst(12)];
  expect(many.workers).toBe(12);
  expect(many.lateMs).toBeLessThan(one.lateMs / 8);
  expect(many.reads).toBeLessThanOrEqual(2 * one.reads);
});

test('an idle worker on standby reads no more than the owner', async () => {
  const { workers, owner, send, advance } = await fleet(7);
  await send('retry');
  await advance(3 * 3_600_000);
  const queries = workers.map((worker) => {
    const calls: string[] = [];
    worker.afterCall = (what) =>
      /ptk-(retries|dead|relays\/ptk-roster)/.test(what) && calls.push(what);
    return calls;
  });
  await advance(3_600_000);
  expect(queries[workers.indexOf(owner)]).not.toEqual([]);
  expect(Math.max(...queries.map(({ length }) => length))).toBe(queries.at(-1)?.length);
});
