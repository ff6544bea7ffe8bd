import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../src/emulator/core/faults.ts';
import { ack, nack } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { RecordStore } from '../../../src/shared/core/ports.ts';
import type { Cursor } from '../../../src/shared/fifo/cursor.ts';
import { faultyStore, type StoreFault, silentStore } from '../../support/fakes/faulty-store.ts';
import {
  backOffMs,
  context,
  dying,
  fifoProcesses,
  leaseMs,
  numbered,
  recording,
} from '../../support/setups/memory-fifo-processes.ts';
import { gate, settled } from '../../support/time/manual-system.ts';

function shuffled<T>(items: readonly T[], random: () => number): T[] {
  const left = [...items];
  return items.flatMap(() => left.splice(Math.floor(random() * left.length), 1));
}

describe('fifo', () => {
  test('runs the next message, acks old messages and nacks early messages', async () => {
    const { process, cursor } = fifoProcesses();
    const handle = recording();
    const deliver = process()(handle);
    expect(await deliver(numbered(2), context())).toEqual(nack('early', 100));
    expect(await cursor()).toBeUndefined();
    expect(await deliver(numbered(1), context())).toEqual(ack('processed'));
    expect(await deliver(numbered(1), context())).toEqual(ack('old'));
    expect(await deliver(numbered(3), context())).toEqual(nack('early', 100));
    expect(await deliver(numbered(2), context())).toEqual(ack('processed'));
    expect(await cursor()).toMatchObject({ last: 2, epoch: 100, runId: '', by: 0, attempts: 0 });
    expect(handle.runs).toEqual([1, 2]);
  });

  test.each([1, 2, 3, 4, 5])(
    'three processes handle shuffled, duplicated, failing messages in order (seed %i)',
    async (seed) => {
      const { system, process, cursor } = fifoProcesses();
      const random = seededRandom(seed);
      const handled: number[] = [];
      let failures = 0;
      const handle = async ({ attributes }: { attributes: Readonly<Record<string, string>> }) => {
        await system.time.advance(1);
        if (random() < 0.2) throw new Error(`failure ${++failures}`);
        handled.push(Number(attributes['ptk-seq']));
      };
      const processes = Array.from({ length: 3 }, () => process()(handle));
      const numbers = Array.from({ length: 20 }, (_, index) => index + 1);
      let waiting = shuffled([...numbers, ...numbers], random);
      for (let rounds = 0; waiting.length > 0 && rounds < 500; rounds++) {
        const deliveries = waiting.map(async (sequence, index) => {
          const verdict = await processes[index % 3]?.(numbered(sequence), context());
          return verdict?.kind === 'ack' ? [] : [sequence];
        });
        waiting = shuffled((await settled(system, Promise.all(deliveries))).flat(), random);
        await system.time.advance(backOffMs(1));
      }
      expect(handled).toEqual(numbers);
      expect(failures).toBeGreaterThan(0);
      expect(await cursor()).toMatchObject({ last: 20, runId: '' });
    },
  );

  test('moves the cursor only once the handler is done', async () => {
    const { system, process, cursor } = fifoProcesses();
    const hold = gate();
    const first = process()(() => hold.opened)(numbered(1), context());
    await system.time.advance(500);
    expect(await cursor()).toMatchObject({ last: 0, by: 1, started: 1 });
    expect(await process()(recording())(numbered(2), context())).toEqual(nack('early', 100));
    hold.open();
    expect(await first).toEqual(ack('processed'));
    expect(await cursor()).toMatchObject({ last: 1, runId: '' });
  });

  test('keeps the cursor when the handler throws, and frees the stream for the next delivery', async () => {
    const { system, process, cursor } = fifoProcesses();
    const handle = recording(new Error('boom'));
    expect(await process()(handle)(numbered(1), context())).toEqual(nack('failed'));
    expect(await cursor()).toMatchObject({ last: 0, runId: '', attempts: 1 });
    await system.time.advance(backOffMs(1));
    expect(await process()(handle)(numbered(1), context())).toEqual(ack('processed'));
    expect(await cursor()).toMatchObject({ last: 1, attempts: 0 });
    expect(handle.runs).toEqual([1, 1]);
  });

  test('if two processes receive the next message, one runs it and the other nacks', async () => {
    const { system, process } = fifoProcesses();
    const hold = gate();
    let runs = 0;
    const handle = () => {
      runs += 1;
      return hold.opened;
    };
    const both = [
      process()(handle)(numbered(1), context()),
      process()(handle)(numbered(1), context()),
    ];
    await system.time.advance(0);
    expect(await Promise.race(both)).toEqual(nack('inProgress', 3_000));
    hold.open();
    expect((await Promise.all(both)).map(({ reason }) => reason).sort()).toEqual([
      'inProgress',
      'processed',
    ]);
    expect(runs).toBe(1);
  });

  test('the lease of a killed process expires by the store’s clock', async () => {
    const { system, records, process, cursor } = fifoProcesses();
    void process({ store: dying(records) })(() => new Promise(() => {}))(numbered(1), context());
    const handle = recording();
    const ahead = {
      ...system,
      clock: { ...system.clock, nowMs: () => system.clock.nowMs() + 60_000 },
    };
    await system.time.advance(leaseMs - 1);
    expect(await process({ system: ahead })(handle)(numbered(1), context())).toEqual(
      nack('inProgress', 1),
    );
    await system.time.advance(1);
    expect(await process()(handle)(numbered(1), context())).toEqual(ack('processed'));
    expect(handle.runs).toEqual([1]);
    expect(await cursor()).toMatchObject({ last: 1 });
  });

  test('a process that loses its lease is aborted and cannot advance the cursor', async () => {
    const { system, records, process, cursor } = fifoProcesses();
    const hold = gate();
    let isCutOff = false;
    const store: RecordStore<Cursor> = {
      get: records.get,
      put: (...args) =>
        isCutOff
          ? Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'cut off'))
          : records.put(...args),
    };
    let signal: AbortSignal | undefined;
    const outlived = process({ store })(async (_, context) => {
      signal = context.signal;
      isCutOff = true;
      await hold.opened;
    })(numbered(1), context());
    await system.time.advance(leaseMs - 1);
    expect(signal?.aborted).toBe(false);
    await system.time.advance(1);
    expect(signal?.aborted).toBe(true);
    const second = gate();
    const next = process()(() => second.opened)(numbered(1), context());
    await system.time.advance(0);
    isCutOff = false;
    hold.open();
    expect(await settled(system, outlived)).toEqual(nack('leaseLost'));
    expect(await cursor()).toMatchObject({ last: 0, by: 1, attempts: 1 });
    second.open();
    expect(await settled(system, next)).toEqual(ack('processed'));
    expect(await cursor()).toMatchObject({ last: 1, attempts: 0 });
  });

  test.each<[string, (StoreFault | 'none')[]]>([
    ['the response to the claim', ['answer-lost']],
    ['the claim itself', ['failed']],
    ['the response to the claim, whose retry then conflicts', ['own-conflict']],
    ['the response to the commit', ['none', 'answer-lost']],
    ['the commit itself', ['none', 'failed']],
    ['the response to the commit, whose retry then conflicts', ['none', 'own-conflict']],
    ['both responses and the first commit', ['answer-lost', 'failed', 'answer-lost']],
  ])('runs and advances once although the store loses %s', async (_, faults) => {
    const { system, records, process, cursor } = fifoProcesses();
    const handle = recording();
    const store = faultyStore(records, faults);
    expect(await settled(system, process({ store })(handle)(numbered(1), context()))).toEqual(
      ack('processed'),
    );
    expect(await process()(handle)(numbered(1), context())).toEqual(ack('old'));
    expect(await cursor()).toMatchObject({ last: 1, runId: '' });
    expect(handle.runs).toEqual([1]);
  });

  test('a store outage after the claim nacks the message, which reruns after the lease', async () => {
    const { system, records, process } = fifoProcesses();
    const handle = recording();
    expect(
      await settled(system, process({ store: dying(records) })(handle)(numbered(1), context())),
    ).toEqual(nack('storeUnavailable'));
    expect(await process()(handle)(numbered(1), context())).toMatchObject(nack('inProgress'));
    await system.time.advance(leaseMs);
    expect(await process()(handle)(numbered(1), context())).toEqual(ack('processed'));
    expect(handle.runs).toEqual([1, 1]);
  });

  test('a store timeout nacks the message without running the handler', async () => {
    const { system, process } = fifoProcesses();
    const handle = recording();
    expect(
      await settled(system, process({ store: silentStore() })(handle)(numbered(1), context())),
    ).toEqual(nack('storeUnavailable'));
    expect(handle.runs).toEqual([]);
  });
});
