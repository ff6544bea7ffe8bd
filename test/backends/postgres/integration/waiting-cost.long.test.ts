import { afterAll, expect, onTestFinished, test } from 'vitest';
import { payloadRef } from '../../../../src/shared/delay/payloads.ts';
import type { StoredMessage } from '../../../../src/shared/failures/dead-letters/store.ts';
import type { RetryRecord } from '../../../../src/shared/failures/retries/store.ts';
import { deadLetterRecordOf } from '../../../support/databases/contracts/dead-letter-store.ts';
import { begun } from '../../../support/databases/postgres-connections.ts';
import { dropSchemas, newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import { emptyStore } from '../../../support/databases/postgres-stores.ts';
import { recordedClients } from '../support/busy-worker.ts';

afterAll(dropSchemas);

const ids = Array.from({ length: 8 }, (_, index) => `m${index}`);
const retry = (message: StoredMessage | null = null) =>
  ({ rev: 1, runId: '', consumer: 'c', subscription: 's', dueAtMs: 1, message }) as RetryRecord;

async function opened() {
  const { Client, sent } = recordedClients();
  /** The next statement that matches is applied, and its response is lost. */
  const losing: RegExp[] = [];
  class Losing extends Client {
    override query(...call: never[]): never {
      const response: Promise<unknown> = super.query(...call);
      if (!losing[0]?.test(sent.at(-1) ?? '')) return response as never;
      losing.shift();
      return response.then(() => Promise.reject(new Error('Connection terminated'))) as never;
    }
  }
  const world = await emptyStore({}, newPool({ Client: Losing }));
  const { retries } = world.store;
  sent.length = 0;
  return {
    ...world,
    retries,
    losing,
    /** The number of statements on a table since the last call. */
    statements: (table: string) => sent.splice(0).filter((text) => text.includes(table)).length,
    /** @returns the version of each retry */
    storeRetries: (): Promise<string[]> =>
      Promise.all(
        ids.map(async (id) => Object(await retries.put(id, retry(), 'absent', 'forever')).version),
      ),
    left: async (table: string) =>
      (await testPool().query(`select id from ${world.schema}.${table} order by id`)).rows.map(
        ({ id }) => id,
      ),
  };
}

test('concurrent retries are stored in one statement, which notifies other processes', async () => {
  const { schema, statements, storeRetries, left } = await opened();
  const listener = await testPool().connect();
  onTestFinished(() => listener.release(true));
  const heard: unknown[] = [];
  await listener.on('notification', ({ payload }) => heard.push(payload)).query(`listen ${schema}`);
  await storeRetries();
  expect(statements('.retries')).toBe(1);
  expect(await left('retries')).toEqual(ids);
  await expect.poll(() => heard).toEqual(['retries']);
});

test('concurrent deletes share a statement, and each needs the version of its own row', async () => {
  const { retries, statements, storeRetries, left } = await opened();
  const [shared = ''] = await storeRetries();
  const { version: changed } = Object(await retries.put('m1', retry(), shared, 'forever'));
  statements('');
  const removed = await Promise.all(
    [...ids, 'absent'].map((id) => retries.remove(id, id === 'm2' ? changed : shared)),
  );
  expect(statements('.retries')).toBe(1);
  expect(removed).toEqual([true, false, false, true, true, true, true, true, false]);
  expect(await left('retries')).toEqual(['m1', 'm2']);
});

test('a locked row holds up no other delete, and stays if its holder changes it', async () => {
  const { retries, schema, storeRetries, left } = await opened();
  const versions = await storeRetries();
  const { client, commit } = await begun();
  await client.query(`update ${schema}.retries set version = gen_random_uuid() where id = 'm0'`);
  const [locked, ...others] = ids.map((id, at) => retries.remove(id, versions[at] ?? ''));
  expect(await Promise.all(others).finally(commit)).not.toContain(false);
  expect(await locked).toBe(false);
  expect(await left('retries')).toEqual(['m0']);
});

test('after a shared delete has lost its response, every caller gets a result', async () => {
  const { retries, losing, storeRetries, left } = await opened();
  const versions = await storeRetries();
  losing.push(/^DELETE/);
  const removed = await Promise.all(ids.map((id, at) => retries.remove(id, versions[at] ?? '')));
  expect([losing, removed, await left('retries')]).toEqual([[], ids.map(() => false), []]);
});

test('among concurrent deletes, a large body leaves only with its own retry', async () => {
  const { store, retries, left } = await opened();
  const data = Buffer.from('large');
  const stored = await Promise.all(
    ids.slice(0, 2).map(async (id) => {
      const payload = payloadRef(`body-${id}`, data);
      const message = { data: null, payload } as StoredMessage;
      await store.payloads.put(payload, data, 60_000);
      const { version } = Object(await retries.put(id, retry(message), 'absent', 'forever'));
      return { id, message, version: id === 'm0' ? version : 'outdated' };
    }),
  );
  await Promise.all(stored.map(({ id, version, message }) => retries.remove(id, version, message)));
  expect([await left('retries'), await left('payloads')]).toEqual([['m1'], ['body-m1']]);
});

test('the marks of an earlier release are deleted in one statement', async () => {
  const { store, plantMark, statements, left } = await opened();
  for (const id of ids) await plantMark(id, id, 1);
  await Promise.all(ids.slice(1).map(store.taskMarks.remove));
  expect([statements('.task_marks'), await left('task_marks')]).toEqual([1, ['m0']]);
});

test('concurrent lookups of dead letters by key share a statement, except those that find one', async () => {
  const { store, statements } = await opened();
  const { deadLetters } = store;
  for (const [key, more] of Object.entries({
    m2: {},
    m3: { state: 'closed' },
    m4: { consumer: 'other' },
  } as const))
    await deadLetters.put(`of ${key}`, deadLetterRecordOf({ key, ...more }), 'absent', 60_000);
  const find = async (key: string) =>
    (await deadLetters.page({ state: 'dead', consumer: 'billing', key }, 20)).map(({ id }) => id);
  statements('');
  expect(await Promise.all(ids.map(find))).toEqual(ids.map((id) => (id === 'm2' ? ['of m2'] : [])));
  expect(statements('.dead_letters')).toBe(2);
  expect([await find('m2'), statements('.dead_letters')]).toEqual([['of m2'], 1]);
});
