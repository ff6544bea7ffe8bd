import { type Firestore, Timestamp } from '@google-cloud/firestore';
import { afterAll, describe, expect, test } from 'vitest';
import { noJournal } from '../../../../src/emulator/core/journal.ts';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { createDatabase } from '../../../../src/emulator/firestore/database.ts';
import {
  databaseJournal,
  type KeptDatabase,
} from '../../../../src/emulator/firestore/journaled.ts';
import { integerOf, type Value } from '../../../../src/emulator/firestore/values.ts';
import {
  codeOf,
  embeddedFirestore,
  fill,
  firestoreTargets,
  withFirestore,
  withRawFirestore,
} from '../../../support/clients/firestore-targets.ts';
import { statement } from '../../../support/clients/targets.ts';

const emulator = await embeddedFirestore();
afterAll(() => emulator.stop());

const seenAt = (db: Firestore, readTime: Timestamp) =>
  db.runTransaction(
    async (transaction) => {
      const { docs } = await transaction.get(db.collection('c').orderBy('n'));
      return [(await transaction.get(db.doc('c/a'))).get('n'), docs.map(({ id }) => id).join('')];
    },
    { readOnly: true, readTime },
  );

for (const target of firestoreTargets(emulator)) {
  describe.concurrent(`Firestore's past: ${target.name}`, () => {
    statement(
      target,
      98,
      'what is deleted leaves the listings at once, while a read-only transaction still sees it',
      withFirestore(target, async (db) => {
        const c = await fill(db, { 'a/d/e': {} });
        await db.runTransaction(
          async (transaction) => {
            await transaction.get(c.doc('other'));
            await c.doc('a/d/e').delete();
            expect([(await db.listCollections()).length, (await c.listDocuments()).length]).toEqual(
              [0, 0],
            );
            expect((await transaction.get(c.doc('a/d/e'))).exists).toBe(true);
          },
          { readOnly: true },
        );
      }),
    );

    statement(
      target,
      102,
      'a read at an earlier time sees the documents of that time',
      withFirestore(target, async (db) => {
        const [a, b] = [db.doc('c/a'), db.doc('c/b')];
        const written = [await a.set({ n: 1 }), await b.set({ n: 2 }), await a.set({ n: 3 })];
        await a.delete();
        written.push(await b.set({ n: 4 }), await a.set({ n: 0 }));
        expect(await Promise.all(written.map(({ writeTime }) => seenAt(db, writeTime)))).toEqual([
          [1, 'a'],
          [1, 'ab'],
          [3, 'ba'],
          [undefined, 'b'],
          [0, 'ab'],
        ]);
      }),
    );

    statement(
      target,
      102,
      'a listing at an earlier read time returns the documents and collections of that time',
      withRawFirestore(target, async (raw, database) => {
        const parent = `${database}/documents`;
        const update = (path: string) => ({ update: { name: `${parent}/${path}` } });
        const [first] = await raw('Commit', { database, writes: [update('c/a/d/e')] });
        await raw('Commit', {
          database,
          writes: [{ delete: `${parent}/c/a/d/e` }, update('c/b/d/e'), update('later/a')],
        });
        const then = { parent, readTime: first?.commitTime };
        expect(
          await raw('ListDocuments', { ...then, collectionId: 'c', showMissing: true }),
        ).toMatchObject([{ documents: [{ name: `${parent}/c/a` }] }]);
        expect(await raw('ListCollectionIds', then)).toMatchObject([{ collectionIds: ['c'] }]);
      }),
    );

    statement(
      target,
      102,
      'a read time is whole microseconds, and at most an hour back',
      withRawFirestore(target, async (raw, database) => {
        const back = (seconds: number, nanos = 0) =>
          codeOf(
            raw('GetDocument', {
              name: `${database}/documents/c/a`,
              readTime: { seconds: Timestamp.now().seconds - seconds, nanos },
            }),
          );
        expect([await back(3_000), await back(3_000, 1), await back(3_700)]).toEqual([
          'NOT_FOUND',
          'INVALID_ARGUMENT',
          'FAILED_PRECONDITION',
        ]);
      }),
      { differs: 'reads further back than an hour' },
    );
  });
}

describe('retention of old versions', () => {
  const name = 'projects/p/databases/d';
  const document = `${name}/documents/c/a`;
  const opened = (kept?: KeptDatabase) => {
    const journal = databaseJournal(noJournal, name);
    const database = createDatabase({
      name,
      time: manualTime(20_000),
      journal,
      kept,
      lockTimeoutMs: 0,
      abortsNext: () => false,
    });
    const plain = {
      operation: 'update',
      updateMask: null,
      updateTransforms: [],
      currentDocument: null,
    } as const;
    const write = async (n: number, load: Value = integerOf(0)) =>
      (
        await database.commit(
          [{ ...plain, update: { name: document, fields: { n: integerOf(n), load } } }],
          Buffer.alloc(0),
        )
      ).commitTime;
    return { ...database, write };
  };
  const megabyte: Value = { valueType: 'bytesValue', bytesValue: Buffer.alloc(1_000_000) };

  test.each([
    ['10,000 versions', 10_000, undefined],
    ['8 MiB', 8, megabyte],
  ])(
    'beyond %s a read is refused, but live read-only transactions keep what they see',
    async (_, count, load) => {
      const { write, read, begin, rollback } = opened();
      const readTime = await write(0, load);
      for (let n = 1; n <= count; n++) await write(n, load);
      expect(read({ readTime }).get(document)?.fields.n).toEqual(integerOf(0));
      const options = { mode: 'readOnly', readOnly: { readTime } } as const;
      const [transaction, later] = [begin(options), begin(options)];
      await write(-1, load);
      expect(() => read({ readTime })).toThrow('too old for the embedded emulator');
      rollback(later);
      expect(read({ transaction }).get(document)?.fields.n).toEqual(integerOf(0));
    },
  );

  test('after a restart, reads reach back only to the last commit', () => {
    const { read } = opened({ name, committedAtMicros: 10_000_000, documents: [], outcomes: [] });
    expect(read({ readTime: { seconds: '10', nanos: 0 } }).get(document)).toBeUndefined();
    expect(() => read({ readTime: { seconds: '9', nanos: 0 } })).toThrow(
      'reads back to 1970-01-01T00:00:10.000Z',
    );
  });
});
