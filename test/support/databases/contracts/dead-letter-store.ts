import assert from 'node:assert/strict';
import { lazy } from '../../../../src/shared/core/lazy.ts';
import type {
  DeadLetterQuery,
  DeadLetterRecord,
  DeadLetterStore,
} from '../../../../src/shared/failures/dead-letters/store.ts';
import {
  assertStored,
  type ContractHooks,
  type OpenStore,
} from '../../../../src/testing/contracts/contract.ts';
import { recordTests } from '../../../../src/testing/contracts/record-store.ts';

const owner = { consumer: 'billing', subscription: 'orders' };
const keepMs = 60_000;

export const deadLetterRecordOf = (more: Partial<DeadLetterRecord>): DeadLetterRecord => ({
  v: 1,
  rev: 1,
  runId: '',
  opId: 'op',
  leaseMs: 0,
  state: 'dead',
  ...owner,
  key: 'key',
  stream: '',
  epoch: 0,
  seq: 0,
  round: 0,
  reason: 'attempts',
  detail: '',
  attempts: 1,
  failure: null,
  firstDeadAtMs: 1_000,
  deadAtMs: 2_000,
  retries: 0,
  starts: 0,
  dueAtMs: 0,
  keepMs,
  message: null,
  ...more,
});

/**
 * Registers a test for each guarantee of `DeadLetterStore`.
 * @param open gives each test an empty store
 */
export function deadLetterStoreContract(
  hooks: ContractHooks,
  open: OpenStore<DeadLetterStore>,
): void {
  const { test } = hooks;
  const filled = async (letters: Readonly<Record<string, Partial<DeadLetterRecord>>>) => {
    const store = await open();
    for (const [id, more] of Object.entries(letters))
      await store.put(id, deadLetterRecordOf(more), 'absent', keepMs);
    return store;
  };

  recordTests(hooks, open, undefined, (runId, rev) => deadLetterRecordOf({ runId, rev }));

  test('a record is read as it was written, with its message and its failure', async () => {
    const head = {
      messageId: '1',
      source: 's',
      publishTimeMs: 5_000,
      orderingKey: '',
      attributes: '{"__a__":"\\u0000"}',
    };
    const failure = {
      name: 'TypeError',
      code: '',
      causes: ['ECONNREFUSED'],
      place: 'src/bill.ts:17',
    };
    const more = { failure, message: { ...head, data: Buffer.from([0, 255]), payload: null } };
    assertStored((await (await filled({ a: more })).get('a'))?.record, deadLetterRecordOf(more));
  });

  test('page and count select the records that equal every member of the query', async () => {
    const failure = { name: 'Error', code: 'E1', place: '' };
    const store = await filled({
      a: { failure, key: 'k', stream: 's' },
      b: { consumer: 'other', reason: 'conflict' },
      c: { subscription: 'other', failure: { ...failure, code: 'E2' } },
      d: { state: 'retrying' },
    });
    const cases: [Partial<DeadLetterQuery>, string][] = [
      [{}, 'abc'],
      [{ state: 'retrying' }, 'd'],
      [{ consumer: 'billing' }, 'ac'],
      [owner, 'a'],
      [{ reason: 'conflict' }, 'b'],
      [{ key: 'k', stream: 's' }, 'a'],
      [{ errorName: 'Error' }, 'ac'],
      [{ errorName: 'Error', errorCode: 'E2' }, 'c'],
    ];
    for (const [members, ids] of cases) {
      const query: DeadLetterQuery = { state: 'dead', ...members };
      assertStored(
        [(await store.page(query, 10)).map(({ id }) => id).join(''), await store.count(query)],
        [ids, ids.length],
      );
    }
  });

  test('concurrent pages of keys have the results that each has alone', async () => {
    const store = await filled({
      a: { key: 'k1' },
      b: { key: 'k1' },
      c: { key: 'k2', consumer: 'other' },
      d: { key: 'k3', state: 'closed' },
      e: { key: 'k35' },
    });
    const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);
    const pages = await Promise.all([
      ...keys.map((key) => store.page({ state: 'dead', consumer: 'billing', key }, 10)),
      store.page({ state: 'closed', consumer: 'billing', key: 'k3' }, 10),
    ]);
    assertStored(
      pages.flatMap((page, index) => page.map(({ id }) => `${index} ${id}`)),
      ['1 a', '1 b', '35 e', '40 d'],
    );
  });

  test('page returns at most its limit, in the order of the ids, after a given id, with versions that put accepts', async () => {
    const store = await filled({ c: {}, a: {}, d: {}, b: {} });
    const page = await store.page({ state: 'dead' }, 2, 'a');
    assertStored(
      page.map(({ id }) => id),
      ['b', 'c'],
    );
    assert.ok(
      'version' in
        (await store.put('b', deadLetterRecordOf({ rev: 2 }), page[0]?.version ?? '', keepMs)),
    );
  });

  test('due returns the due retries of one consumer and subscription, earliest first', async () => {
    const retrying = (dueAtMs: number) => ({ state: 'retrying', dueAtMs }) as const;
    const store = await filled({
      a: retrying(10_000),
      b: retrying(900),
      later: retrying(10_001),
      dead: {},
      consumer: { ...retrying(1), consumer: 'other' },
      subscription: { ...retrying(1), subscription: 'other' },
    });
    assertStored(
      [await store.due(owner, 10_000, 10), await store.due(owner, 10_000, 1)],
      [['b', 'a'], ['b']],
    );
    await store.put(
      'b',
      deadLetterRecordOf({ rev: 2, state: 'closed' }),
      (await store.get('b'))?.version ?? '',
      keepMs,
    );
    assertStored(await store.due(owner, 10_000, 10), ['a']);
  });

  test('watch reports when the next retry is due, at once and after a change', async () => {
    const store = await filled({ a: { state: 'retrying', dueAtMs: 1_000, consumer: 'other' } });
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    // Writes only once, because a watch may call its listener several times for the same state.
    const requestOnce = lazy(() =>
      store.put('b', deadLetterRecordOf({ state: 'retrying', dueAtMs: 7_000 }), 'absent', keepMs),
    );
    const stop = store.watch(
      owner,
      (dueAtMs) => (dueAtMs === undefined ? void requestOnce().catch(reject) : resolve(dueAtMs)),
      reject,
    );
    assert.equal(await promise.finally(stop), 7_000);
  });
}
