import { expect, test, vi } from 'vitest';
import { firestoreDeadLetterStore } from '../../../../src/shared/backends/firestore/dead-letters.ts';
import { deadLetterRecordOf } from '../../../support/databases/contracts/dead-letter-store.ts';
import { firestoreDatabases } from '../../../support/databases/firestore-databases.ts';
import { patientSystem } from '../../../support/time/patient-system.ts';

const databases = await firestoreDatabases();

async function storeWith(keys: readonly string[]) {
  const db = databases.open().client();
  const store = firestoreDeadLetterStore(db, patientSystem.clock);
  await Promise.all(
    keys.map((key, at) =>
      store.put(`d${1_000 + at}`, deadLetterRecordOf({ key }), 'absent', 60_000),
    ),
  );
  const requests = vi.spyOn(db as never as { requestStream(): unknown }, 'requestStream');
  const count = async (key: string) =>
    (await store.page({ state: 'dead', consumer: 'billing', key }, 20)).length;
  return { requests, count };
}

test('concurrent lookups of dead letters by key share a query, except those that find one', async () => {
  const { requests, count } = await storeWith(['b']);
  expect(await Promise.all(['a', 'b', 'c', 'c'].map(count))).toEqual([0, 1, 0, 0]);
  expect(requests).toHaveBeenCalledTimes(2);
  expect(await count('b')).toBe(1);
  expect(requests).toHaveBeenCalledTimes(3);
});

test('a key with many dead letters hides none of another key', async () => {
  const { count } = await storeWith([...Array<string>(100).fill('a'), 'b']);
  expect(await Promise.all(['a', 'b', 'c'].map(count))).toEqual([20, 1, 0]);
});
