import {
  AggregateField,
  type CollectionReference,
  FieldPath,
  type Firestore,
  type Query,
} from '@google-cloud/firestore';
import { afterAll, describe, expect } from 'vitest';
import {
  embeddedFirestore,
  firestoreTargets,
  withFirestore,
  withRawFirestore,
} from '../../../support/clients/firestore-targets.ts';
import { statement } from '../../../support/clients/targets.ts';

const emulator = await embeddedFirestore();
afterAll(() => emulator.stop());

const documents = {
  a: { g: 1 },
  b: { x: 1000, y: 1, g: 1 },
  c: { x: 100, y: 2, g: 1 },
  d: { x: 10, y: 3, g: 2 },
  e: { x: 1, y: 4, g: 1 },
};
const id = FieldPath.documentId();
const sum = AggregateField.sum('x');
const sumOf = async (query: Query) => (await query.aggregate({ sum }).get()).data().sum;

async function filled(db: Firestore): Promise<CollectionReference> {
  const all = db.collection('c');
  await Promise.all(Object.entries(documents).map(([name, fields]) => all.doc(name).set(fields)));
  return all;
}

describe.each(firestoreTargets(emulator))('Firestore aggregations: $name', (target) => {
  statement(
    target,
    123,
    'limit and offset count documents that have the aggregated fields, in the order of those fields',
    withFirestore(target, async (db) => {
      const all = await filled(db);
      expect({
        limit: await sumOf(all.limit(2)),
        offset: await sumOf(all.offset(2)),
        equality: await sumOf(all.where('g', '==', 1).limit(2)),
        inequality: await sumOf(all.where('g', '>', 0).limit(2)),
        choice: await sumOf(all.where('x', 'in', [1000, 10]).limit(1)),
        descending: await sumOf(all.orderBy('g', 'desc').limit(2)),
        cursor: await sumOf(all.orderBy('g').startAt(1).limit(2)),
        ownOrder: await sumOf(all.orderBy('x', 'desc').orderBy(id, 'desc').limit(2)),
      }).toEqual({
        limit: 11,
        offset: 1100,
        equality: 101,
        inequality: 101,
        choice: 10,
        descending: 1010,
        cursor: 101,
        ownOrder: 1100,
      });

      // With several aggregations, `limit` takes the documents sorted by the aggregated fields in
      // name order (`x`, then `y`), whatever the order of the aggregations.
      const several = all.limit(2).aggregate({
        y: AggregateField.sum('y'),
        x: AggregateField.average('x'),
        count: AggregateField.count(),
      });
      expect((await several.get()).data()).toEqual({ y: 7, x: 5.5, count: 2 });
    }),
  );

  statement(
    target,
    123,
    'an aggregated field cannot follow the document name',
    withFirestore(target, async (db) => {
      const all = await filled(db);
      const afterSnapshot = all.orderBy('g').startAfter(await all.doc('b').get());
      for (const query of [
        all.orderBy(id),
        all.where(id, '>', 'b'),
        all.where(id, 'in', ['b', 'c']),
        afterSnapshot,
      ])
        await expect(sumOf(query)).rejects.toMatchObject({
          code: 3,
          details: expect.stringContaining('has fields [x] after __name__'),
        });
      expect((await all.orderBy(id).limit(2).count().get()).data().count).toBe(2);
    }),
  );

  statement(
    target,
    124,
    'aliases are unique, missing ones are numbered from 1, and there is at least one aggregation',
    withRawFirestore(target, async (raw, database) => {
      const structuredQuery = { from: [{ collectionId: 'c' }] };
      const answerTo = (...aggregations: object[]) =>
        raw('RunAggregationQuery', {
          parent: `${database}/documents`,
          structuredAggregationQuery: { structuredQuery, aggregations },
        });
      const [total, unnamed] = [{ alias: 'total', count: {} }, { count: {} }];
      await expect(answerTo(total, total)).rejects.toThrow(
        'Aggregation aliases contain duplicate alias: total',
      );
      await expect(answerTo()).rejects.toThrow('Aggregations can not be empty');
      const aggregateFields = { total: {}, field_1: {}, field_2: {} };
      expect(await answerTo(total, unnamed, unnamed)).toMatchObject([
        { result: { aggregateFields } },
      ]);
    }),
  );
});
