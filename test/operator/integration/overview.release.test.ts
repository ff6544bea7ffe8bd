import { expect, test } from 'vitest';
import { readProblems } from '../../../src/operator/diagnosis/read-problems.ts';
import { badgeReads } from '../../../src/operator/overview/decide-budget.ts';
import type { OverviewRow } from '../../../src/operator/overview/overview.ts';
import { readOverview } from '../../../src/operator/overview/read.ts';
import { readBlockedCount } from '../../../src/operator/overview/read-blocked-count.ts';
import { readTotals } from '../../../src/operator/overview/read-counts.ts';
import { readBadges } from '../../../src/operator/reports/badges.ts';
import { readRunning } from '../../../src/operator/reports/runs.ts';
import type { SubscriptionRegistration } from '../../../src/shared/backends/store/services.ts';
import { hash, shardOf } from '../../../src/shared/core/message.ts';
import type { RetryRecord } from '../../../src/shared/failures/retries/store.ts';
import { parkedId } from '../../../src/shared/fifo/store.ts';
import { documentsOf, type Planted } from '../../support/data/full-console.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import { consoleWorlds, minute, shippedIndexes } from '../../support/setups/emulator-console.ts';

const { open, time } = await consoleWorlds();
const at = (minutes: number) => new Date(time.nowMs() + minutes * minute);
const exactly = (count: number) => ({ count, isMore: false });
const times = (count: number, plant: (n: number) => Planted) =>
  Array.from({ length: count }, (_, n) => plant(n));

function service(name: string, facts: Partial<SubscriptionRegistration> = {}): Planted {
  const topic = `projects/shop-1/topics/${name}-topic`;
  const subscription = {
    consumer: name,
    name,
    topic,
    delivery: 'pull',
    policyTopic: '',
    keys: 'database',
    storesDeadLetters: true,
    ...facts,
  };
  const about = {
    program: 'connect',
    name: '',
    revision: '',
    version: '9.9.9',
    project: 'shop-1',
    queues: [],
    deadLetterTopic: '',
  };
  return [`ptk-services/${name}`, { v: 1, rev: 1, runId: '', service: about, subscription }];
}

/** The record of a failed message, without the indexed fields. `more` overrides its fields. */
function failed(
  consumer: string,
  key: string,
  minutesAgo: number,
  more: object = {},
  code = '',
): Planted {
  const failure = { name: 'Error', code, place: '', failedAt: at(-minutesAgo) };
  const head = {
    v: 1,
    rev: 1,
    runId: 'r',
    fingerprint: 'f',
    leaseMs: minute,
    ttlMs: 1e9,
    seqRef: null,
  };
  return [
    `ptk-dedup/${consumer}~${hash(key)}`,
    { ...head, state: 'failed', key, attempts: 2, firstSeenAt: at(-90), failure, ...more },
  ];
}
const retrying = (consumer: string, key: string, shard = 3) =>
  failed(consumer, key, 1, { retrying: { consumer, shard, untilAt: at(14) } });
const givenUp = (consumer: string, key: string) =>
  failed(consumer, key, 0, { retrying: null, givenUp: true });
const running = (consumer: string, key: string) =>
  failed(consumer, key, 200, { state: 'running', renewedAt: at(0), firstSeenAt: at(-5) });

function parked(consumer: string, seq: number): Planted {
  const place = { consumer, stream: 's', epoch: 1, seq };
  return [
    `ptk-parked/${parkedId(place)}`,
    { v: 1, ...place, reason: 'early', parkedAt: at(seq - 120), dueAt: at(seq - 119) },
  ];
}
const delayed = (id: string, target: string, state = 'pending', minutes = 5): Planted => [
  `ptk-delays/${hash(id)}`,
  {
    v: 1,
    id,
    key: id,
    target,
    state,
    generation: 1,
    queue: 'q',
    shard: shardOf(id),
    dueAt: at(minutes),
  },
];
const letter = (consumer: string, id: string, more: object = {}): Planted => [
  `ptk-dead-letters/${hash(id)}`,
  {
    v: 1,
    state: 'dead',
    consumer,
    subscription: consumer,
    key: id,
    stream: '',
    reason: 'attempts',
    ...more,
  },
];

