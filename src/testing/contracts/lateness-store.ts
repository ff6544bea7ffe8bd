import assert from 'node:assert/strict';
import type { LatenessStore } from '../../shared/delay/status.ts';
import { assertStored, type ContractHooks, downTests, type OpenStore } from './contract.ts';

const five = Date.parse('2026-01-01T05:00:00Z');
const six = five + 3_600_000;

/**
 * Registers a test for each guarantee of `LatenessStore`.
 * @param open returns an empty store for each test, because `since` returns all counts
 * @param openDown returns a store whose database is unreachable; if omitted, outages are not tested
 * @example
 * latenessStoreContract({ test }, () => postgresLatenessStore(pool, `lateness_${randomInt(1e9)}`));
 */
export function latenessStoreContract(
  hooks: ContractHooks,
  open: OpenStore<LatenessStore>,
  openDown?: OpenStore<LatenessStore>,
): void {
  const { test } = hooks;
  test('an empty store returns no counts', async () => {
    const store = await open();
    assert.deepEqual(await store.since(0), []);
  });

  test('gives back the counts of each counter and hour', async () => {
    const store = await open();
    const hours = [
      { counter: 'a-1', hourAtMs: five, counts: { 1: 3, 500: 1 } },
      { counter: 'a-2', hourAtMs: five, counts: { Infinity: 1 } },
      { counter: 'a-1', hourAtMs: six, counts: { 2: Number.MAX_SAFE_INTEGER } },
    ];
    for (const hour of hours) await store.put(hour);
    const found = (await store.since(five)).map((counts) => JSON.stringify(counts));
    assert.deepEqual(found.sort(), hours.map(({ counts }) => JSON.stringify(counts)).sort());
  });

  test('put replaces the earlier counts of the same counter and hour', async () => {
    const store = await open();
    await store.put({ counter: 'a', hourAtMs: five, counts: { 1: 3, 500: 1 } });
    await store.put({ counter: 'a', hourAtMs: five, counts: { 1: 4 } });
    assertStored(await store.since(0), [{ 1: 4 }]);
  });

  test('since returns the hours that start at or after the given time', async () => {
    const store = await open();
    for (const hourAtMs of [five, six])
      await store.put({ counter: 'a', hourAtMs, counts: { 1: 1 } });
    const hours = await Promise.all(
      [five, five + 1, six, six + 1].map(async (fromMs) => (await store.since(fromMs)).length),
    );
    assert.deepEqual(hours, [2, 1, 1, 0]);
  });

  downTests(hooks, openDown, {
    put: (store) => store.put({ counter: 'a', hourAtMs: five, counts: { 1: 1 } }),
    since: (store) => store.since(0),
  });
}
