import { describe, expect, test, vi } from 'vitest';
import { firestoreFifoStore } from '../../../src/shared/backends/firestore/fifo.ts';
import { hash } from '../../../src/shared/core/message.ts';
import { type Cursor, cursorKeyOf, freshCursor } from '../../../src/shared/fifo/cursor.ts';
import { type FifoStore, parkedFor, type StreamPosition } from '../../../src/shared/fifo/store.ts';
import { fifoStoreContract } from '../../../src/testing/contracts/fifo-store.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { memoryFifoStore } from '../../../src/testing/memory.ts';
import { collected } from '../../support/data/collected.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { secondFirestore } from '../../support/databases/second-firestore.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const second = secondFirestore(databases, databases.open().projectId);
let opened = 0;
const blocked = { seq: 8, reason: 'attempts', sinceMs: 1_767_225_600_000 } as const;
const cursor = (rev: number, changes: Partial<Cursor> = {}): Cursor => ({
  ...freshCursor(100, 1),
  rev,
  last: 7,
  runId: `run-${rev}`,
  by: 8,
  started: 8,
  leaseMs: 500,
  attempts: 2,
  ...changes,
});
const key = cursorKeyOf('c', 's');
const at = (seq: number, changes: Partial<StreamPosition> = {}): StreamPosition => ({
  consumer: 'c',
  stream: 's',
  epoch: 100,
  seq,
  ...changes,
});
const message = testMessage({
  messageId: 'm',
  data: Buffer.from([0, 255, 128]),
  attributes: { 'ptk-key': 'k', at: 'noon' },
});
const parked = (place: StreamPosition, parkedAtMs = 1_000) =>
  parkedFor(place, message, 'early', parkedAtMs, 60_000);

describe.each<[string, () => FifoStore]>([
  ['memory', () => memoryFifoStore(system.clock)],
  // Only `test:search` runs these tests with a second copy of the Firestore client. `storeContract`
  // already runs them with the usual client.
  ...searchSize<[string, () => FifoStore][]>({
    usual: [],
    search: [
      [
        'Firestore, by a second copy of its client',
        () => firestoreFifoStore(second.db, system.clock, `second-${++opened}-`),
      ],
    ],
  }),
])('FifoStore in %s', (_, open) => fifoStoreContract({ test }, open));

describe('ptk-parked in Firestore', () => {
  test('matches the documented storage format', async () => {
    const db = databases.open().client();
    const store = firestoreFifoStore(db, system.clock, 'x-');
    await store.park(parked(at(8, { consumer: 'a/b', stream: 'o.1' })));
    const [document] = (await db.collection('x-ptk-parked').get()).docs;
    expect(document?.id).toBe(`${hash('a%2Fb~o%2E1')}~100~0000000000000008`);
    expect(document?.data()).toMatchObject({
      consumer: 'a/b',
      stream: 'o.1',
      epoch: 100,
      seq: 8,
      reason: 'early',
      shard: expect.any(Number),
    });
    expect(document?.get('parkedAt').toMillis()).toBe(1_000);
    expect(document?.get('dueAt').toMillis()).toBe(61_000);
  });

  test('is swept from a varying first stream, so that interrupted sweeps starve no stream', async () => {
    const store = firestoreFifoStore(databases.open().client(), system.clock);
    const streams = ['order-1', 'order-2', 'order-3', 'order-4'];
    for (const stream of streams) await store.park(parked(at(8, { stream })));
    const firsts = new Set<string | undefined>();
    for (let sweep = 0; sweep < 30; sweep++) {
      const due = (await collected(store.due('c', 61_000 + sweep))).map(({ stream }) => stream);
      expect(due.toSorted()).toEqual(streams);
      firsts.add(due[0]);
    }
    expect([...firsts].sort()).toEqual(streams);
  });

  test('costs reads per stream and per runnable message, not per parked message', async () => {
    const db = databases.open().client();
    const store = firestoreFifoStore(db, system.clock);
    const streams = Array.from({ length: 10 }, (_, index) => `s${index}`);
    const numbers = Array.from({ length: 30 }, (_, index) => 8 + 2 * index);
    for (const stream of streams)
      await Promise.all(numbers.map((seq) => store.park(parked(at(seq, { stream })))));
    const get = vi.spyOn(Object.getPrototypeOf(db.collection('any').limit(1)), 'get');
    const read = async (work: Promise<unknown>) => {
      await work;
      const found = await Promise.all(get.mock.results.splice(0).map(({ value }) => value));
      return found.reduce((count, { size }) => count + size, 0);
    };
    try {
      expect(await read(collected(store.due('c', 61_000)))).toBeLessThanOrEqual(
        2 + 2 * streams.length,
      );
      expect(await read(store.ahead(at(8, { stream: 's0' }), 2))).toBe(1);
    } finally {
      get.mockRestore();
    }
  });

  test('the time at which a stream was blocked is stored as a timestamp', async () => {
    const db = databases.open().client();
    const store = firestoreFifoStore(db, system.clock);
    await store.put(key, cursor(1, { blocked }), 'absent', 'forever');
    const stored = (await db.doc(`ptk-cursors/${key}`).get()).get('blocked');
    expect({ ...stored, since: stored.since.toMillis() }).toEqual({
      seq: 8,
      reason: 'attempts',
      since: blocked.sinceMs,
    });
  });

  test('the largest message that a publisher accepts can be parked, with added attributes', async () => {
    const store = firestoreFifoStore(databases.open().client(), system.clock);
    const attributes = Object.fromEntries(
      Array.from({ length: 90 }, (_, index) => [`${index}`.padEnd(256, '"'), '"'.repeat(1_024)]),
    );
    const data = Buffer.alloc(1_040_000 - 90 * 1_280 - 1_024);
    const place = at(8, { consumer: 'c'.repeat(256), stream: 's'.repeat(1_024) });
    await store.park(
      parkedFor(
        place,
        testMessage({ data, attributes, orderingKey: 's'.repeat(1_024) }),
        'early',
        1_000,
        60_000,
      ),
    );
    expect(await store.ahead(place, 1)).toMatchObject([{ attributes }]);
  });

  test('a message that a document cannot hold is refused before it is sent', async () => {
    const store = firestoreFifoStore(databases.open().client(), system.clock);
    const large = parkedFor(
      at(8),
      testMessage({ data: Buffer.alloc(1_040_001) }),
      'early',
      1_000,
      60_000,
    );
    await expect(store.park(large)).rejects.toMatchObject({ code: 'MESSAGE_TOO_LARGE' });
    await expect(
      store.beside({ unpark: [], park: large }).put(key, cursor(1), 'absent', 'forever'),
    ).rejects.toMatchObject({
      code: 'MESSAGE_TOO_LARGE',
    });
  });
});
