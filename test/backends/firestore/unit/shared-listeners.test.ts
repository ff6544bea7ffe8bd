import { expect, test } from 'vitest';
import { listenerRanges } from '../../../../src/shared/backends/firestore/decide.ts';
import { firestoreRetryStore } from '../../../../src/shared/backends/firestore/retries.ts';
import type { RetryRecord } from '../../../../src/shared/failures/retries/store.ts';
import { virtualService } from '../../../support/setups/memory-runtimes.ts';

const hourMs = 3_600_000;
const ownerOf = (index: number) => ({ consumer: 'c', subscription: `s${index}` });

/** Starts 40 watches on the retry store, each for the retries of a different owner id. */
async function watching() {
  const { start, settled, advance } = virtualService();
  const worker = start({ relay: false });
  const store = firestoreRetryStore(worker.firestore, worker.clock);
  const reports: unknown[] = Array(40).fill('no report');
  const stops = reports.map((_, index) =>
    store.watch(
      ownerOf(index),
      (dueAtMs) => (reports[index] = dueAtMs),
      () => (reports[index] = 'error'),
    ),
  );
  await advance(1_000);
  const put = async (index: number, dueAtMs: number) => {
    const id = `${index}-${dueAtMs}`;
    const record = { ...ownerOf(index), rev: 1, runId: '', queue: '', dueAtMs } as RetryRecord;
    await settled(store.put(id, record, 'absent', 'forever'));
    return () => settled(worker.firestore.doc(`ptk-retries/${id}`).delete());
  };
  return { worker, reports, stops, put, advance, store, settled };
}

test('a backlog, even of another service, hides no subscription’s due work', async () => {
  const { worker, reports, put } = await watching();
  expect([worker.listeners, new Set(reports)]).toEqual([1, new Set([undefined])]);
  for (let index = 40; index < 45; index++) await put(index, 5);
  expect(new Set(reports)).toEqual(new Set([undefined]));
  worker.reads = 0;
  for (let index = 40; index < 45; index++) await put(index, 4);
  expect(worker.reads).toBe(0);
  for (const index of reports.keys()) {
    await put(index, 100 + index);
    expect(reports[index]).toBe(100 + index);
  }
  expect(worker.listeners).toBe(40);
});

test('listeners merge again when their records are gone, and close with the last watch', async () => {
  const { worker, stops, put, advance } = await watching();
  for (const remove of [await put(3, 1), await put(7, 1), await put(50, 1)]) await remove();
  await advance(hourMs);
  expect(worker.listeners).toBe(1);
  worker.reads = 0;
  for (const stop of stops) stop();
  await advance(2 * hourMs);
  expect([worker.listeners, worker.reads]).toEqual([0, 0]);
});

test('what a silent listener has missed is reported within an hour', async () => {
  const { worker, reports, put, advance } = await watching();
  await put(3, 9);
  worker.isDeaf = true;
  for (const index of [3, 7, 50]) await put(index, 5);
  expect([reports[3], reports[7]]).toEqual([9, undefined]);
  await advance(hourMs);
  expect([reports[3], reports[7]]).toEqual([5, 5]);
});

test('a failed check is reported to every watch', async () => {
  const { worker, reports, advance } = await watching();
  worker.afterCall = () => Promise.reject(new Error('unavailable'));
  await advance(hourMs);
  expect([worker.listeners, new Set(reports)]).toEqual([0, new Set(['error'])]);
});

test('a query for due records starts at its lower bound', async () => {
  const { put, store, settled } = await watching();
  for (const dueAtMs of [4, 5]) await put(0, dueAtMs);
  expect(await settled(store.due(ownerOf(0), 9, 5))).toEqual(['0-5']);
});

test('ranges follow the byte order of UTF-8', () => {
  expect(listenerRanges(['😀', '\uffee', 'a'], new Set(['b']))).toEqual([
    { first: 'a', last: 'a' },
    { first: '\uffee', last: '😀' },
  ]);
});
