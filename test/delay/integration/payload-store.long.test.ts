import type { Firestore } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { firestorePayloadStore } from '../../../src/shared/backends/firestore/payloads.ts';
import { errorCodeOf } from '../../../src/shared/core/errors.ts';
import { hash } from '../../../src/shared/core/message.ts';
import type { PayloadStore } from '../../../src/shared/core/ports.ts';
import { payloadRef } from '../../../src/shared/delay/payloads.ts';
import { payloadOf, payloadStoreContract } from '../../../src/testing/contracts/payload-store.ts';
import { memoryPayloadStore } from '../../../src/testing/memory-delays.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { secondFirestore } from '../../support/databases/second-firestore.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const second = secondFirestore(databases, databases.open().projectId);
let opened = 0;

const stores: [string, () => PayloadStore][] = [
  ['memory', memoryPayloadStore],
  [
    'Firestore, by a second copy of its client',
    () => firestorePayloadStore(second.db, system.clock, `second-${++opened}-`),
  ],
];

// Most runs test only the first store, because `storeContract` already runs these tests on
// Firestore with the usual client.
describe.each(searchSize({ usual: stores.slice(0, 1), search: stores }))(
  'PayloadStore: %s',
  (_, open) => payloadStoreContract({ test }, open),
);

describe.each(stores)('the id of a payload in %s', (_, open) => {
  test.each([
    ['', 'the id of a payload is empty'],
    ['a\ud800', 'the id of a payload holds a lone surrogate'],
    ['a'.repeat(1_499), 'a document id of 1501 bytes is needed; at most 1500 are allowed'],
  ])('the id %j is refused', async (id, message) => {
    const [store, wrong] = [open(), payloadRef(id, payloadOf(10))];
    const refused = { code: 'MALFORMED_MESSAGE', message };
    await expect(store.put(wrong, payloadOf(10), 60_000)).rejects.toMatchObject(refused);
    await expect(store.get(wrong)).rejects.toMatchObject(refused);
    await expect(store.remove(wrong)).rejects.toMatchObject(refused);
  });

  test('the longest id is taken', async () => {
    const [store, longest] = [open(), payloadRef('a'.repeat(1_498), payloadOf(10))];
    await store.put(longest, payloadOf(10), 60_000);
    expect(await store.get(longest)).toBeDefined();
  });
});

const bytes = payloadOf(2_000_001);
const ref = payloadRef('ab', bytes);
const part = payloadOf(10);
const small = payloadRef('ab', part);

function setUp() {
  const { client, projectId } = databases.open();
  const db = client();
  const time = manualTime(Date.UTC(2026, 0, 1));
  const store = firestorePayloadStore(db, time);
  const failCommits = (kind: 'answer-lost' | 'fail-before', times: number) =>
    databases.emulator.faults.add({ kind, rpc: 'Firestore.Commit', resource: projectId, times });
  return { db, time, store, failCommits, keptUntil: () => keptUntil(db) };
}

/** The expiry time of each stored chunk, in order. */
async function keptUntil(db: Firestore): Promise<string[]> {
  const { docs } = await db.collection('ptk-payloads').get();
  return docs.map((document) => document.get('expireAt').toDate().toISOString());
}

