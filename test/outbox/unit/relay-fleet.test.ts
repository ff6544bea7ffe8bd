import { describe, expect, test } from 'vitest';
import { searchSize } from '../../support/runner/seed.ts';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

type Process = ReturnType<ReturnType<typeof virtualService>['start']>;

const commit = ({ firestore, ptk }: Process, key: string, stream?: string, topic = 'orders') =>
  firestore.runTransaction((transaction) =>
    ptk.publish(topic, { key, text: 'a', ...(stream && { stream }) }, { transaction }),
  );

async function fleetOf(size: number) {
  let draws = 0;
  // Multiples of the golden ratio spread the jitter evenly.
  const random = () => (++draws * 0.618) % 1;
  const { start, advance, settled, keys } = virtualService({ callMs: 5, random });
  const all = Array.from({ length: size }, () => start({ cpu: 'always' }));
  let [calls, count] = [0, 0];
  for (const one of all) one.afterCall = () => (calls += 1);
  await advance(1_000);
  /** Calls `publish` five times a second. */
  const load = async (seconds: number, publish: (key: string, n: number) => Promise<unknown>) => {
    for (let n = 0; n < seconds * 5; n++)
      await Promise.all([publish(`k${count++}`, n), advance(200)]);
  };
  const at = (index: number) => all[index % size] as Process;
  const cost = () => ({ calls, reads: all.reduce((sum, { reads }) => sum + reads, 0) });
  return { start, advance, settled, keys, all, at, load, cost };
}

/**
 * Starts `size` processes, and publishes until their outbox relays stop reacting to each write
 * (standby). Adds a `writer` process that has no relay.
 */
async function busyFleetOf(size: number) {
  const fleet = await fleetOf(size);
  await fleet.load(5, (key) => commit(fleet.at(0), key, 's'));
  return { ...fleet, writer: fleet.start({ relay: false }) };
}

describe('20 processes make at most 1.5 times the calls and reads of a single process', () => {
  const measuredSeconds = searchSize({ usual: 20, search: 60 });
  type Fleet = Awaited<ReturnType<typeof fleetOf>>;
  const ordered = (key: string, n: number) => ({ key, text: 'a', stream: `s${n % 20}` });
  const loads: Record<string, (fleet: Fleet) => Promise<Parameters<Fleet['load']>[1]>> = {
    'ordered messages in transactions':
      async ({ at }) =>
      (key, n) =>
        commit(at(n), key, 's'),
    'unordered messages in transactions':
      async ({ at }) =>
      (key, n) =>
        commit(at(n), key),
    'ordered messages':
      async ({ at }) =>
      (key, n) =>
        at(n).ptk.publish('orders', ordered(key, n)),
    async 'messages that a handler sends'({ at, settled }) {
      const { ptk } = at(0);
      await settled(
        ptk.subscribe(
          'requests',
          async (_, { send }) => void (await send({ topic: 'orders', text: 'a', stream: 's' })),
          { transaction: true },
        ),
      );
      return (key) => ptk.publish('requests', { key, text: 'a' });
    },
    async 'messages of a writer without a relay'({ start }) {
      const writer = start({ relay: false });
      return (key) => commit(writer, key, 's');
    },
  };

  test.each(Object.entries(loads))('for %s', async (name, prepare) => {
    const costOf = async (size: number) => {
      const fleet = await fleetOf(size);
      const publish = await prepare(fleet);
      await fleet.load(10, publish);
      const before = fleet.cost();
      await fleet.load(measuredSeconds, publish);
      expect(fleet.keys()).toHaveLength(
        (10 + measuredSeconds) * (name.includes('handler') ? 10 : 5),
      );
      const { calls, reads } = fleet.cost();
      return { calls: calls - before.calls, reads: reads - before.reads };
    };
    const [one, many] = [await costOf(1), await costOf(20)];
    expect(many.calls).toBeLessThanOrEqual(one.calls * 1.5);
    expect(many.reads).toBeLessThanOrEqual(one.reads * 1.5);
  });
});