/**
 * A stored retry at this position in a queue of messages. The first message has failed, and the
 * later ones wait for it.
 */
const storedRetry = (consumer: string, position: number): RetryRecord => ({
  v: 1,
  rev: 1,
  runId: '',
  opId: '',
  leaseMs: 0,
  consumer,
  subscription: consumer,
  dueAtMs: at(5 + position).getTime(),
  waitsUntilMs: position === 0 ? at(5).getTime() : 0,
  checkFromMs: at(600).getTime(),
  stream: '',
  message: {
    messageId: String(position),
    source: consumer,
    publishTimeMs: 0,
    orderingKey: 'customer',
    attributes: JSON.stringify({ 'ptk-key': `k${position}` }),
    data: Buffer.from(''),
    payload: null,
  },
  failures: position === 0 ? 1 : 0,
  deferrals: 0,
  agedFromMs: 0,
  queue: consumer,
  position,
  isQueued: position > 0,
});

test('retrying messages are found behind any number of dead letters, old failures and requested waits', async () => {
  const { plant, store } = open();
  await plant([
    ...times(40, (n) => givenUp('a', `dead-${n}`)),
    ...times(40, (n) =>
      failed('a', `old-${n}`, 60, { retrying: { consumer: 'a', shard: 1, untilAt: at(-45) } }),
    ),
    ...times(40, (n) =>
      failed('a', `waits-${n}`, 200, { retrying: { consumer: 'a', shard: 8, untilAt: at(1) } }),
    ),
    retrying('a', 'fails'),
  ]);
  const queries = store.inspect.begin();
  const { rows, isMore } = await queries.retryingRuns(5);
  expect([rows.length, rows[0]?.key, isMore]).toEqual([5, 'fails', true]);
  expect(queries.summary().reads).toBeLessThanOrEqual(5 + 5);
});

test('a stored failure without the indexed fields is found behind dead letters, which are left out', async () => {
  const { plant, store } = open();
  await plant([
    ...times(40, (n) => failed('a', `junk-${n}`, 0, {}, 'MALFORMED_MESSAGE')),
    failed('a', 'fails', 1, { renewedAt: at(-1) }, 'Z'),
  ]);
  expect(await store.inspect.begin().retryingRuns(5)).toMatchObject({
    rows: [{ key: 'fails', canRetryNow: false }],
    isMore: false,
  });
});

test('behind many dead letters, only Postgres finds a stored failure without the indexed fields', async () => {
  const { plant, sources } = open();
  await plant([...times(40, (n) => givenUp('a', `dead-${n}`)), failed('b', 'fails', 1, {}, 'Z')]);
  const { groups, notChecked } = await readProblems(sources);
  expect([groups.length, notChecked]).toEqual([onFirestore ? 0 : 1, []]);
});

test('delayed messages whose release has begun are listed and counted with the pending ones, by due time', async () => {
  const { plant, store } = open();
  await plant(
    ['pending', 'releasing', 'fired', 'releasing', 'pending', 'cancelled'].map((state, n) =>
      delayed(`d${n}`, 't', state, n),
    ),
  );
  const queries = store.inspect.begin();
  const first = await queries.pendingDelays(3);
  const second = await queries.pendingDelays(3, { after: first.next });
  expect(
    [first, second].map(({ rows, isMore }) => `${rows.map(({ id }) => id)} ${isMore}`),
  ).toEqual(['d0,d1,d3 true', 'd4 false']);
  const counts = await Promise.all(
    [4, 3].map((limit) => queries.countDelays(0, Number.POSITIVE_INFINITY, limit)),
  );
  expect(counts).toEqual([exactly(4), { count: 3, isMore: true }]);
});

const countsOf = ({ name, running, retrying, parked, delayed, deadLetters }: OverviewRow) => [
  name,
  ...[running, retrying, parked, delayed, deadLetters].map(
    (one) => one && `${one.count}${one.isMore ? '+' : ''}`,
  ),
];

