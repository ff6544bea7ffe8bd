import { afterAll, beforeAll, expect, test } from 'vitest';
import { startEmulator } from '../../../src/emulator/server.ts';
import { firestoreStore } from '../../../src/shared/backends/firestore/store.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { type Planted, writeDocuments } from '../../support/data/full-console.ts';
import { patientSystem } from '../../support/time/patient-system.ts';

const emulator = await startEmulator({ production: true });
const db = firestoreClient(emulator.firestore.address, 'shop');
const { inspect, streams } = firestoreStore(db, patientSystem.clock);
afterAll(() => db.terminate().then(emulator.close));

/** Two outbox entries in this state: one in a stream, and one without a stream. */
const entries = (key: string, state: string, fields = {}): Planted[] => [
  [`ptk-outbox/${key}`, { v: 1, key, state, stream: 's', ...fields }],
  [`ptk-outbox/~${key}`, { v: 1, key: `~${key}`, state, stream: '', ...fields }],
];
const rejected = ['b', 'd', '~b', '~d'];

// Stores finished outbox entries in every format that a released version has written.
beforeAll(() =>
  writeDocuments(db, [
    ...['a1', 'a2', 'a3', 'c'].flatMap((key) => entries(key, 'published', { nextAttemptAt: null })),
    ...entries('a4', 'published'),
    ...entries('a5', 'published', { nextAttemptAt: 'never' }),
    ...entries('a6', 'dead', { nextAttemptAt: 'never' }),
    ...['b', 'd'].flatMap((key) => entries(key, 'dead', { nextAttemptAt: null })),
  ]),
);

test('only pending entries count as unpublished, and give the outbox its age', async () => {
  expect(await inspect.begin().countPendingEntries(100)).toEqual({ count: 0, isMore: false });
  await writeDocuments(db, entries('e', 'pending', { nextAttemptAt: new Date() }));
  const sinceMs = (await db.doc('ptk-outbox/e').get()).createTime?.toMillis();
  expect(await inspect.begin().countPendingEntries(100)).toMatchObject({ count: 2, sinceMs });
});

test.each([1, 2, 3, 4])(
  'pages of %i refused entries list each once, and no other entry',
  async (size) => {
    const pages = [await inspect.begin().deadEntries(size)];
    for (const { next } of pages)
      if (next) pages.push(await inspect.begin().deadEntries(size, next));
    expect(pages.flatMap(({ rows }) => rows.map(({ key }) => key))).toEqual(rejected);
    expect(pages).toHaveLength(Math.ceil(rejected.length / size));
  },
);

test('published entries do not hide rejected entries from the relay', async () => {
  expect((await streams.rejected?.(3))?.map(({ id }) => id)).toEqual(rejected.slice(0, 3));
});

test('the list of refused entries does not read the published entries without a stream', async () => {
  const queries = inspect.begin();
  await queries.deadEntries(50);
  const publishedInStream = 4;
  expect(queries.summary().reads).toBe(rejected.length + publishedInStream);
});
