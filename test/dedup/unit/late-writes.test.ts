import { describe, expect, test } from 'vitest';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { lateStore } from '../../support/fakes/late-store.ts';
import { context, counting, dedupWorkers } from '../../support/setups/memory-dedup-workers.ts';
import { gate, settled } from '../../support/time/manual-system.ts';

const order = (messageId: string) =>
  testMessage({ messageId, attributes: { 'ptk-key': 'order-17' } });

describe('where the store applies a write late', () => {
  test('a message runs once although a late renewal is applied just before completion', async () => {
    const { system, records, worker, record } = dedupWorkers();
    const late = gate();
    const renewed = lateStore(records, ({ nth }) => (nth === 2 ? late.opened : undefined));
    const hold = gate();
    const handler = counting();
    const first = worker({ store: renewed })(async () => {
      await hold.opened;
      await handler();
    })(order('1'), context());
    await system.time.advance(2_100);
    late.open();
    await system.time.settled();
    expect(await record('order-17')).toMatchObject({ state: 'running' });
    hold.open();
    expect(await settled(system, first)).toEqual(ack('processed'));
    expect(await record('order-17')).toMatchObject({ state: 'done' });
    await system.time.advance(10_000);
    expect(await worker()(handler)(order('2'), context())).toEqual(ack('duplicate'));
    expect(handler.runs).toBe(1);
  });

  test.each([
    ['internal', 'the same process'],
    ['internal', 'another process'],
    ['external', 'the same process'],
    ['external', 'another process'],
  ] as const)(
    'with %s effects, a claim applied after the nack does not block %s',
    async (effects, by) => {
      const { system, records, worker } = dedupWorkers();
      const late = gate();
      const handler = counting();
      const options = { leaseMs: 60_000 };
      const claiming = worker({
        store: lateStore(records, ({ nth }) => (nth === 1 ? late.opened : undefined)),
        effects,
        options,
      })(handler);
      expect(await settled(system, claiming(order('1'), context()))).toEqual(
        nack('storeUnavailable'),
      );
      late.open();
      await system.time.settled();
      if (by === 'another process') await system.time.advance(10_000);
      const next = by === 'another process' ? worker({ effects, options })(handler) : claiming;
      expect(await settled(system, next(order('1'), context()))).toEqual(ack('processed'));
      expect(handler.runs).toBe(1);
    },
  );

  test('polling for a claim that is never applied stops after the lease time', async () => {
    const { system, records, worker } = dedupWorkers();
    let reads = 0;
    const store = {
      get: (key: string) => {
        reads += 1;
        return records.get(key);
      },
      put: () => new Promise<never>(() => {}),
    };
    await settled(system, worker({ store })(counting())(order('1'), context()));
    await system.time.advance(5_000);
    const then = reads;
    await system.time.advance(3_600_000);
    expect([then > 0, reads - then]).toEqual([true, 0]);
  });

  test('a claim that fails on an unreadable record is not polled for', async () => {
    const { system, worker } = dedupWorkers();
    let reads = 0;
    const refuse = async (): Promise<never> => {
      reads += 1;
      throw new ToolkitError('RECORD_UNREADABLE', 'the record is of format 2');
    };
    const deliver = worker({ store: { get: refuse, put: refuse } })(counting());
    expect(await settled(system, deliver(order('1'), context()))).toEqual(nack('storeUnavailable'));
    await system.time.advance(5_000);
    expect(reads).toBe(1);
  });
});