describe('ptk-payloads in Firestore', () => {
  test('matches the documented storage format', async () => {
    const { db, time } = setUp();
    await firestorePayloadStore(db, time, 'x-').put(ref, bytes, 60_000);
    const { docs } = await db.collection('x-ptk-payloads').get();
    expect(docs.map(({ id }) => id)).toEqual(['ab~0', 'ab~1', 'ab~2']);
    expect(docs.map((document) => document.get('bytes').length)).toEqual([1_000_000, 1_000_000, 1]);
    for (const document of docs) {
      const { bytes: _, expireAt, ...fields } = document.data();
      expect(fields).toEqual({ v: 1, of: 3, sha256: ref.sha256 });
      expect(expireAt.toDate().toISOString()).toBe('2026-01-01T00:01:00.000Z');
    }
  });

  test('an empty payload is one empty chunk', async () => {
    const { db, store } = setUp();
    await store.put(payloadRef('ab', new Uint8Array()), new Uint8Array(), 60_000);
    const [document, ...more] = (await db.collection('ptk-payloads').get()).docs;
    expect([document?.id, document?.get('bytes').length, document?.get('of'), more]).toEqual([
      'ab~0',
      0,
      1,
      [],
    ]);
    expect(document?.get('sha256')).toBe(hash(''));
  });

  test('remove deletes every chunk', async () => {
    const { db, store } = setUp();
    const large = payloadOf(5_000_001);
    await store.put(payloadRef('ab', large), large, 60_000);
    expect((await db.collection('ptk-payloads').listDocuments()).length).toBe(6);
    await store.remove(payloadRef('ab', large));
    expect((await db.collection('ptk-payloads').listDocuments()).length).toBe(0);
  });

  test('a repeated put keeps the later of the two expiry times', async () => {
    const { time, store, keptUntil } = setUp();
    const each = (instant: string) => [instant, instant, instant];
    await store.put(ref, bytes, 60_000);
    await store.put(ref, bytes, 59_999);
    expect(await keptUntil()).toEqual(each('2026-01-01T00:01:00.000Z'));
    await time.advance(10_000);
    await store.put(ref, bytes, 50_001);
    expect(await keptUntil()).toEqual(each('2026-01-01T00:01:00.001Z'));
    await store.put(ref, bytes, 1_000);
    expect(await keptUntil()).toEqual(each('2026-01-01T00:01:00.001Z'));
    const others = payloadOf(2_000_001, 2);
    await store.put(payloadRef('ab', others), others, 1_000);
    expect(await keptUntil()).toEqual(each('2026-01-01T00:01:00.001Z'));
  });

  test('an expiry beyond the year 9999 is capped at Firestore’s latest timestamp', async () => {
    const { store, keptUntil } = setUp();
    await store.put(small, part, 253_402_300_799_999);
    expect(await keptUntil()).toEqual(['9999-12-31T23:59:59.999Z']);
  });

  test('an expired payload is readable until deleted', async () => {
    const { time, store } = setUp();
    await store.put(ref, bytes, 60_000);
    await time.advance(120_000);
    expect((await store.get(ref))?.length).toBe(2_000_001);
  });

  test('a put does not shorten the expiry set by a concurrent put', async () => {
    const { db, time, store, keptUntil } = setUp();
    await store.put(small, part, 60_000);
    const slow = slowReader(db, () => store.put(small, part, 90_000));
    await firestorePayloadStore(slow, time).put(small, part, 60_001);
    expect(await keptUntil()).toEqual(['2026-01-01T00:01:30.000Z']);
  });

  test('a chunk that is deleted during a put is recreated', async () => {
    const { db, time, store } = setUp();
    await store.put(small, part, 60_000);
    const slow = slowReader(db, () => store.remove(small));
    await firestorePayloadStore(slow, time).put(small, part, 60_001);
    expect([...((await store.get(small)) ?? [])]).toEqual([...part]);
  });
});

describe('an incomplete or corrupt payload', () => {
  test.each(
    searchSize({ usual: [[[0]], [[1, 2]]], search: [[[0]], [[1]], [[2]], [[0, 1]], [[1, 2]]] }),
  )('without the chunks %j reads as missing, and is repaired by a put', async (missing) => {
    const { db, store } = setUp();
    await store.put(ref, bytes, 60_000);
    for (const chunk of missing) await db.doc(`ptk-payloads/ab~${chunk}`).delete();
    expect(await store.get(ref)).toBeUndefined();
    await store.put(ref, bytes, 60_000);
    expect(bytes.equals((await store.get(ref)) ?? Buffer.alloc(0))).toBe(true);
  });

  test.each<[string, string, object]>([
    [
      'a flipped bit in the first chunk',
      'ab~0',
      { bytes: flipped(bytes.subarray(0, 1_000_000), 499_999) },
    ],
    ['a flipped bit in the last byte', 'ab~2', { bytes: flipped(bytes.subarray(2_000_000), 0) }],
    ['a chunk without its last byte', 'ab~1', { bytes: bytes.subarray(1_000_000, 1_999_999) }],
    ['a chunk of another payload', 'ab~1', { sha256: hash('other') }],
    ['a wrong chunk count', 'ab~1', { of: 2 }],
    ['bytes that are text', 'ab~1', { bytes: 'text' }],
    ['no bytes', 'ab~2', { bytes: null }],
    ['an expiry that is not a timestamp', 'ab~1', { bytes: 'text', expireAt: 'never' }],
  ])('with %s reads as missing, and is repaired by a put', async (_, id, changes) => {
    const { db, store, keptUntil } = setUp();
    await store.put(ref, bytes, 60_000);
    await db.doc(`ptk-payloads/${id}`).update(changes);
    expect(await store.get(ref)).toBeUndefined();
    await store.put(ref, bytes, 60_000);
    expect(bytes.equals((await store.get(ref)) ?? Buffer.alloc(0))).toBe(true);
    expect(new Set(await keptUntil())).toEqual(new Set(['2026-01-01T00:01:00.000Z']));
  });

  test('with swapped chunks reads as missing', async () => {
    const { db, store } = setUp();
    await store.put(ref, bytes, 60_000);
    await db.doc('ptk-payloads/ab~0').update({ bytes: bytes.subarray(1_000_000, 2_000_000) });
    await db.doc('ptk-payloads/ab~1').update({ bytes: bytes.subarray(0, 1_000_000) });
    expect(await store.get(ref)).toBeUndefined();
  });
});

