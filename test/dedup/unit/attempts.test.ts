import { expect, test } from 'vitest';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { context, counting, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';
import { transactionalDedup } from '../../support/setups/transactional-dedup.ts';
import { gate, manualSystem, settled } from '../../support/time/manual-system.ts';
import { memoryKeyStores } from '../support/memory-key-stores.ts';

const usedUp = { kind: 'deadLetter', reason: 'attempts' };

test('a message that keeps crashing its process is dead-lettered after `maxAttempts` runs', async () => {
  const { system, records, worker } = dedupWorkers();
  const options = { maxAttempts: 3 };
  let runs = 0;
  for (let process = 1; process <= 3; process++) {
    let isDead = false;
    const whileAlive = <T>(call: () => Promise<T>) =>
      isDead ? new Promise<never>(() => {}) : call();
    const store: RecordStore<DedupRecord> = {
      get: (key) => whileAlive(() => records.get(key)),
      put: (...args) => whileAlive(() => records.put(...args)),
    };
    void worker({ store, options })(() => {
      runs += 1;
      isDead = true;
      return new Promise(() => {});
    })(testMessage(), context());
    await system.time.advance(4_000);
  }
  const handler = counting();
  expect(await worker({ options })(handler)(testMessage(), context())).toMatchObject(usedUp);
  expect([runs, handler.runs]).toEqual([3, 0]);
});

const layers = () => {
  const system = manualSystem();
  const stores = memoryKeyStores(memoryRecordStore<DedupRecord>(system.clock));
  const parts = { consumer: 'c', ...stores, system, log: silentLog, options: { maxAttempts: 2 } };
  return {
    system,
    layer: transactionalDedup<undefined>(parts),
    /** A process whose clock never advances, so that it never renews a lease. */
    dying: () =>
      transactionalDedup<undefined>({
        ...parts,
        system: { ...system, clock: manualSystem().clock },
      }),
  };
};

test('a transactional handler counts a thrown error as an attempt, but not a returned nack', async () => {
  const { layer } = layers();
  const deliver = (answer: unknown) => layer(counting(answer))(testMessage(), context());
  expect(await deliver(nack('failed'))).toEqual(nack('failed'));
  expect(await deliver(new Error('boom'))).toEqual(nack('failed'));
  expect(await deliver(new Error('boom'))).toMatchObject({ reason: 'attempts' });
  expect(await deliver(undefined)).toMatchObject(usedUp);
});

test('a transactional handler counts a crashed run as an attempt', async () => {
  const { system, layer, dying } = layers();
  for (let process = 1; process <= 2; process++) {
    const begun = new Promise<void>((resolve) => {
      void dying()(() => {
        resolve();
        return new Promise(() => {});
      })(testMessage(), context());
    });
    await begun;
    await system.time.advance(60_000);
  }
  expect(await layer(counting())(testMessage(), context())).toMatchObject(usedUp);
});

test('a transactional handler nacks duplicates of a running message without counting attempts', async () => {
  const { layer } = layers();
  const [begun, hold] = [gate(), gate()];
  const first = layer(async () => {
    begun.open();
    await hold.opened;
  })(testMessage(), context());
  await begun.opened;
  const copies = [1, 2, 3].map(() => layer(counting())(testMessage(), context()));
  expect(await Promise.all(copies)).toEqual(Array(3).fill(nack('inProgress', 60_000)));
  hold.open();
  expect([await first, await layer(counting())(testMessage(), context())]).toEqual([
    ack('processed'),
    ack('duplicate'),
  ]);
});

test('a transactional handler acks a completed message as a duplicate, even with no attempts left', async () => {
  const { layer } = layers();
  expect(await layer(counting(new Error('boom')))(testMessage(), context())).toEqual(
    nack('failed'),
  );
  expect(await layer(counting())(testMessage(), context())).toEqual(ack('processed'));
  expect(await layer(counting())(testMessage(), context())).toEqual(ack('duplicate'));
});

test('a transactional handler does not count a store outage as an attempt', async () => {
  const system = manualSystem();
  const store = memoryKeyStores(memoryRecordStore<DedupRecord>(system.clock));
  const fails = new Set([1, 2, 3]);
  let calls = 0;
  const flapping: typeof store.batchTransactions = {
    transact: (...args) =>
      fails.has(++calls)
        ? Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'away'))
        : store.batchTransactions.transact(...args),
  };
  const deliver = transactionalDedup<undefined>({
    consumer: 'c',
    ...store,
    batchTransactions: flapping,
    system,
    log: silentLog,
    options: { maxAttempts: 2 },
  })(counting());
  for (let outage = 0; outage < fails.size; outage++)
    expect(await deliver(testMessage(), context())).toEqual(nack('storeUnavailable'));
  expect(await deliver(testMessage(), context())).toEqual(ack('processed'));
});

test('a transactional handler does not count a timed-out claim that is applied late as an attempt', async () => {
  const system = manualSystem();
  const records = memoryRecordStore<DedupRecord>(system.clock);
  const back = gate();
  const silent = {
    ...records,
    put: (...args: Parameters<typeof records.put>) => back.opened.then(() => records.put(...args)),
  };
  system.clock.after(900, back.open);
  const handler = counting();
  const options = { maxAttempts: 1, storeTimeoutMs: 200 };
  const deliver = transactionalDedup<undefined>({
    consumer: 'c',
    ...memoryKeyStores(silent),
    system,
    log: silentLog,
    options,
  })(handler);
  const verdicts = [await settled(system, deliver(testMessage(), context()))];
  while (verdicts.at(-1)?.kind === 'nack')
    verdicts.push(await settled(system, deliver(testMessage(), context())));
  expect([verdicts[0], verdicts.at(-1), handler.runs]).toEqual([
    nack('storeUnavailable'),
    ack('processed'),
    1,
  ]);
});
