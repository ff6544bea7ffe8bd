import type { Firestore } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { firestoreFifoStore } from '../../../../src/shared/backends/firestore/fifo.ts';
import { parkedFor } from '../../../../src/shared/fifo/store.ts';
import { testMessage } from '../../../../src/testing/doubles.ts';
import { collected } from '../../../support/data/collected.ts';
import { firestoreDatabases } from '../../../support/databases/firestore-databases.ts';

const databases = await firestoreDatabases();
const [minuteMs, hourMs] = [60_000, 3_600_000];

/**
 * Opens the store under test. `add` writes a record as another process would, and `due` lists the
 * records that are due by the given time.
 */
type Open = (
  db: Firestore,
  clock: { nowMs(): number },
) => {
  add(id: string, dueAtMs: number): Promise<unknown>;
  due(untilMs: number): Promise<string[]>;
};

const parked: Open = (db, clock) => {
  const [store, other] = [firestoreFifoStore(db, clock), firestoreFifoStore(db, clock)];
  return {
    add: (stream, dueAtMs) =>
      other.park(
        parkedFor({ consumer: 'c', stream, epoch: 1, seq: 2 }, testMessage(), 'early', dueAtMs, 0),
      ),
    async due(untilMs) {
      // A scan for another consumer must not affect the scan for the consumer `c`.
      await collected(store.due('other', untilMs));
      return (await collected(store.due('c', untilMs))).map(({ stream }) => stream);
    },
  };
};

describe('scans of parked messages', () => {
  const begin = () => {
    const time = { atMs: Date.now(), nowMs: () => time.atMs };
    return { time, ...parked(databases.open().client(), time) };
  };

  test.each([10 * minuteMs, -1])(
    'skip records far older than the last scan until the clock has moved by %i ms',
    async (movedMs) => {
      const { time, add, due } = begin();
      expect(await due(time.atMs)).toEqual([]);
      await add('old', time.atMs - hourMs);
      expect([await due(time.atMs), await due(time.atMs)]).toEqual([[], []]);
      time.atMs += movedMs;
      expect([await due(time.atMs), await due(time.atMs)]).toEqual([['old'], ['old']]);
    },
  );

  test('include a periodic full scan, despite partial scans in between', async () => {
    const { time, add, due } = begin();
    await due(time.atMs);
    await add('old', time.atMs - hourMs);
    time.atMs += 6 * minuteMs;
    await due(time.atMs);
    time.atMs += 6 * minuteMs;
    expect(await due(time.atMs)).toEqual(['old']);
  });

  test('find a record committed 270 s late, even after a scan that looked ahead', async () => {
    const { time, add, due } = begin();
    await due(time.atMs + hourMs);
    const { readTime } = await databases.open().client().doc('any/thing').get();
    await add('late', readTime.toMillis() - 270_000);
    expect(await due(time.atMs)).toEqual(['late']);
  });
});