describe('when Firestore calls fail', () => {
  test.each(
    searchSize({ usual: [3], search: [1, 3] }).flatMap((times) =>
      (['answer-lost', 'fail-before'] as const).map((kind) => [kind, times] as const),
    ),
  )('put and remove succeed despite the fault %s, %i times', async (kind, times) => {
    const { store, failCommits, keptUntil } = setUp();
    failCommits(kind, times);
    await store.put(ref, bytes, 60_000);
    expect(bytes.equals((await store.get(ref)) ?? Buffer.alloc(0))).toBe(true);
    failCommits(kind, times);
    await store.put(ref, bytes, 60_001);
    expect(new Set(await keptUntil())).toEqual(new Set(['2026-01-01T00:01:00.001Z']));
    failCommits(kind, times);
    await store.remove(ref);
    expect(await keptUntil()).toEqual([]);
  });

  /**
   * A fake client that rejects every call with `code`, except for reads, which return a document
   * with `fields`.
   */
  function rejectingClient(code: number, fields: Record<string, unknown> = {}): Firestore {
    const refuse = async () => {
      throw Object.assign(new Error('refused'), { code });
    };
    const there = { get: (field: string) => fields[field], updateTime: {} };
    const document = {
      path: 'ptk-payloads/ab~0',
      create: refuse,
      update: refuse,
      delete: refuse,
      get: async () => there,
    };
    return { collection: () => ({ doc: () => document }), getAll: refuse } as unknown as Firestore;
  }

  test.each([4, 7, 8, 13, 14])(
    'each call is STORE_UNAVAILABLE when it is refused with the code %i',
    async (code) => {
      const store = firestorePayloadStore(rejectingClient(code), system.clock);
      const unavailable = {
        code: 'STORE_UNAVAILABLE',
        message: expect.stringMatching(/^Firestore: refused/),
      };
      await expect(store.put(small, part, 60_000)).rejects.toMatchObject(unavailable);
      await expect(store.get(small)).rejects.toMatchObject(unavailable);
      await expect(store.remove(small)).rejects.toMatchObject(unavailable);
    },
  );

  test.each([
    [60_000, 'stored'],
    [60_001, 'STORE_UNAVAILABLE'],
  ])(
    'with a chunk kept for 60000 ms and writes failing, a put for %i ms ends as %s',
    async (keepMs, ended) => {
      const time = manualTime();
      const untilMs = time.nowMs() + 60_000;
      const db = rejectingClient(6, {
        bytes: part,
        sha256: small.sha256,
        of: 1,
        expireAt: { toMillis: () => untilMs },
      });
      const put = firestorePayloadStore(db, time).put(small, part, keepMs);
      expect(await put.then(() => 'stored', errorCodeOf)).toBe(ended);
    },
  );

  test('a put fails after five conflicts on a chunk', async () => {
    const store = firestorePayloadStore(rejectingClient(10), system.clock);
    await expect(store.put(small, part, 60_000)).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
      message: 'Firestore: ptk-payloads/ab~0 was changed concurrently in each of 5 attempts',
    });
  });
});

/** A client that runs `others` after its first document read, to simulate concurrent writers. */
function slowReader(db: Firestore, others: () => Promise<void>): Firestore {
  let reads = 0;
  const documentOf = (path: string) => {
    const document = db.doc(path);
    const get = async () => {
      const snapshot = await document.get();
      if (++reads === 1) await others();
      return snapshot;
    };
    return {
      path,
      get,
      create: document.create.bind(document),
      update: document.update.bind(document),
    };
  };
  return {
    collection: (name: string) => ({ doc: (id: string) => documentOf(`${name}/${id}`) }),
  } as unknown as Firestore;
}

function flipped(part: Buffer, at: number): Buffer {
  const changed = Buffer.from(part);
  changed[at] = (changed[at] ?? 0) ^ 1;
  return changed;
}
