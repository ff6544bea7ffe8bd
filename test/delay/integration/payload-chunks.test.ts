import { describe, expect, test } from 'vitest';
import { firestorePayloadStore } from '../../../src/shared/backends/firestore/payloads.ts';
import { payloadRef } from '../../../src/shared/delay/payloads.ts';
import { payloadOf } from '../../../src/testing/contracts/payload-store.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const bytes = payloadOf(1_000_001);
const ref = payloadRef('ab', bytes);

function setUp() {
  const db = databases.open().client();
  const stored = async () =>
    (await db.collection('ptk-payloads').get()).docs.map((document) => document.data());
  /** Writes the payload as a version with a different chunk size would. */
  const cut = async (chunkBytes: number, chunks: (index: number) => boolean = () => true) => {
    const of = Math.ceil(bytes.length / chunkBytes);
    for (let index = 0; index < of; index++) {
      const part = bytes.subarray(index * chunkBytes, (index + 1) * chunkBytes);
      const fields = { v: 1, bytes: part, sha256: ref.sha256, of, expireAt: new Date(0) };
      if (chunks(index)) await db.doc(`ptk-payloads/ab~${index}`).set(fields);
    }
  };
  return { db, store: firestorePayloadStore(db, system.clock), stored, cut };
}

describe('a payload in chunks of another size', () => {
  test.each([150_000, 1_000_001])(
    'of %i bytes can be read, extended and removed',
    async (chunkBytes) => {
      const { store, stored, cut } = setUp();
      await cut(chunkBytes);
      expect(bytes.equals((await store.get(ref)) ?? Buffer.alloc(0))).toBe(true);
      const before = await stored();
      await store.put(ref, bytes, 60_000);
      const after = await stored();
      expect(after.map(({ bytes: part, of }) => [part.length, of])).toEqual(
        before.map(({ bytes: part, of }) => [part.length, of]),
      );
      for (const { expireAt } of after)
        expect(expireAt.toMillis()).toBeGreaterThan(system.clock.nowMs());
      await store.remove(ref);
      expect(await stored()).toEqual([]);
    },
  );

  test('is completed with the same chunk size if a chunk is missing', async () => {
    const { store, stored, cut } = setUp();
    await cut(400_000, (index) => index !== 1);
    expect(await store.get(ref)).toBeUndefined();
    await store.put(ref, bytes, 60_000);
    expect((await stored()).map(({ bytes: part }) => part.length)).toEqual([
      400_000, 400_000, 200_001,
    ]);
    expect(bytes.equals((await store.get(ref)) ?? Buffer.alloc(0))).toBe(true);
  });
});

test('a payload of a later format is neither read, written nor removed', async () => {
  const { db, store, stored } = setUp();
  await store.put(ref, bytes, 60_000);
  await Promise.all([0, 1].map((chunk) => db.doc(`ptk-payloads/ab~${chunk}`).update({ v: 2 })));
  const before = await stored();
  const unreadable = {
    code: 'RECORD_UNREADABLE',
    message: expect.stringContaining('is of format 2; this version reads format 1'),
  };
  await expect(store.get(ref)).rejects.toMatchObject(unreadable);
  await expect(store.put(ref, bytes, 90_000)).rejects.toMatchObject(unreadable);
  await store.remove(ref);
  expect(await stored()).toEqual(before);
});
