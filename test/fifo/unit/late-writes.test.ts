import { describe, expect, test } from 'vitest';
import { pause } from '../../../src/shared/core/time.ts';
import { type Cursor, cursorKeyOf } from '../../../src/shared/fifo/cursor.ts';
import type { FifoHandler } from '../../../src/shared/fifo/fifo.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { lateStore } from '../../support/fakes/late-store.ts';
import { transactionalFifo } from '../../support/setups/connect-fifo.ts';
import {
  context,
  fifoProcesses,
  leaseMs,
  numbered,
  pulledContext,
} from '../../support/setups/memory-fifo-processes.ts';
import { manualSystem, settled } from '../../support/time/manual-system.ts';
import { type Effects, memoryTransactions } from '../support/memory-transactions.ts';

type World = Pick<ReturnType<typeof fifoProcesses>, 'system'> & {
  cursor(): Promise<Cursor | undefined>;
};
const numbers = [1, 2, 3];

/**
 * Delivers all messages concurrently, and redelivers each until it is acked. Resolves to the
 * sequence numbers that were acked before the database recorded them as done.
 */
async function deliverUntilAcked(
  { system, cursor }: World,
  handle: FifoHandler,
): Promise<number[]> {
  const tooSoon: number[] = [];
  const deliver = async (seq: number): Promise<void> => {
    const { kind } = await handle(numbered(seq), pulledContext(10));
    if (kind === 'ack') {
      if (((await cursor())?.last ?? 0) < seq) tooSoon.push(seq);
      return;
    }
    await pause(system.clock, 500);
    return deliver(seq);
  };
  let isDone = false;
  const all = Promise.all(numbers.map(deliver)).then(() => {
    isDone = true;
  });
  for (let turn = 0; turn < 2_000 && !isDone; turn++) await system.time.advance(50);
  expect(isDone).toBe(true);
  await all;
  return tooSoon;
}

/** A store timeout of one second, and a stream lease of three seconds. */
const options = { leaseMs, storeTimeoutMs: 1_000, holdMs: 5_000 };
/**
 * Delays after which a timed-out write is applied: during the lease, just before the lease expires,
 * and after it.
 */
const lateness = [1_200, 2_100, 3_500];
/** A handler that takes this long is still running when its lease is renewed. */
const runMs = 2_600;
/** A stub for the part of a transaction that handles one message. It reads and writes nothing. */
const noOpStep = {
  marker: async () => undefined,
  mark: async () => {},
  isStale: () => false,
  keep: async () => {},
  discard: async () => {},
};
const anyPut = Array.from({ length: 12 }, (_, index) => index + 1);

describe('fifo with a store that applies writes late', () => {
  test('timed-out claims use no attempts, since no handler has started', async () => {
    const world = fifoProcesses();
    const { clock } = world.system;
    let isSlow = true;
    const store = lateStore(world.records, () => (isSlow ? pause(clock, 1_200) : undefined));
    const runs: number[] = [];
    const handle = world.process({ store, options: { ...options, maxAttempts: 3 } })(
      async () => void runs.push(1),
    );
    const first = handle(numbered(1), context());
    for (let turn = 0; turn < 200; turn++) await world.system.time.advance(100);
    expect((await first).kind).toBe('nack');
    for (let tries = 0; tries < 8; tries++) {
      const again = handle(numbered(1), context());
      for (let turn = 0; turn < 60; turn++) await world.system.time.advance(100);
      expect(await again).toMatchObject({ kind: 'nack' });
    }
    isSlow = false;
    await world.system.time.advance(10_000);
    const last = handle(numbered(1), context());
    for (let turn = 0; turn < 60; turn++) await world.system.time.advance(100);
    expect(await last).toMatchObject({ kind: 'ack' });
    expect(runs).toHaveLength(1);
    expect(await world.cursor()).toMatchObject({ last: 1, blocked: null });
  });

  test.each(lateness)(
    'with any write %i ms late, no message is lost or acked before the cursor advances',
    async (lateMs) => {
      for (const late of anyPut) {
        const world = fifoProcesses();
        const { clock } = world.system;
        const store = lateStore(world.records, ({ nth }) =>
          nth === late ? pause(clock, lateMs) : undefined,
        );
        const runs: number[] = [];
        const handle = world.process({ store, options })(async ({ attributes }) => {
          runs.push(Number(attributes['ptk-seq']));
          await pause(clock, runMs);
        });
        expect([late, await deliverUntilAcked(world, handle)]).toEqual([late, []]);
        expect([late, [...new Set(runs)], (await world.cursor())?.last]).toEqual([
          late,
          numbers,
          3,
        ]);
      }
    },
  );

  test.each(lateness)(
    'with any write %i ms late, each transactional effect happens exactly once',
    async (lateMs) => {
      for (const late of anyPut) {
        const system = manualSystem();
        const records = memoryRecordStore<Cursor>(system.clock);
        const store = lateStore(records, ({ nth }) =>
          nth === late ? pause(system.clock, lateMs) : undefined,
        );
        const { effects, transactions, keyStores } = memoryTransactions(store);
        const handle = transactionalFifo<Effects>({
          consumer: 'c',
          store: memoryFifoStore(system.clock, store),
          transactions,
          ...keyStores,
          system,
          log: silentLog,
          deadLetters: keptDeadLetters(),
          early: 'nack',
          options,
        })(async ({ attributes }, { transaction }) => {
          await pause(system.clock, runMs);
          transaction.push(`${attributes['ptk-seq']}`);
        });
        const cursor = async () => (await records.get('c~s'))?.record;
        expect([late, await deliverUntilAcked({ system, cursor }, handle)]).toEqual([late, []]);
        expect([late, effects]).toEqual([late, ['1', '2', '3']]);
      }
    },
  );

  test('the lease is renewed before a contended transaction is retried', async () => {
    const system = manualSystem();
    const { clock } = system;
    const records = memoryRecordStore<Cursor>(clock);
    const { effects, transactions, keyStores } = memoryTransactions(records);
    let tries = 0;
    const contended: typeof transactions = {
      async transact(key, work) {
        if (++tries > 1) return transactions.transact(key, work);
        await work({ begin: () => ({ ...noOpStep, transaction: [] }) });
        await pause(clock, 2_200);
        return 'contended';
      },
    };
    const isHeld: boolean[] = [];
    const handle = transactionalFifo<Effects>({
      consumer: 'c',
      store: memoryFifoStore(clock, records),
      transactions: contended,
      ...keyStores,
      system,
      log: silentLog,
      deadLetters: keptDeadLetters(),
      options: { ...options, storeTimeoutMs: 2_500 },
    })(async (_, { transaction }) => {
      const cursor = await records.get(cursorKeyOf('c', 's'));
      isHeld.push(
        cursor !== undefined && cursor.nowMs < cursor.writtenAtMs + cursor.record.leaseMs,
      );
      await pause(clock, 900);
      transaction.push('1');
    });
    expect(await settled(system, handle(numbered(1), context()))).toMatchObject({ kind: 'ack' });
    expect([isHeld, effects]).toEqual([[true, true], ['1']]);
  });
});
