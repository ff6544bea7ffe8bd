import { describe, expect, test } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { ack, deadLetter, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { hash } from '../../../src/shared/core/message.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { faultyStore, type StoreFault, silentStore } from '../../support/fakes/faulty-store.ts';
import { context, counting } from '../../support/setups/memory-dedup-workers.ts';
import { gate, manualSystem, settled } from '../../support/time/manual-system.ts';

const options = { leaseMs: 3_000, ttlSeconds: 60, storeTimeoutMs: 1_000 };

function setUp(faults: (StoreFault | 'none')[] = [], maxAttempts = 0) {
  const system = manualSystem();
  const records = memoryRecordStore<DedupRecord>(system.clock);
  const store = faultyStore(records, faults);
  /** Each worker tracks its own running messages, as a separate process would. */
  const worker = (over: RecordStore<DedupRecord> = store) =>
    createDedup({
      consumer: 'c',
      store: over,
      system,
      log: silentLog,
      options: { ...options, maxAttempts },
    });
  return { system, records, store, worker };
}

describe('dedup', () => {
  test('a second delivery of a finished message is acked and does not run', async () => {
    const { worker } = setUp();
    const handler = counting();
    const deliver = worker()(handler);
    expect(await deliver(testMessage(), context())).toEqual(ack('processed'));
    expect(await deliver(testMessage(), context())).toEqual(ack('duplicate'));
    expect(handler.runs).toBe(1);
  });

  test('a duplicate on another worker during the run is nacked with the remaining lease time', async () => {
    const { system, worker } = setUp();
    const hold = gate();
    const first = worker()(() => hold.opened)(testMessage(), context());
    await system.time.advance(500);
    expect(await worker()(counting())(testMessage(), context())).toEqual(nack('inProgress', 2_500));
    hold.open();
    expect(await first).toEqual(ack('processed'));
  });

  test('a copy in the same process joins the run and makes no store call', async () => {
    const { system, store, worker } = setUp();
    const hold = gate();
    const deliver = worker()(() => hold.opened);
    const both = [
      deliver(testMessage(), context()),
      deliver(testMessage({ messageId: '1' }), context()),
    ];
    await system.time.advance(0);
    expect(store.calls).toEqual(['put']);
    hold.open();
    expect(await Promise.all(both)).toEqual([ack('processed'), ack('duplicate')]);
  });

  test('a failed handler frees the key at once', async () => {
    const { worker } = setUp();
    expect(
      await worker()(counting(new Error('boom')))(
        testMessage({ attributes: { 'ptk-key': 'k' } }),
        context(),
      ),
    ).toEqual(nack('failed'));
    const handler = counting();
    expect(
      await worker()(handler)(testMessage({ attributes: { 'ptk-key': 'k' } }), context()),
    ).toEqual(ack('processed'));
    expect(handler.runs).toBe(1);
  });

  test('a killed run is taken over when its lease is over, not before', async () => {
    const { system, records, worker } = setUp();
    // Simulates a worker that dies after its claim: none of its later calls reach the store.
    const silent = silentStore<DedupRecord>();
    const dying = {
      get: silent.get,
      put: (...args: Parameters<typeof records.put>) =>
        args[2] === 'absent' ? records.put(...args) : silent.put(...args),
    };
    void worker(dying)(() => new Promise(() => {}))(testMessage(), context());
    await system.time.advance(2_999);
    const handler = counting();
    expect(await worker()(handler)(testMessage(), context())).toEqual(nack('inProgress', 1));
    await system.time.advance(1);
    expect(await worker()(handler)(testMessage(), context())).toEqual(ack('processed'));
    expect(handler.runs).toBe(1);
  });

  test.each<[string, (StoreFault | 'none')[]]>([
    ['the response to the claim', ['answer-lost']],
    ['the claim itself', ['failed']],
    ['the response to the claim, whose retry then conflicts', ['own-conflict']],
    ['the response to the final write', ['none', 'answer-lost']],
    ['the final write itself', ['none', 'failed']],
    ['the response to the final write, whose retry then conflicts', ['none', 'own-conflict']],
    ['both responses', ['answer-lost', 'answer-lost']],
  ])('runs once and is acked though the store loses %s', async (_, faults) => {
    const { system, worker } = setUp(faults);
    const handler = counting();
    expect(await settled(system, worker()(handler)(testMessage(), context()))).toEqual(
      ack('processed'),
    );
    expect(await worker()(handler)(testMessage(), context())).toEqual(ack('duplicate'));
    expect(handler.runs).toBe(1);
  });

  test('a store timeout nacks the message without running the handler', async () => {
    const { system, worker } = setUp();
    const handler = counting();
    expect(await settled(system, worker(silentStore())(handler)(testMessage(), context()))).toEqual(
      nack('storeUnavailable'),
    );
    expect(handler.runs).toBe(0);
  });

  test('different content under a completed key is dead-lettered', async () => {
    const { worker } = setUp();
    await worker()(counting())(
      testMessage({ attributes: { 'ptk-key': 'k' }, data: 'a' }),
      context(),
    );
    expect(
      await worker()(counting())(
        testMessage({ attributes: { 'ptk-key': 'k' }, data: 'b' }),
        context(),
      ),
    ).toMatchObject({
      kind: 'deadLetter',
      reason: 'conflict',
    });
  });

  test('a message is dead-lettered after maxAttempts failures', async () => {
    const { worker } = setUp([], 2);
    const failing = counting(new Error('boom'));
    await worker()(failing)(testMessage(), context());
    await worker()(failing)(testMessage(), context());
    expect(await worker()(failing)(testMessage(), context())).toMatchObject({
      kind: 'deadLetter',
      reason: 'attempts',
    });
    expect(failing.runs).toBe(2);
  });

  test('a returned nack or dead letter releases the key without counting an attempt', async () => {
    const { records, worker } = setUp();
    expect(
      await worker()(counting(nack('early')))(testMessage({ messageId: '9' }), context()),
    ).toEqual(nack('early'));
    expect(
      await worker()(counting(deadLetter('refused', 'no')))(
        testMessage({ messageId: '9' }),
        context(),
      ),
    ).toEqual(deadLetter('refused', 'no', 'projects/test/subscriptions/test/9'));
    expect(
      (await records.get(`c~${hash('projects/test/subscriptions/test/9')}`))?.record,
    ).toMatchObject({ state: 'failed', attempts: 0 });
  });

  test.each([
    [deadLetter('refused', 'no'), 'leaseLost'],
    [new ToolkitError('REFUSED', 'no'), 'leaseLost'],
    [new Error('stopped'), 'failed'],
  ] as const)(
    'a run that lost its lease is nacked, whatever its result: %o',
    async (answer, reason) => {
      const { system, records, worker } = setUp();
      const hold = gate();
      const handler = counting(answer);
      const outlived = worker()(() => hold.opened.then(handler))(testMessage(), context());
      await system.time.advance(0);
      const id = `c~${hash('projects/test/subscriptions/test/1')}`;
      const claimed = await records.get(id);
      if (!claimed) throw new Error('nothing is claimed');
      await records.put(
        id,
        { ...claimed.record, rev: 2, runId: 'other' },
        claimed.version,
        'forever',
      );
      hold.open();
      expect(await outlived).toEqual(nack(reason));
      expect((await records.get(id))?.record).toMatchObject({ state: 'running', runId: 'other' });
    },
  );

  test('an empty key is a dead letter and nothing is claimed', async () => {
    const { store, worker } = setUp();
    expect(
      await worker()(counting())(testMessage({ attributes: { 'ptk-key': '' } }), context()),
    ).toMatchObject({
      kind: 'deadLetter',
      reason: 'malformed',
    });
    expect(store.calls).toEqual([]);
  });

  test('two messages of equal body and no key of their own both run', async () => {
    const { worker } = setUp();
    const handler = counting();
    await worker()(handler)(testMessage({ messageId: '1', data: 'same' }), context());
    await worker()(handler)(testMessage({ messageId: '2', data: 'same' }), context());
    expect(handler.runs).toBe(2);
  });

  test('a handler that changes ptk-key still completes the original key', async () => {
    const { worker } = setUp();
    const deliver = worker()(
      async ({ attributes }) => void Object.assign(attributes, { 'ptk-key': 'other' }),
    );
    await deliver(testMessage({ attributes: { 'ptk-key': 'k' } }), context());
    const handler = counting();
    expect(
      await worker()(handler)(testMessage({ attributes: { 'ptk-key': 'k' } }), context()),
    ).toEqual(ack('duplicate'));
    expect(handler.runs).toBe(0);
  });
});
