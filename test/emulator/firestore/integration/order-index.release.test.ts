import { expect, test } from 'vitest';
import { seededRandom } from '../../../../src/emulator/core/faults.ts';
import { createDocuments } from '../../../../src/emulator/firestore/documents.ts';
import { planQuery, queryAmong, runQuery } from '../../../../src/emulator/firestore/query.ts';
import type {
  Filter,
  StructuredQuery,
} from '../../../../src/emulator/firestore/structured-query.ts';
import {
  type Fields,
  integerOf,
  nullOf,
  referenceOf,
  type StoredDocument,
  type Value,
} from '../../../../src/emulator/firestore/values.ts';
import { seed } from '../../../support/runner/seed.ts';

const parent = 'projects/p/databases/d/documents';
const text = (stringValue: string): Value => ({ valueType: 'stringValue', stringValue });
const document = (id: number, fields: Fields, step: number): StoredDocument => ({
  name: `${parent}/c/${id}`,
  fields,
  createdAtMicros: 0,
  updatedAtMicros: step,
});

test('the order index gives the same results as a full scan while documents change', () => {
  const random = seededRandom(seed);
  const below = (most: number) => Math.floor(random() * most);
  const pick = <T>(items: readonly T[]) => items[below(items.length)] as T;
  const value = () =>
    pick([
      () => integerOf(below(50)),
      () => integerOf(below(50)),
      () => text(pick(['a', 'b'])),
      () => nullOf(),
    ])();
  const draw = (): Fields => ({
    state: text('pending'),
    ...(random() < 0.9 && { n: value() }),
    m: integerOf(below(5)),
  });
  const fieldFilter = (fieldPath: string, op: string, held: Value): Filter => ({
    filterType: 'fieldFilter',
    fieldFilter: { field: { fieldPath }, op, value: held },
  });
  const inequalities = [
    'LESS_THAN',
    'LESS_THAN_OR_EQUAL',
    'GREATER_THAN',
    'GREATER_THAN_OR_EQUAL',
    'EQUAL',
  ];
  const query = (): StructuredQuery => {
    const orders = pick([['n'], ['n', 'm'], ['m', 'n'], ['__name__']]);
    const direction = pick(['ASCENDING', 'DESCENDING']);
    const first = (): Value =>
      orders[0] === '__name__' ? referenceOf(`${parent}/c/${below(3_000)}`) : value();
    const cursor = () => (random() < 0.4 ? { values: [first()], before: random() < 0.5 } : null);
    const filters = [
      fieldFilter('state', 'EQUAL', text('pending')),
      ...Array.from({ length: below(3) }, (_, index) =>
        fieldFilter(
          orders[0] ?? '',
          pick(index === 0 ? [...inequalities, 'NOT_EQUAL'] : inequalities),
          first(),
        ),
      ),
    ];
    return {
      select: null,
      from: [{ collectionId: 'c', allDescendants: false }],
      where: { filterType: 'compositeFilter', compositeFilter: { op: 'AND', filters } },
      orderBy: orders.map((fieldPath) => ({ field: { fieldPath }, direction })),
      startAt: cursor(),
      endAt: cursor(),
      offset: below(3),
      limit: { value: 1 + below(100) },
      findNearest: null,
    };
  };

  const documents = createDocuments(
    Array.from({ length: 3_000 }, (_, id) => document(id, draw(), 0)),
  );
  let sorted = 0;
  for (let step = 1; step <= 2_000; step++) {
    const id = below(5_000);
    const before = documents.get(`${parent}/c/${id}`);
    const after = random() < 0.3 ? undefined : document(id, draw(), step);
    documents.apply([{ name: `${parent}/c/${id}`, before, after }]);
    if (step % 10 !== 0) continue;
    const plan = planQuery(parent, query());
    if (documents.inOrder(plan)) sorted += 1;
    const seen = ({ rows, skipped, last }: ReturnType<typeof runQuery>) => [
      rows.map((row) => row.document.name),
      skipped,
      last?.document.name,
    ];
    expect(seen(runQuery(plan, documents))).toEqual(
      seen(queryAmong(plan, documents.scan(plan.scope))),
    );
  }
  expect(sorted).toBeGreaterThan(150);
});
