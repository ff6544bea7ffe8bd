import { describe, expect, test, vi } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { ack, type Handler, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { forwarded } from '../../../src/shared/core/forwarded-messages.ts';
import { hash } from '../../../src/shared/core/message.ts';
import { stamped } from '../../../src/shared/core/publishing.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { DedupParts } from '../../../src/shared/dedup/key-layer-parts.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { silentStore } from '../../support/fakes/faulty-store.ts';
import {
  backOffMs,
  context,
  fifoProcesses,
  leaseMs,
  numbered,
  recording,
} from '../../support/setups/memory-fifo-processes.ts';
import { gate } from '../../support/time/manual-system.ts';

const once = (seq: number, more: Record<string, string> = {}) =>
  numbered(seq, { 'ptk-numbered-once': 'true', ...more });

function consumers() {
  const world = fifoProcesses('park');
  const { system } = world;
  const store = memoryRecordStore<DedupRecord>(system.clock);
  const dedup = (handle: Handler, parts: Partial<DedupParts> = {}) =>
    createDedup({ consumer: 'c', store, system, log: silentLog, options: { leaseMs }, ...parts })(
      handle,
    );
  const recordOf = async (key: string, consumer = 'c') =>
    (await store.get(`${consumer}~${hash(key)}`))?.record;
  return { ...world, dedup, recordOf, puts: vi.spyOn(store, 'put') };
}

describe('a message of a compact stream', () => {
  test('runs once and in order without a dedup record, even if parked', async () => {
    const { process, dedup, puts, cursor } = consumers();
    const handle = recording();
    const verdicts = [];
    for (const seq of [2, 1, 1, 2])
      verdicts.push((await process()(dedup(handle))(once(seq), context())).reason);
    expect([verdicts, handle.runs, puts.mock.calls]).toEqual([
      ['parked', 'processed', 'old', 'old'],
      [1, 2],
      [],
    ]);
    expect(await cursor()).toMatchObject({ last: 2, unrecorded: 2 });
  });

  test('gets a dedup record on its first failure', async () => {
    const { system, process, dedup, recordOf, cursor } = consumers();
    const deliver = process()(dedup(recording(new RangeError('no'))));
    await deliver(once(1), context());
    expect(await recordOf('k1')).toMatchObject({
      state: 'failed',
      attempts: 1,
      failure: { name: 'RangeError' },
    });
    await system.time.advance(backOffMs(1));
    await deliver(once(1), context());
    expect(await recordOf('k1')).toMatchObject({ state: 'done', attempts: 2 });
    expect(await cursor()).not.toHaveProperty('unrecorded');
  });

  test('gets a dedup record on its first lease renewal', async () => {
    const { system, process, dedup, recordOf } = consumers();
    const hold = gate();
    const verdict = process()(dedup(() => hold.opened))(once(1), context());
    await system.time.advance(leaseMs / 2);
    expect(await recordOf('k1')).toMatchObject({ state: 'running' });
    hold.open();
    expect([await verdict, (await recordOf('k1'))?.state]).toEqual([ack('processed'), 'done']);
  });

  test('does not run again if the cursor write failed', async () => {
    const { system, records, process, dedup } = consumers();
    const handle = recording();
    const away = new ToolkitError('STORE_UNAVAILABLE', 'away');
    const put: typeof records.put = (key, cursor, ...rest) =>
      cursor.last === 1 ? Promise.reject(away) : records.put(key, cursor, ...rest);
    const first = process({ store: { ...records, put } })(dedup(handle))(once(1), context());
    await system.time.advance(2_000);
    expect(await first).toEqual(nack('storeUnavailable'));
    expect([await process()(dedup(handle))(once(1), context()), handle.runs]).toEqual([
      ack('duplicate'),
      [1],
    ]);
  });

  test('does not run again if both the renewal and the dedup write failed', async () => {
    const { system, process, dedup, puts } = consumers();
    const hold = gate();
    const handle = vi.fn(() => hold.opened);
    const deliver = process()(dedup(handle, { options: { leaseMs, storeTimeoutMs: 100 } }));
    puts.mockRejectedValue(new ToolkitError('STORE_UNAVAILABLE', 'away'));
    const first = deliver(once(1), context());
    await system.time.advance(leaseMs / 2);
    hold.open();
    await system.time.advance(leaseMs / 2);
    await first;
    puts.mockRestore();
    await deliver(once(1), context());
    expect(handle).toHaveBeenCalledTimes(1);
  });

  test('gets a dedup record if an operator forces a skip during its run', async () => {
    const { process, dedup, commands, recordOf } = consumers();
    const deliver = process()(
      dedup(async () => void (await commands().skip('s', 1, { force: true }))),
    );
    expect(await deliver(once(1), context())).toEqual(nack('leaseLost'));
    expect(await recordOf('k1')).toMatchObject({ state: 'done' });
  });

  test.each([1, 2])(
    'does not run concurrently after a forced resume during sequence number %i',
    async (seq) => {
      const { system, process, dedup, commands } = consumers();
      const hold = gate();
      const slow = process()(
        dedup(async ({ messageId }) => messageId === `m${seq}` && hold.opened),
      );
      if (seq === 2) await slow(once(2), context());
      void slow(once(1), context());
      await system.time.advance(10);
      await commands().resume('s', { force: true });
      const handle = recording();
      const again = () => process()(dedup(handle))(once(seq), context());
      expect(await again()).toEqual(nack('inProgress', leaseMs - 10));
      hold.open();
      await system.time.advance(leaseMs);
      expect([await again(), handle.runs]).toEqual([ack('duplicate'), []]);
    },
  );

  test('gets a higher fencing token after a crash, even with a clock a minute behind', async () => {
    const { system, process, dedup } = consumers();
    const fences: number[] = [];
    const handle: Handler = (_, { fence = 0 }) =>
      fences.push(fence) === 1 ? new Promise(() => {}) : Promise.resolve();
    void process({ dies: true })(dedup(handle, { store: silentStore() }))(once(1), context());
    await system.time.advance(leaseMs + 1);
    const behind = {
      ...system,
      clock: { ...system.clock, nowMs: () => system.clock.nowMs() - 60_000 },
    };
    await process({ system: behind })(dedup(handle, { system: behind }))(once(1), context());
    expect(fences[1]).toBeGreaterThan(fences[0] ?? Number.NaN);
  });

  test.each<[string, Partial<DedupParts>, string?]>([
    ['external effects', { effects: 'external' }],
    ['results to replay', { replay: async () => {} }],
    ['a limit of attempts', { options: { maxAttempts: 3 } }],
    ['shadow mode', { shadow: true }],
    ['another consumer', { consumer: 'd' }],
    ['a custom keyOf', { keyOf: () => 'own' }, 'own'],
  ])('gets a dedup record if dedup has %s', async (_, parts, key = 'k1') => {
    const { process, dedup, recordOf } = consumers();
    await process()(dedup(recording(), parts))(once(1), context());
    expect(await recordOf(key, parts.consumer)).toMatchObject({ state: 'done' });
  });

  test('gets a dedup record with commitEvery, a wrapped layer, a hop or after a command', async () => {
    const { process, dedup, recordOf, commands } = consumers();
    const handle = dedup(recording());
    await process({ options: { commitEvery: 5 } })(handle)(once(1), context());
    await process()((message, given) => handle(message, given))(once(2), context());
    await process()(handle)(once(3, { 'ptk-origin-id': 'm0' }), context());
    await commands().resume('s');
    for (const seq of [4, 5]) await process()(handle)(once(seq), context());
    const states = await Promise.all(
      [1, 2, 3, 4, 5].map(async (seq) => (await recordOf(`k${seq}`))?.state),
    );
    expect(states).toEqual(['done', 'done', 'done', 'done', undefined]);
  });

  test('loses ptk-numbered-once when republished', () => {
    const { attributes } = once(1);
    expect(forwarded(once(1), 'k1').attributes).not.toHaveProperty('ptk-numbered-once');
    expect(stamped({ data: 'x', attributes }, consumers().system).attributes).not.toHaveProperty(
      'ptk-numbered-once',
    );
  });

  test('runs again after a replay, while a backward reset is rejected', async () => {
    const { process, dedup, commands } = consumers();
    const handle = recording();
    const deliver = process()(dedup(handle));
    for (const seq of [1, 2]) await deliver(once(seq), context());
    expect(await commands().reset('s', { to: 1 })).toEqual({
      kind: 'refused',
      reason: expect.stringContaining('use replay from 2'),
    });
    await commands().replay('s', 2);
    for (const seq of [1, 2, 2]) await deliver(once(seq), context());
    expect([handle.runs, (await commands().reset('s', { to: 1 })).kind]).toEqual([
      [1, 2, 2],
      'refused',
    ]);
  });
});
