import { type Firestore, Timestamp } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { firestoreVersionedDocuments } from '../../../src/documents/firestore.ts';
import type { VersionedDocuments } from '../../../src/documents/versioned.ts';
import { versionedDocumentsContract } from '../../../src/testing/contracts/versioned-documents.ts';
import { memoryVersionedDocuments } from '../../../src/testing/memory-documents.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { secondFirestore } from '../../support/databases/second-firestore.ts';

type Order = { readonly [field: string]: unknown };

const databases = await firestoreDatabases();
const { projectId, client } = databases.open();
const db = client();
const second = secondFirestore(databases, projectId);

const adapters: readonly [string, VersionedDocuments<Order>][] = [
  ['memory', memoryVersionedDocuments<Order>()],
  ['firestore', firestoreVersionedDocuments<Order>(db, 'orders')],
  [
    'firestore, of a second copy of the client',
    firestoreVersionedDocuments<Order>(second.db, 'second'),
  ],
];

describe.each(adapters)('VersionedDocuments: %s', (_, documents) =>
  versionedDocumentsContract({ test }, () => documents),
);

describe('VersionedDocuments: firestore alone', () => {
  const documents = firestoreVersionedDocuments<Order>(db, 'orders');

  test('a document keeps the instant at which it was created', async () => {
    await documents.save('kept', { total: 1 }, 'absent');
    const before = await db.doc('orders/kept').get();
    await documents.save('kept', { total: 2 }, (await documents.load('kept'))?.version ?? '');
    const after = await db.doc('orders/kept').get();
    expect([after.createTime, after.get('total')]).toEqual([before.createTime, 2]);
  });

  test.each(['a/b', 'a/b/c', '/', '.', '..', '__id__'])(
    'an id that no document can have is refused: %s',
    async (id) => {
      await expect(documents.load(id)).rejects.toMatchObject({ code: 'MALFORMED_MESSAGE' });
      await expect(documents.save(id, { total: 1 }, 'absent')).rejects.toMatchObject({
        code: 'MALFORMED_MESSAGE',
      });
    },
  );

  test('a document over 1 MiB is refused for good', async () => {
    await expect(
      documents.save('large', { text: 'x'.repeat(1_048_577) }, 'absent'),
    ).rejects.toMatchObject({ code: 'REFUSED' });
  });

  test.each([14, 4])('a load that fails with code %i is retryable', async (code) => {
    const get = () => Promise.reject(Object.assign(new Error('down'), { code }));
    const down = { collection: () => ({ doc: () => ({ get }) }) } as unknown as Firestore;
    await expect(firestoreVersionedDocuments(down, 'orders').load('x')).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
    });
  });

  test('the second copy of the client has its own Timestamp class', () => {
    expect(second.copy.Timestamp).not.toBe(Timestamp);
  });
});
