import { describe, expect, test } from 'vitest';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Clock } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { context, counting } from '../../support/setups/memory-dedup-workers.ts';
import { type KeyStores, transactionalDedup } from '../../support/setups/transactional-dedup.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';
import { memoryKeyStores } from '../support/memory-key-stores.ts';

const silent = () => new Promise<never>(() => {});

type Transact = KeyStores<undefined>['batchTransactions']['transact'];

/** Delivers a message. @param isSilent no call of the record store is answered */
function setUp(transact: Transact, handler = counting(), isSilent = () => false) {
  const system = manualSystem();
  const records = memoryRecordStore<DedupRecord>(system.clock);
  const layer = transactionalDedup<undefined>({
    consumer: 'c',
    records: {
      get: (key) => (isSilent() ? silent() : records.get(key)),
      put: (...call) => (isSilent() ? silent() : records.put(...call)),
    },
    batchTransactions: { transact },
    system,
    log: silentLog,
    options: { storeTimeoutMs: 1_000 },
  });
  const verdicts: unknown[] = [];
  void layer(handler)(testMessage(), context()).then((verdict) => verdicts.push(verdict));
  return { system, handler, verdicts };
}

describe('a transactional handler whose store does not respond', () => {
  test('nacks after both the transaction and the read-back time out', async () => {
    let hasBegun = false;
    const transact = () => {
      hasBegun = true;
      return silent();
    };
    const { system, verdicts } = setUp(transact, counting(), () => hasBegun);
    await system.time.advance(1_999);
    expect(verdicts).toEqual([]);
    await system.time.advance(1);
    expect(verdicts).toEqual([nack('storeUnavailable')]);
  });

  test('does not run the handler if the transaction starts after the timeout', async () => {
    const late = gate();
    const { system, handler, verdicts } = setUp(async (_ids, work) => {
      await late.opened;
      return (await work([], undefined)) ? 'committed' : 'nothing';
    });
    await system.time.advance(1_000);
    late.open();
    await system.time.settled();
    expect([verdicts, handler.runs]).toEqual([[nack('storeUnavailable')], 0]);
  });

  test('nacks when the commit times out, not counting the handler’s run time', async () => {
    const hold = gate();
    const handler = Object.assign(() => hold.opened, { runs: 0 });
    const transact: Transact = async (_ids, work) => {
      await work([], undefined);
      return silent();
    };
    const { system, verdicts } = setUp(transact, handler as unknown as ReturnType<typeof counting>);
    await system.time.advance(60_000);
    hold.open();
    await system.time.advance(999);
    expect(verdicts).toEqual([]);
    await system.time.advance(1);
    expect(verdicts).toEqual([nack('storeUnavailable')]);
  });
});

test('a transactional handler whose store fails fast shares its retries and nacks only after the timeout', async () => {
  const system = manualSystem();
  let calls = 0;
  const refuse = async () => {
    calls += 1;
    throw new ToolkitError('STORE_UNAVAILABLE', 'quota');
  };
  const stores = { records: { get: refuse, put: refuse }, batchTransactions: { transact: refuse } };
  const deliver = transactionalDedup<undefined>({
    consumer: 'c',
    ...stores,
    system,
    log: silentLog,
  })(counting());
  const verdicts: unknown[] = [];
  for (let message = 0; message < 100; message++)
    void deliver(testMessage({ messageId: `m${message}` }), context()).then((verdict) =>
      verdicts.push(verdict),
    );
  await system.time.advance(1);
  const first = calls;
  await system.time.advance(2_000);
  expect([verdicts, first, calls - first < 10]).toEqual([[], 100, true]);
  await system.time.advance(10_000);
  expect(verdicts).toEqual(Array(100).fill(nack('storeUnavailable')));
});

test('a transactional handler whose store answers leaves no timer behind', async () => {
  const manual = manualSystem();
  const timers = new Set<number>();
  let count = 0;
  const clock: Clock = {
    ...manual.clock,
    after() {
      const timer = ++count;
      timers.add(timer);
      return () => timers.delete(timer);
    },
  };
  const deliver = transactionalDedup<undefined>({
    consumer: 'c',
    ...memoryKeyStores(memoryRecordStore<DedupRecord>(manual.clock)),
    system: { ...manual, clock },
    log: silentLog,
  })(counting());
  expect(await deliver(testMessage(), context())).toEqual(ack('processed'));
  expect([count, timers.size]).toEqual([5, 0]);
});