describe('while all relays stand by', () => {
  test('concurrent writers of one stream publish without waiting for a sweep', async () => {
    const { all, advance, settled, keys } = await busyFleetOf(4);
    const before = keys().length;
    await settled(Promise.all(all.map((one, n) => commit(one, `own${n}`, 's'))));
    await advance(300);
    expect(keys()).toHaveLength(before + 4);
  });

  test.each(['s', undefined])(
    'a sweep finds an abandoned entry of stream %s, and the next does not wait',
    async (stream) => {
      const { writer, advance, keys } = await busyFleetOf(20);
      await Promise.all([commit(writer, 'first', stream), advance(5_200)]);
      expect(keys()).toContain('first');
      await Promise.all([commit(writer, 'second', stream), advance(200)]);
      expect(keys()).toContain('second');
    },
  );

  test.each([0, 1, 2, 3])('the death of process %i costs one sweep', async (index) => {
    const { at, writer, advance, keys } = await busyFleetOf(4);
    at(index).isDead = true;
    await Promise.all([commit(writer, 'left', 's'), advance(8_200)]);
    expect(keys()).toContain('left');
  });

  test.each(['m', undefined])(
    'a writer retries its own entry of stream %s after a short outage',
    async (stream) => {
      const { all, at, advance, keys } = await busyFleetOf(20);
      const writer = at(10);
      for (const one of all) one.isDenied = one !== writer;
      writer.isPubsubDown = true;
      await Promise.all([commit(writer, 'own', stream, 'mails'), advance(200)]);
      writer.isPubsubDown = false;
      await advance(4_000);
      expect(keys()).toContain('own');
    },
  );

  test('the only survivor of 40 processes sweeps within a minute', async () => {
    const { all, writer, advance, keys, load, at } = await busyFleetOf(40);
    await load(20, (key) => commit(at(0), key, 's'));
    for (const one of all.slice(0, -1)) one.isDead = true;
    await Promise.all([commit(writer, 'left', 's'), advance(62_000)]);
    expect(keys()).toContain('left');
  });

  test('a relay without permission for a topic wakes a relay that has permission', async () => {
    const { all, writer, advance, keys } = await busyFleetOf(20);
    await advance(20_000);
    for (const one of all.slice(1)) one.isDenied = true;
    await Promise.all([commit(writer, 'left', 's'), advance(10_000)]);
    expect(keys()).toContain('left');
  });

  test('another process publishes for a writer that cannot reach Pub/Sub', async () => {
    const { at, advance, keys } = await busyFleetOf(4);
    at(0).isPubsubDown = true;
    await Promise.all([commit(at(0), 'left', 's'), advance(10_000)]);
    expect(keys()).toContain('left');
  });

  test('no message waits while the processes are replaced one by one', async () => {
    const { all, writer, start, load, settled, keys } = await busyFleetOf(4);
    const publish = (key: string) => commit(writer, key, 'm', 'mails');
    await load(6, publish);
    for (const old of all) {
      start();
      await load(1, publish);
      await settled(old.ptk.close());
      const before = keys().length;
      await load(0.4, publish);
      expect(keys()).toHaveLength(before + 2);
    }
  });

  test('the sweeps of processes that have closed are not waited for', async () => {
    const { all, writer, advance, settled, keys } = await busyFleetOf(20);
    await advance(20_000);
    await settled(Promise.all(all.slice(1).map(({ ptk }) => ptk.close())));
    await Promise.all([commit(writer, 'left', 's'), advance(200)]);
    expect(keys()).toContain('left');
  });

  test('the sweeps end after the traffic', async () => {
    const { advance, cost } = await busyFleetOf(4);
    await advance(3_600_000);
    const before = cost().calls;
    await advance(900_000);
    expect(cost().calls - before).toBeLessThanOrEqual(4 * 3);
  });
});

test('a writer does not search through its own backlog of unordered entries', async () => {
  const { start, advance, settled, keys } = virtualService({ callMs: 150 });
  const writer = start({ cpu: 'always' });
  await advance(2_000);
  const commits = Array.from({ length: 20 }, (_, group) => {
    const drafts = Array.from({ length: 100 }, (_, n) => ({ key: `${group}/${n}`, text: 'a' }));
    return writer.firestore.runTransaction((transaction) =>
      writer.ptk.publish('orders', drafts, { transaction }),
    );
  });
  await settled(Promise.all(commits));
  await advance(30_000);
  expect(keys()).toHaveLength(2_000);
  expect(writer.reads).toBeLessThan(2 * 2_000);
});