test('each subscription has its counts, and what cannot be counted is not 0', async () => {
  const { plant, read } = open();
  await plant([
    service('billing'),
    service('idle'),
    service('cached', { keys: 'redis', storesDeadLetters: false }),
    service('eu', { consumer: 'mail' }),
    service('us', { consumer: 'mail' }),
    running('billing', 'slow'),
    givenUp('billing', 'dead'),
    ...times(30, (n) => retrying('billing', `k${n}`, n % 7)),
    retrying('mail', 'm'),
    parked('billing', 2),
    parked('billing', 3),
    parked('old', 4),
    failed('old', 'long ago', 60),
    // The database health check leaves this record behind. It belongs to no subscription.
    failed('ptk-check', 'probe', 60),
    delayed('a', 'billing-topic'),
    delayed('b', 'projects/shop-1/topics/billing-topic', 'releasing'),
    delayed('c', 'billing-topic', 'fired'),
    letter('billing', 'l1'),
    letter('billing', 'l2', { state: 'closed' }),
    letter('mail', 'l3', { subscription: 'us' }),
    letter('', 'l4'),
  ]);
  const { rows, totals, isMore } = await read(readOverview);
  expect(rows.map(countsOf)).toEqual([
    ['billing', '1', '30', '2', '2', '1'],
    ['cached', undefined, undefined, '0', '0', undefined],
    ['eu', '0', '1', '0', '0', '0'],
    ['idle', '0', '0', '0', '0', '0'],
    ['old', '0', '0', '1', undefined, undefined],
    ['us', '0', '1', '0', '0', '1'],
  ]);
  expect(rows[0]).toMatchObject({
    oldestAtMs: at(-118).getTime(),
    registered: { version: '9.9.9', lastSeenAtMs: time.nowMs() },
  });
  expect([rows[3]?.oldestAtMs, rows[4]?.registered, isMore]).toEqual([undefined, undefined, false]);
  const badges = {
    retrying: exactly(31),
    queued: exactly(0),
    parked: exactly(3),
    delayed: exactly(2),
    deadLetters: exactly(3),
  };
  expect(totals).toEqual({ ...badges, running: exactly(1) });
  expect(await read(readTotals)).toMatchObject(badges);
});

test('dead letters whose retry was requested count as retrying, and are a problem once they are overdue', async () => {
  const { plant, read } = open();
  const requested = (consumer: string, id: string, minutes: number) =>
    letter(consumer, id, {
      state: 'retrying',
      runId: '',
      attempts: 1,
      failure: null,
      deadAt: at(-60),
      dueAt: at(minutes),
    });
  await plant([
    service('billing'),
    service('mail'),
    service('cached', { keys: 'redis' }),
    retrying('mail', 'm'),
  ]);
  await plant([
    requested('billing', 'late', -3),
    requested('billing', 'new', -1),
    requested('mail', 'waits', 5),
    requested('cached', 'c', 0),
  ]);
  const { rows, totals } = await read(readOverview);
  expect(rows.map(countsOf)).toEqual([
    ['billing', '0', '2', '0', '0', '0'],
    ['cached', undefined, '1+', '0', '0', '0'],
    ['mail', '0', '2', '0', '0', '0'],
  ]);
  expect([totals.retrying, (await read(readTotals)).retrying]).toEqual([exactly(5), exactly(5)]);
  const overdue = (await read(readProblems)).groups.find(
    ({ cause }) => cause === 'retry-requested',
  );
  expect(overdue?.problems).toMatchObject([
    {
      consumer: 'billing',
      key: 'late',
      diagnosis: { summary: expect.stringContaining('overdue') },
    },
  ]);
});

test('streams that continue by themselves are subtracted beyond one page, for each consumer', async () => {
  const { plant, read, store } = open();
  const stopped = (consumer: string, stream: string, more: object): Planted => [
    `ptk-cursors/${consumer}~${stream}`,
    { v: 1, rev: 1, runId: '', blocked: { seq: 1, ...more } },
  ];
  const continuing = { reason: 'epoch', since: at(-2), untilMs: at(3).getTime() };
  await plant([
    ...times(105, (n) => stopped('billing', `s${n}`, continuing)),
    stopped('billing', 'poisoned', { reason: 'attempts', since: at(-1) }),
    stopped('mail', 's', continuing),
  ]);
  const countOf = (consumer: string) =>
    readBlockedCount(store.inspect.begin(), Number.POSITIVE_INFINITY, { consumer });
  expect([await countOf('billing'), await countOf('mail')]).toMatchObject([exactly(1), exactly(0)]);
  expect((await read(readBadges)).blocked).toEqual({ count: 0, isMore: true });
});

