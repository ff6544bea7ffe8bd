import {
  AggregateField,
  type CollectionReference,
  FieldPath,
  FieldValue,
  Filter,
  type Query,
} from '@google-cloud/firestore';
import { afterAll, describe, expect } from 'vitest';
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

const emulator = await embeddedFirestore();
afterAll(() => emulator.stop());

const id = FieldPath.documentId();
const numbers = (length: number) => Array.from({ length }, (_, index) => index);
const onFields = (query: Query, count: number, op: '==' | '>') =>
  numbers(count).reduce((all, n) => all.where(`f${n}`, op, 1), query);
const contains = (field: string) => Filter.where(field, 'array-contains', 1);
const isOne = (field: string) => Filter.where(field, '==', 1);

/** For each limit, a query that exceeds it and a query that is just within it. */
const limitsOf = (
  c: CollectionReference,
): Record<string, readonly [refused: Query, taken?: Query]> => ({
  'two array-contains': [
    c.where(contains('a')).where(contains('b')),
    c.where(Filter.or(contains('a'), contains('b'))),
  ],
  'array-contains-any beside one': [
    c.where(contains('a')).where('a', 'array-contains-any', [2]),
    c.where(contains('a')).where(contains('a')),
  ],
  'array-contains inside and outside or': [
    c.where(contains('a')).where(Filter.or(contains('b'), isOne('d'))),
  ],
  'two !=': [
    c.where('a', '!=', 1).where('b', '!=', null),
    c.where('a', '!=', 1).where('b', 'in', [1]),
  ],
  'not-in with !=': [
    c.where('a', 'not-in', [1]).where('b', '!=', 1),
    c.where('a', 'not-in', [1]).where(contains('b')),
  ],
  'not-in with in': [c.where('a', 'not-in', [1]).where('b', 'in', [1])],
  'not-in with array-contains-any': [
    c.where('a', 'not-in', [1]).where('b', 'array-contains-any', [1]),
  ],
  'not-in with or': [c.where('a', 'not-in', [1]).where(Filter.or(isOne('b'), isOne('d')))],
  disjunctions: [
    c.where('a', 'in', numbers(6)).where('b', 'in', numbers(6)),
    c.where('a', 'in', numbers(6)).where('b', 'in', [0, ...numbers(5)]),
  ],
  'fields with inequalities': [onFields(c, 11, '>'), onFields(c, 10, '>').where('f0', '<', 5)],
  'filters and orders': [onFields(c, 100, '==').orderBy('a'), onFields(c, 100, '==')],
  'filters and a parent': [
    onFields(c.doc('a').collection('d'), 100, '=='),
    onFields(c.doc('a').collection('d'), 99, '=='),
  ],
  'one order twice': [c.orderBy('a').orderBy('a', 'desc')],
  'an order behind the name': [c.orderBy(id).orderBy('a')],
  'an inequality behind the name': [
    c.where('a', '>', 1).orderBy(id),
    c.where('a', '>', 1).orderBy('a').orderBy(id),
  ],
  'an equal name with an inequality': [
    c.where(id, '==', 'a').where('a', '>', 1),
    c.where(id, '>', 'a').where('a', '>', 1),
  ],
  'a long text': [
    c.where('a', '==', 'ä'.repeat(750)),
    c.where('a', 'in', ['x'.repeat(1_499), 'y'.repeat(1_499)]),
  ],
  'long bytes': [
    c.where('a', 'in', [Buffer.alloc(1_501)]),
    c.where('a', '==', Buffer.alloc(1_500)),
  ],
  'a long vector': [
    c.where('a', '==', FieldValue.vector(numbers(188))),
    c.where('a', '==', FieldValue.vector(numbers(187))),
  ],
  'a reserved field': [c.where(isOne('__a__')), c.where(isOne('a.__type__'))],
  'a reserved id': [c.orderBy(id).startAt('__a__'), c.orderBy(id).startAt('x'.repeat(1_501))],
});

const vector = (values: object[]) => ({
  mapValue: {
    fields: { __type__: { stringValue: '__vector__' }, value: { arrayValue: { values } } },
  },
});

