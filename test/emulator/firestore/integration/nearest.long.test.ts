import { FieldValue, type Query, type VectorQueryOptions } from '@google-cloud/firestore';
import { afterAll, describe, expect, test } from 'vitest';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import {
  codeOf,
  embeddedFirestore,
  fill,
  firestoreTargets,
  idsIn,
  onWire,
  withFirestore,
  withRawFirestore,
} from '../../../support/clients/firestore-targets.ts';
import { statement } from '../../../support/clients/targets.ts';

const fields = [
  { fieldPath: 'kind', order: 'ASCENDING' },
  { fieldPath: '__name__', order: 'ASCENDING' },
  { fieldPath: 'v', vectorConfig: { dimension: 2, flat: {} } },
];
const emulator = await embeddedFirestore();
const strict = await embeddedFirestore(manualTime(), {
  indexes: { indexes: [{ collectionGroup: 'c', queryScope: 'COLLECTION', fields }] },
});
afterAll(() => Promise.all([emulator.stop(), strict.stop()]));

const at = (...items: number[]) => ({ v: FieldValue.vector(items) });
const near = (query: Query, options: Partial<VectorQueryOptions> = {}) =>
  query.findNearest({
    vectorField: 'v',
    queryVector: [2, 0],
    distanceMeasure: 'EUCLIDEAN',
    limit: 10,
    ...options,
  });

for (const target of firestoreTargets(emulator)) {
  describe.concurrent(`Firestore's vector search: ${target.name}`, () => {
    statement(
      target,
      103,
      'vectors of the same dimension come nearest first, by each measure, within filter, threshold and limit',
      withFirestore(target, async (db) => {
        const c = await fill(db, {
          a: at(0, 0),
          b: { ...at(8, 8), kind: 1 },
          c: at(5, 0),
          d: at(2, 1),
          wide: at(2, 0, 0),
          list: { v: [2, 0] },
        });
        const { docs } = await near(c, { distanceResultField: 'far' }).get();
        expect(docs.map((doc) => `${doc.id} ${doc.get('far')}`)).toEqual([
          'd 1',
          'a 2',
          'c 3',
          'b 10',
        ]);
        expect(await idsIn(near(c, { distanceMeasure: 'COSINE' }))).toEqual(['c', 'd', 'b', 'a']);
        expect(
          await idsIn(near(c, { distanceMeasure: 'DOT_PRODUCT', distanceThreshold: 10 })),
        ).toEqual(['b', 'c']);
        expect(await idsIn(near(c, { distanceThreshold: 2 }))).toEqual(['d', 'a']);
        expect(await idsIn(near(c, { limit: 1 }))).toEqual(['d']);
        expect(await idsIn(near(c.where('kind', '==', 1), { limit: 1 }))).toEqual(['b']);
        expect((await c.doc('d').get()).get('far')).toBeUndefined();
      }),
    );

    statement(
      target,
      103,
      'more than 1,000 neighbours, a reserved field, and a limit, offset or cursor of the query are refused',
      withFirestore(target, (db) =>
        withRawFirestore(target, async (raw) => {
          const c = db.collection('c');
          const cut = [c.limit(1), c.offset(1), c.orderBy('a').startAt(1)].map((query) =>
            near(query),
          );
          for (const search of [
            near(c, { limit: 1_001 }),
            near(c, { distanceResultField: '__a__' }),
            ...cut,
          ])
            expect(await codeOf(raw('RunQuery', onWire(search)))).toBe('INVALID_ARGUMENT');
        })(),
      ),
    );
  });
}

test(
  'in strict mode a search needs a vector index of its filter and dimension',
  withFirestore(strict.target, async (db) => {
    const ofKind = db.collection('c').where('kind', '==', 1);
    expect(await codeOf(near(ofKind).get())).toBe('OK');
    expect(await codeOf(near(ofKind, { queryVector: [1] }).get())).toBe('FAILED_PRECONDITION');
    await expect(near(db.collection('c')).get()).rejects.toThrow(
      '"fields":[{"fieldPath":"v","vectorConfig":{"dimension":2,"flat":{}}}]',
    );
  }),
);
