import { FieldValue, GeoPoint, Timestamp } from '@google-cloud/firestore';
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import {
  codeOf,
  embeddedFirestore,
  withFirestore,
  withRawFirestore,
} from '../../../support/clients/firestore-targets.ts';

const emulator = await embeddedFirestore();
const { target } = emulator;
afterEach(() => emulator.reset());
afterAll(() => emulator.stop());

describe('Firestore inspection: embedded', () => {
  test(
    'a document and a collection are read as plain values, by a path or a whole name',
    withFirestore(target, async (db, projectId) => {
      const at = new Date(1_700_000_000_123);
      const data = {
        n: 7,
        big: 2n ** 60n,
        half: 0.5,
        none: null,
        yes: true,
        text: 'x',
        list: [1, { a: 2 }],
        bytes: Buffer.from('b'),
      };
      const special = { at: Timestamp.fromDate(at), place: new GeoPoint(1, 2), ref: db.doc('c/b') };
      await db.doc('c/a').set({ ...data, ...special });
      await db.doc('c/b').set({ vector: FieldValue.vector([1, 2]) });
      await db.doc('c/a/below/x').set({});
      const root = `projects/${projectId}/databases/(default)/documents`;
      expect(emulator.document('c/a')).toEqual({
        ...data,
        at,
        place: { latitude: 1, longitude: 2 },
        ref: `${root}/c/b`,
      });
      expect(emulator.document(`${root}/c/b`)).toEqual({ vector: [1, 2] });
      expect(Object.keys(emulator.collection('c'))).toEqual(['a', 'b']);
      expect(emulator.collection(`${root}/c/a/below`)).toEqual({ x: {} });
      expect([emulator.document('c/none'), emulator.collection('none')]).toEqual([undefined, {}]);
      expect(emulator.documentCount()).toBe(3);
    }),
  );

  test(
    'a collection is read in parts, each after the last document of the one before',
    withFirestore(target, async (db, projectId) => {
      for (const id of ['b', 'd', 'a', 'c', 'e']) await db.doc(`c/${id}`).set({ id });
      await db.doc('c/a/below/x').set({});
      const ids = (part: Parameters<typeof emulator.collection>[1]) =>
        Object.keys(emulator.collection('c', part));
      expect(ids({ limit: 2 })).toEqual(['a', 'b']);
      await db.doc('c/aa').set({});
      await db.doc('c/b').delete();
      expect(ids({ after: 'b', limit: 2 })).toEqual(['c', 'd']);
      expect(ids({ after: 'd', limit: 2 })).toEqual(['e']);
      expect(ids({ after: 'd' })).toEqual(['e']);
      const root = `projects/${projectId}/databases/(default)/documents`;
      expect(emulator.collections()).toEqual([`${root}/c`]);
      expect(emulator.collections('c/a')).toEqual([`${root}/c/a/below`]);
    }),
  );

  test('a path is rejected if its database is ambiguous or its document id is missing', async () => {
    for (const project of ['one', 'two']) {
      await withFirestore({ ...target, projectId: project }, (db) =>
        db
          .doc('c/a')
          .create({ project })
          .then(() => {}),
      )();
    }
    expect(() => emulator.document('c/a')).toThrow(
      '"c/a" may be in any of projects/one/databases/(default), projects/two/databases/(default)',
    );
    expect(emulator.document('projects/two/databases/(default)/documents/c/a')).toEqual({
      project: 'two',
    });
    expect(() => emulator.document('projects/one/databases/(default)/documents/c')).toThrow(
      'lacks a document id',
    );
  });

  test(
    'documents read are counted as production bills them',
    withFirestore(target, async (db) => {
      const read = async (call: () => Promise<unknown>) => {
        const before = emulator.documentReads();
        await call();
        return emulator.documentReads() - before;
      };
      const items = db.collection('items');
      const writing = db.bulkWriter();
      for (let n = 0; n < 1_001; n++) void writing.create(items.doc(`${n}`), { n });
      expect(await read(() => writing.close())).toBe(0);
      expect(await read(() => items.doc('0').get())).toBe(1);
      expect(await read(() => db.getAll(items.doc('0'), items.doc('none')))).toBe(2);
      expect(await read(() => items.where('n', '<', 7).select('n').get())).toBe(7);
      expect(await read(() => items.orderBy('n').offset(3).limit(4).get())).toBe(7);
      expect(await read(() => items.where('n', '<', 0).get())).toBe(1);
      expect(await read(() => items.count().get())).toBe(2);
      expect(await read(() => items.where('n', '<', 0).count().get())).toBe(1);
      expect(await read(() => items.listDocuments())).toBe(1_001);
      const listen = () =>
        new Promise<void>((resolve) => {
          const stop = items.limit(5).onSnapshot(() => {
            stop();
            resolve();
          });
        });
      expect(await read(listen)).toBe(5);
    }),
  );

  test(
    'usage is counted per collection id, including no-op writes; refused commits separately',
    withFirestore(target, async (db) => {
      const [billed, nested] = [db.doc('billed/a'), db.doc('billed/a/nested/b')];
      await billed.set({ n: 1 });
      await db.batch().set(billed, { n: 1 }).delete(nested).commit();
      await expect(db.batch().set(nested, {}).create(billed, {}).commit()).rejects.toThrow(
        'already exists',
      );
      await db.runTransaction(async (transaction) => {
        await transaction.getAll(billed, nested);
        transaction.update(billed, { n: 2 });
      });
      await db.collectionGroup('nested').get();
      expect(emulator.usage()).toMatchObject({
        billed: { reads: 1, writes: 3, deletes: 0, refused: 1 },
        nested: { reads: 2, writes: 0, deletes: 1, refused: 1 },
      });
      // Bytes: 7 + 2 + 16 for the name, 2 + 8 for the field, and 32 of overhead per document.
      expect(emulator.storedBytes().billed).toBe(67);
    }),
  );

  test(
    'transactions count as live until they end',
    withRawFirestore(target, async (raw, database) => {
      const [first] = await raw('BeginTransaction', { database });
      await raw('BeginTransaction', { database });
      expect(emulator.liveTransactions()).toBe(2);
      await raw('Rollback', { database, transaction: first?.transaction });
      expect(emulator.liveTransactions()).toBe(1);
    }),
  );

  test(
    'a reset clears documents and transactions, and fails a waiting commit',
    withRawFirestore(target, async (raw, database) => {
      const name = `${database}/documents/c/a`;
      const writes = [{ update: { name } }];
      await raw('Commit', { database, writes });
      const [begun] = await raw('BeginTransaction', { database });
      const transaction = begun?.transaction;
      await raw('BatchGetDocuments', { database, documents: [name], transaction });
      const waiting = codeOf(raw('Commit', { database, writes: [{ delete: name }] }));
      await expect.poll(() => emulator.waitingCommits()).toBe(1);
      emulator.reset();
      expect(await waiting).toBe('UNAVAILABLE');
      expect([
        emulator.documentCount(),
        emulator.liveTransactions(),
        emulator.waitingCommits(),
      ]).toEqual([0, 0, 0]);
      await expect(raw('Commit', { database, transaction, writes })).rejects.toThrow(
        'transaction has expired',
      );
      expect(emulator.documentCount()).toBe(0);
    }),
  );
});