for (const target of firestoreTargets(emulator)) {
  describe.concurrent(`Firestore limits: ${target.name}`, () => {
    statement(
      target,
      97,
      'numeric ids come before all others, by their numbers; only documents have them',
      withFirestore(target, async (db) => {
        const ids = [
          '__id-9223372036854775808__',
          '__id-2__',
          '__id9__',
          '__id10__',
          '1',
          'Z',
          '__id9',
          'a',
        ];
        const c = await fill(db, Object.fromEntries(ids.toReversed().map((each) => [each, {}])));
        expect(await idsIn(c)).toEqual(ids);
        expect(await idsIn(c.where(id, '>', '__id9__'))).toEqual(ids.slice(3));
        for (const path of ['c/__id0__', 'c/__id09__', 'c/__id9223372036854775808__', '__id9__/a'])
          expect(await codeOf(db.doc(path).set({})), path).toBe('INVALID_ARGUMENT');
      }),
    );

    statement(
      target,
      97,
      'recursiveDelete leaves nothing of a collection, and all of its neighbour',
      withFirestore(target, async (db) => {
        const c = await fill(db, { 1: {}, Z: {}, a: {}, 'B/d/E': {} });
        await db.doc('c2/A').set({});
        await db.recursiveDelete(c);
        expect([
          await idsIn(c),
          await idsIn(db.collectionGroup('d')),
          await idsIn(db.collection('c2')),
        ]).toEqual([[], [], ['A']]);
      }),
    );

    statement(
      target,
      99,
      'a query beyond a limit is INVALID_ARGUMENT, and one at the limit is run',
      withFirestore(target, (db) =>
        withRawFirestore(target, async (raw) => {
          for (const [limit, [refused, taken]] of Object.entries(limitsOf(db.collection('c')))) {
            expect(await codeOf(raw('RunQuery', onWire(refused))), limit).toBe('INVALID_ARGUMENT');
            if (taken) expect(await codeOf(raw('RunQuery', onWire(taken))), limit).toBe('OK');
          }
          const sum = db.collection('c').aggregate({ sum: AggregateField.sum(id) });
          expect(await codeOf(raw('RunAggregationQuery', onWire(sum)))).toBe('INVALID_ARGUMENT');
        })(),
      ),
    );

    statement(
      target,
      99,
      'invalid raw queries that the Node client never sends are INVALID_ARGUMENT',
      withRawFirestore(target, async (raw, database) => {
        const parent = `${database}/documents`;
        const from = [{ collectionId: 'c' }];
        const by = (fieldPath: string) => ({ field: { fieldPath }, direction: 'ASCENDING' });
        const onName = (op: string, referenceValue: string) => ({
          fieldFilter: { field: { fieldPath: '__name__' }, op, value: { referenceValue } },
        });
        for (const query of [
          { orderBy: [by('a'), by('`a`')] },
          { orderBy: [by('__name__')], startAt: { values: [{ stringValue: 'a' }] } },
          { startAt: { values: [{ referenceValue: `${parent}/c/a` }] } },
          { where: onName('ARRAY_CONTAINS', `${parent}/c/a`) },
          { where: onName('EQUAL', `${parent}/c`) },
          { where: onName('EQUAL', 'projects/other/databases/(default)/documents/c/a') },
          { from: [{ allDescendants: true }], orderBy: [by('a')] },
        ])
          expect(
            await codeOf(raw('RunQuery', { parent, structuredQuery: { from, ...query } })),
            JSON.stringify(query),
          ).toBe('INVALID_ARGUMENT');
        for (const aggregation of [
          { count: { upTo: { value: -1 } } },
          { alias: '__a__', count: {} },
        ]) {
          const structuredAggregationQuery = {
            structuredQuery: { from },
            aggregations: [aggregation],
          };
          expect(
            await codeOf(raw('RunAggregationQuery', { parent, structuredAggregationQuery })),
          ).toBe('INVALID_ARGUMENT');
        }
      }),
    );

    statement(
      target,
      100,
      'a value outside what its type allows is not stored',
      withRawFirestore(target, async (raw, database) => {
        const written = (a: object) =>
          codeOf(
            raw('Commit', {
              database,
              writes: [{ update: { name: `${database}/documents/c/a`, fields: { a } } }],
            }),
          );
        const one = { doubleValue: 1 };
        const refused = [
          { arrayValue: { values: [vector([one])] } },
          ...[[], Array(2_049).fill(one), [{ integerValue: 1 }], [{ doubleValue: Number.NaN }]].map(
            vector,
          ),
          { geoPointValue: { latitude: 91 } },
          { timestampValue: { seconds: 253_402_300_800 } },
          { referenceValue: `${database}/documents/c` },
        ];
        expect(await Promise.all(refused.map(written))).toEqual(
          refused.map(() => 'INVALID_ARGUMENT'),
        );
        expect(await written(vector(Array(2_048).fill(one)))).toBe('OK');
      }),
    );

    statement(
      target,
      100,
      'arrayUnion brings no vector into an array',
      withFirestore(target, async (db) => {
        expect(
          await codeOf(db.doc('c/a').set({ all: FieldValue.arrayUnion(FieldValue.vector([1])) })),
        ).toBe('INVALID_ARGUMENT');
      }),
      { differs: 'lets arrayUnion put a vector into an array' },
    );

    statement(
      target,
      101,
      'long texts are sorted by their beginning alone',
      withFirestore(target, async (db) => {
        const long = 'x'.repeat(1_498);
        const c = await fill(db, {
          a: { s: `${long}x2` },
          b: { s: `${long}x1` },
          c: { s: `${long}2` },
          d: { s: `${long}1` },
        });
        expect(await idsIn(c.orderBy('s'))).toEqual(['d', 'c', 'a', 'b']);
        expect(await idsIn(c.orderBy('s').startAfter(await c.doc('a').get()))).toEqual(['b']);
      }),
    );

    statement(
      target,
      101,
      'in and array-contains-any match neither null nor NaN',
      withFirestore(target, async (db) => {
        const c = await fill(db, {
          a: { n: Number.NaN, all: [null, Number.NaN] },
          b: { n: 1, all: [1] },
        });
        expect(await idsIn(c.where('n', 'in', [Number.NaN, 1]))).toEqual(['b']);
        expect(await idsIn(c.where('all', 'array-contains-any', [null, Number.NaN, 1]))).toEqual([
          'b',
        ]);
      }),
    );

    statement(
      target,
      101,
      'the fields of inequalities sort by their names, not by their backticks',
      withFirestore(target, async (db) => {
        const c = await fill(db, { a: { m: 2, 'z z': 1 }, b: { m: 1, 'z z': 2 } });
        expect(await idsIn(c.where('z z', '>', 0).where('m', '>', 0))).toEqual(['b', 'a']);
      }),
    );
  });
}
