import { expect, test } from 'vitest';
import { createInbox } from '../../../src/low-level/inbox.ts';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { InboxStore } from '../../../src/shared/dedup/inbox.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { context, counting, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';
import { gate, manualSystem, settled } from '../../support/time/manual-system.ts';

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

/** An in-memory inbox with optimistic transactions: a conflicting write gives `contended`. */
function memoryInbox(records: RecordStore<DedupRecord>): InboxStore<undefined> {
  return {
    get: records.get,
    async transact(key, work, keepMs) {
      const marker = await records.get(key);
      const write = await work(marker, undefined);
      if (!write) return 'nothing';
      return 'version' in (await records.put(key, write, marker?.version ?? 'absent', keepMs))
        ? 'committed'
        : 'contended';
    },
  };
}

const inboxes = () => {
  const system = manualSystem();
  const store = memoryInbox(memoryRecordStore<DedupRecord>(system.clock));
  return {
    system,
    inbox: createInbox<undefined>({
      consumer: 'c',
      store,
      system,
      log: silentLog,
      options: { maxAttempts: 2 },
    }),
  };
};

test('an inbox counts a thrown error as an attempt, but not a returned nack', async () => {
  const { inbox } = inboxes();
  const deliver = (answer: unknown) => inbox(counting(answer))(testMessage(), context());
  expect(await deliver(nack('failed'))).toEqual(nack('failed'));
  expect(await deliver(new Error('boom'))).toEqual(nack('failed'));
  expect(await deliver(nack('failed'))).toEqual(nack('failed'));
  expect(await deliver(new Error('boom'))).toEqual(nack('failed'));
  expect(await deliver(undefined)).toMatchObject(usedUp);
});

test('an inbox counts a crashed run as an attempt', async () => {
  const { system, inbox } = inboxes();
  for (let process = 1; process <= 2; process++) {
    const begun = new Promise<void>((resolve) => {
      void inbox(() => {
        resolve();
        return new Promise(() => {});
      })(testMessage(), context());
    });
    await begun;
    await system.time.advance(60_000);
  }
  expect(await inbox(counting())(testMessage(), context())).toMatchObject(usedUp);
});

test('an inbox nacks duplicates of a running message without counting attempts', async () => {
  const { inbox } = inboxes();
  const [begun, hold] = [gate(), gate()];
  const first = inbox(async () => {
    begun.open();
    await hold.opened;
  })(testMessage(), context());
  await begun.opened;
  const copies = [1, 2, 3].map(() => inbox(counting())(testMessage(), context()));
  expect(await Promise.all(copies)).toEqual(Array(3).fill(nack('inProgress', 60_000)));
  hold.open();
  expect([await first, await inbox(counting())(testMessage(), context())]).toEqual([
    ack('processed'),
    ack('duplicate'),
  ]);
});

test('an inbox acks a completed message as a duplicate, even with no attempts left', async () => {
  const { inbox } = inboxes();
  expect(await inbox(counting(new Error('boom')))(testMessage(), context())).toEqual(
    nack('failed'),
  );
  expect(await inbox(counting())(testMessage(), context())).toEqual(ack('processed'));
  expect(await inbox(counting())(testMessage(), context())).toEqual(ack('duplicate'));
});

test('an inbox does not count a store outage as an attempt', async () => {
  const system = manualSystem();
  const store = memoryInbox(memoryRecordStore<DedupRecord>(system.clock));
  const fails = new Set([1, 2, 3]);
  let calls = 0;
  const flapping: InboxStore<undefined> = {
    get: store.get,
    transact(...args) {
      const [, , , isOwn] = args;
      return !isOwn && fails.has(++calls)
        ? Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'away'))
        : store.transact(...args);
    },
  };
  const deliver = createInbox<undefined>({
    consumer: 'c',
    store: flapping,
    system,
    log: silentLog,
    options: { maxAttempts: 2 },
  })(counting());
  for (let outage = 0; outage < fails.size; outage++)
    expect(await deliver(testMessage(), context())).toEqual(nack('storeUnavailable'));
  expect(await deliver(testMessage(), context())).toEqual(ack('processed'));
});

test('an inbox does not count a timed-out claim that is applied late as an attempt', async () => {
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
  const deliver = createInbox<undefined>({
    consumer: 'c',
    store: memoryInbox(silent),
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