test('the stored retries of many subscriptions are counted within the budget, as a lower bound beyond it', async () => {
  const { plant, read, store } = open();
  const names = Array.from({ length: 8 }, (_, n) => `service-${n}`);
  await plant(names.flatMap((name) => [service(name), retrying(name, 'k0')]));
  for (const name of names)
    for (let n = 0; n < 30; n++)
      await store.retries.put(`${name}-${n}`, storedRetry(name, n), 'absent', 'forever');
  const badges = await read(readTotals);
  expect(badges).toMatchObject({ retrying: { count: 8 + 6 * 29, isMore: true } });
  expect(badges.reads).toBeLessThanOrEqual(7 + badgeReads);
  const page = await read(readOverview);
  expect(page.totals).toMatchObject({ retrying: exactly(240), queued: exactly(232) });
  expect(page.reads).toBeLessThanOrEqual(140);
});

test('the list of running handlers is filtered by consumer before it is cut', async () => {
  const { plant, read } = open();
  const latest = failed('billing', 'slow', 200, {
    state: 'running',
    renewedAt: at(1),
    firstSeenAt: at(-5),
  });
  await plant([...times(30, (n) => running('a-crowd', `k${n}`)), latest]);
  expect(await read(readRunning)).toMatchObject({ rows: { length: 20 }, isMore: true });
  expect(await read(readRunning, 'billing')).toMatchObject({
    rows: [{ consumer: 'billing', key: 'slow' }],
    isMore: false,
  });
});

test('with 50 busy subscriptions each page stays within 300 reads, problems included, and the pages hold each row once', async () => {
  const { plant, read } = open();
  const names = Array.from({ length: 50 }, (_, n) => `service-${n}`);
  await plant(documentsOf({ streams: 200, parked: 200, delayed: 200, many: 40 }, time.nowMs()));
  await plant(
    names.flatMap((name) => [
      service(name),
      retrying(name, 'k'),
      parked(name, 2),
      delayed(name, `${name}-topic`),
      letter(name, name),
    ]),
  );
  const problems = await read(readProblems);
  const seen: string[] = [];
  for (let after: string | undefined, isMore = true; isMore;) {
    const page = await read(readOverview, { after });
    expect(page.reads).toBeLessThanOrEqual(Math.min(140, 300 - problems.reads));
    seen.push(...page.rows.map(({ name }) => name));
    ({ next: after, isMore } = page);
  }
  expect(seen.sort()).toEqual(['billing', ...names].sort());
  await expect(read(readOverview, { after: 'nothing' })).rejects.toMatchObject({
    code: 'MALFORMED_MESSAGE',
  });
});

// Firestore only: on Postgres, an index cannot be missing, because the migration creates them all.
if (onFirestore)
  test('without the new indexes those counts are unknown, and the list still has a failing message', async () => {
    const isOld = ({ fields }: { fields: readonly { fieldPath: string }[] }) =>
      !fields.some(({ fieldPath }) => /^(retrying|target)/.test(fieldPath));
    const { plant, sources } = (
      await consoleWorlds({
        ...shippedIndexes,
        indexes: shippedIndexes.indexes?.filter(isOld) ?? [],
      })
    ).open();
    await plant([service('billing'), retrying('billing', 'k'), delayed('a', 'billing-topic')]);
    const { rows, lacksIndex } = await readOverview(sources);
    expect([rows.map(countsOf), lacksIndex]).toEqual([
      [['billing', '0', undefined, '0', undefined, '0']],
      true,
    ]);
    expect((await sources.store.inspect.begin().retryingRuns(5)).rows).toMatchObject([
      { key: 'k' },
    ]);
    await plant(times(40, (n) => givenUp('billing', `dead-${n}`)));
    expect(
      (await readProblems({ ...sources, topicsOf: async () => ['t'] })).notChecked,
    ).toContainEqual({
      what: 'some failing messages',
      why: expect.stringContaining('index'),
    });
  });
