import { expect, test } from 'vitest';
import { maxCounted } from '../../../src/operator/diagnosis/sources.ts';
import { readStats } from '../../../src/operator/overview/read-stats.ts';
import { gaugesOf } from '../../../src/operator/overview/stats.ts';
import { readRegistry } from '../../../src/shared/registry/registry.ts';
import type { Planted } from '../../support/data/full-console.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { consoleWorlds, minute } from '../../support/setups/emulator-console.ts';

const { open, time } = await consoleWorlds();

const blocked = (consumer: string, count: number, minutesAgo: number): Planted[] =>
  Array.from({ length: count }, (_, n) => [
    `ptk-cursors/${consumer}~s${n}`,
    {
      v: 1,
      rev: 1,
      runId: '',
      blocked: { seq: 1, reason: 'attempts', since: new Date(time.nowMs() - minutesAgo * minute) },
    },
  ]);

/** `many` exceeds the limit at which the console stops counting. */
const { many, some } = searchSize({
  usual: { many: maxCounted + 50, some: 50 },
  search: { many: 50_000, some: 5_000 },
});

test('more than 10,000 blocked streams are counted exactly, for each consumer, with the shipped indexes', {
  timeout: 300_000,
}, async () => {
  const { plant, sources, store } = open();
  await plant([...blocked('crm', many, 5), ...blocked('crm-eu', some, 9), ...blocked('c', 1, 1)]);
  const stats = await readStats(sources, await readRegistry(store));
  expect(
    stats.subscriptions.map(({ name, blocked, oldestWaitMs }) => [
      name,
      blocked,
      oldestWaitMs / minute,
    ]),
  ).toEqual([
    ['c', 1, 1],
    ['crm', many, 5],
    ['crm-eu', some, 9],
  ]);
  expect(stats.lacksIndex).toBe(false);
});

test('subscriptions beyond the first page of the overview are included', async () => {
  const { plant, sources, store } = open();
  await plant(Array.from({ length: 60 }, (_, n) => blocked(`c${n}`, 1, 1)).flat());
  const stats = await readStats(sources, await readRegistry(store));
  expect(stats.subscriptions.map(({ blocked }) => blocked)).toEqual(Array(60).fill(1));
});

// Firestore only: Postgres does not support the `compact` mode of numbering a stream.
if (onFirestore)
  test('messages that the counters of compact streams carry count as outbox entries', async () => {
    const { plant, sources, store } = open();
    const messages = [1, 2, 3].map((seq) => ({
      topic: 'orders',
      data: Buffer.from(''),
      attributes: { 'ptk-key': `k${seq}`, 'ptk-seq': String(seq), 'ptk-epoch': '1' },
    }));
    const counter = {
      v: 1,
      next: 4,
      epoch: 1,
      carried: { dueAt: new Date(time.nowMs()), messages },
    };
    await plant([
      ['ptk-streams/a', counter],
      ['ptk-streams/b', counter],
    ]);
    await time.advance(minute);
    expect(await readStats(sources, await readRegistry(store))).toMatchObject({
      outbox: 6,
      outboxAgeMs: minute,
    });
  });

// Firestore only: on Postgres, an index cannot be missing, because the migration creates them all.
if (onFirestore)
  test('a count whose index is missing is NaN, and has no gauge', async () => {
    const { plant, sources, store } = (
      await consoleWorlds({ indexes: [], fieldOverrides: [] })
    ).open();
    await plant(blocked('crm', 2, 1));
    const stats = await readStats(sources, await readRegistry(store));
    expect(stats).toMatchObject({
      lacksIndex: true,
      subscriptions: [{ blocked: 2, retrying: Number.NaN }],
    });
    const names = gaugesOf(stats).map(({ name }) => name);
    expect(names).toContain('ptk.subscription.blocked');
    expect(names).not.toContain('ptk.subscription.retrying');
  });
