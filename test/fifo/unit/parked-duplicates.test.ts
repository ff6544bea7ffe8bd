import { expect, test, vi } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { nackWithWait } from '../../../src/shared/core/delivery.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { waitFor } from '../../../src/shared/core/wait.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { dedupIdOf } from '../../../src/shared/dedup/run.ts';
import { cursorKeyOf } from '../../../src/shared/fifo/cursor.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { memoryFifoStore, memoryRecordStore } from '../../../src/testing/memory.ts';
import { connectFifo } from '../../support/setups/connect-fifo.ts';
import { context, numbered } from '../../support/setups/memory-fifo-processes.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const hourMs = 3_600_000;
const range = (first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, index) => first + index);

/**
 * Sets up a stream whose message 1 is done, and whose message 2 has waited for 20 days. By default,
 * handled keys are remembered for only 8 days.
 */
async function waitingStream(first: Record<string, string> = {}, ttlSeconds = 691_200) {
  const system = manualSystem();
  const parts = { consumer: 'c', system, log: silentLog };
  const records = memoryRecordStore<DedupRecord>(system.clock);
  const store = memoryFifoStore(system.clock);
  const runs: number[] = [];
  const newWorker = () =>
    connectFifo({
      ...parts,
      store,
      deadLetters: keptDeadLetters(),
      options: { holdMs: 0 },
    })(
      createDedup({ ...parts, store: records, options: { ttlSeconds } })(async ({ attributes }) =>
        runs.push(Number(attributes['ptk-seq'])) === 2
          ? nackWithWait(waitFor(480 * hourMs))
          : undefined,
      ),
    );
  const fifo = newWorker();
  const deliver = (seq: number, attributes = {}) =>
    fifo({ ...numbered(seq, attributes), publishTimeMs: system.clock.nowMs() }, context());
  const sweepHourly = async (hours: number, worker = () => fifo) => {
    for (const _ of range(1, hours)) {
      await system.time.advance(hourMs);
      await worker().sweep();
    }
  };
  await deliver(1, first);
  await deliver(2);
  return { store, records, runs, deliver, sweepHourly, newWorker, system };
}

test.each([
  ['directly behind the head', [], []],
  ['behind a long backlog', range(3, 50), []],
  ['behind a gap', [], [3, 4]],
])(
  'a duplicate that is parked %s for longer than the TTL does not run',
  async (_, parked, late) => {
    const { runs, deliver, sweepHourly } = await waitingStream();
    const seq = 3 + parked.length + late.length;
    for (const one of parked) await deliver(one);
    await deliver(seq, { 'ptk-key': 'k1' });
    await sweepHourly(500);
    for (const one of [...late, seq + 1]) await deliver(one);
    expect(runs).toEqual([1, 2, 2, ...parked, ...late, seq + 1]);
  },
);

test('a long-parked duplicate of a derived key is still recognised by its sender', async () => {
  const sentBy = (sender: string) => ({ 'ptk-key': 'k>0', 'ptk-sender': sender });
  const { runs, deliver, sweepHourly } = await waitingStream(sentBy('first'));
  await deliver(3, sentBy('second'));
  await deliver(4, sentBy('first'));
  await sweepHourly(500);
  expect(runs).toEqual([1, 2, 2, 3]);
});

test('a parked message costs two record reads a day, and no write unless it is a duplicate', async () => {
  const { records, deliver, sweepHourly } = await waitingStream();
  await deliver(3);
  const [gets, puts] = [vi.spyOn(records, 'get'), vi.spyOn(records, 'put')];
  await sweepHourly(11);
  expect(gets).not.toHaveBeenCalled();
  await sweepHourly(240);
  expect(gets).toHaveBeenCalledTimes(2 * 20);
  expect(puts).not.toHaveBeenCalled();
});

test('a blocked stream is checked twice a day, however many workers sweep it', async () => {
  const { store, sweepHourly, newWorker } = await waitingStream();
  const key = cursorKeyOf('c', numbered(1).attributes['ptk-stream'] ?? '');
  const { record, version } = (await store.get(key)) ?? expect.unreachable();
  const blocked = { seq: 2, sinceMs: 0, reason: 'attempts' } as never;
  await store.put(key, { ...record, blocked }, version, 'forever');
  const reads = vi.spyOn(store, 'ahead');
  await sweepHourly(49, newWorker);
  expect(reads).toHaveBeenCalledTimes(4);
});

test('a slow check does not lengthen the wait of a stream', async () => {
  const { store, system, sweepHourly } = await waitingStream({}, 400_000);
  const dueAtMs = system.clock.nowMs() + 480 * hourMs;
  await system.time.advance(478.5 * hourMs);
  vi.spyOn(store, 'ahead').mockImplementationOnce(() => system.time.advance(3_000).then(() => []));
  const postpone = vi.spyOn(store, 'postpone');
  await sweepHourly(1);
  expect(postpone.mock.lastCall?.[1]).toBe(dueAtMs);
});

test('a check that fails continues at the next sweep', async () => {
  const { store, sweepHourly } = await waitingStream();
  const reads = vi.spyOn(store, 'ahead').mockRejectedValueOnce(new Error('unavailable'));
  await sweepHourly(15);
  expect(reads).toHaveBeenCalledTimes(2);
});

test('an unreadable record does not keep other messages from being checked', async () => {
  const { records, runs, deliver, sweepHourly } = await waitingStream();
  for (const seq of range(3, 50)) await deliver(seq, seq === 50 ? { 'ptk-key': 'k1' } : {});
  const { get } = records;
  vi.spyOn(records, 'get').mockImplementation(async (id) => {
    if (id !== dedupIdOf({ consumer: 'c', key: 'k30' })) return get(id);
    throw new ToolkitError('RECORD_UNREADABLE', 'not a record');
  });
  await sweepHourly(500);
  expect(runs).toEqual([1, 2, ...range(2, 49)]);
});

test('a record from before the TTL was raised is extended in time', async () => {
  const { records, runs, deliver, sweepHourly } = await waitingStream({}, 8_640_000);
  const id = dedupIdOf({ consumer: 'c', key: 'k1' });
  const { record, version } = (await records.get(id)) ?? expect.unreachable();
  await records.put(id, { ...record, ttlMs: 48 * hourMs }, version, 48 * hourMs);
  await deliver(3, { 'ptk-key': 'k1' });
  await deliver(4);
  await sweepHourly(500);
  expect(runs).toEqual([1, 2, 2, 4]);
});
