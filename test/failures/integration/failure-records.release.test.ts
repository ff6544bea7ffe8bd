import { hostname } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import { readProblems } from '../../../src/operator/diagnosis/read-problems.ts';
import { readTotals } from '../../../src/operator/overview/read-counts.ts';
import { readRetrying } from '../../../src/operator/reports/runs.ts';
import { dedupIdOf } from '../../../src/shared/dedup/run.ts';
import { numberings } from '../../support/databases/database-under-test.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';
import { patientSystem } from '../../support/time/patient-system.ts';
import { until } from '../../support/time/until.ts';

const time = manualTime();
const { connectedAnew, emulator } = connections({ time });

function inspecting(ptk: Toolkit) {
  const { store, records } = storeOf(ptk, time);
  const queries = () => store.inspect.begin();
  const record = async () =>
    (await queries().records([dedupIdOf({ consumer: 'crm', key: 'k', round: 0 })]))[0]?.record;
  return { queries, record, records };
}

const modes = [
  ['a lease', {}],
  ['a transaction', { transaction: true }],
  ['a batch', { batch: { size: 1 } }],
  ['a batch in a transaction', { batch: { size: 1 }, transaction: true }],
] as const;
const inEachPlace = modes.flatMap(([mode, options]) => [
  [`${mode}`, options, {}] as const,
  [`${mode} in a stream`, options, { stream: 's' }] as const,
]);

const twice = { retry: { attempts: 2, minMs: 1_000 }, fifo: { onPoison: 'deadLetter' } } as const;

test.each(inEachPlace)(
  'with %s, the dedup record shows retrying, then givenUp, then done after a retry',
  async (_, options, place) => {
    const ptk = await connectedAnew();
    const { queries, record } = inspecting(ptk);
    let isMended = false;
    await ptk.subscribe(
      'crm',
      () => (isMended ? undefined : Promise.reject(new TypeError('down'))),
      { ...(options as object), ...twice },
    );
    await ptk.publish('crm', { key: 'k', text: 'a', ...place });
    await ptk.settled();
    expect((await queries().retryingRuns(5)).rows).toMatchObject([
      { key: 'k', ...place, attempts: 1, failure: { name: 'TypeError' } },
    ]);
    expect(await queries().countRetrying(5, { consumer: 'crm' })).toEqual({
      count: 1,
      isMore: false,
    });

    await time.advance(2_000);
    const isGivenUp = async () => {
      expect([await ptk.deadLetters.count(), (await record())?.givenUp]).toEqual([1, true]);
      expect([
        (await queries().retryingRuns(5)).rows,
        (await queries().countRetrying(5))?.count,
      ]).toEqual([[], 0]);
    };
    await isGivenUp();
    await ptk.deadLetters.retry({});
    await ptk.settled();
    await isGivenUp();
    isMended = true;
    await ptk.deadLetters.retry({});
    await ptk.settled();
    const { state, givenUp } = (await record()) ?? {};
    expect([state, Boolean(givenUp)]).toEqual(['done', false]);
  },
);

const fail = () => Promise.reject(new Error('down'));
const refuseLater = (_: unknown, { attempt }: { attempt?: number }) =>
  attempt === 1 ? fail() : deadLetter('refused', 'no');

test('a stored retry is listed as overdue until it has run, even without its dedup record', async () => {
  const ptk = await connectedAnew();
  const sources = { store: storeOf(ptk, time).store, clock: patientSystem.clock };
  const subscribe = (handle: () => unknown) =>
    Promise.all(
      ['crm', 'mail'].map((name) =>
        ptk.subscribe(name, handle, { topic: 'crm', retry: { minMs: 60_000 } }),
      ),
    );
  const failing = await subscribe(fail);
  await ptk.publish(
    'crm',
    ['a', 'b'].map((key) => ({ key, text: key })),
  );
  await ptk.settled();
  await Promise.all(failing.map((one) => one.close()));
  const expectListed = async (names: string[]) => {
    const problems = (await readProblems(sources)).groups.flatMap((group) => group.problems);
    for (const rows of [problems, (await readRetrying(sources)).rows])
      expect(
        rows
          .filter((row) => JSON.stringify(row).includes('overdue'))
          .map(({ consumer, key }) => `${consumer} ${key}`)
          .sort(),
      ).toEqual(names);
    expect((await readTotals(sources)).retrying).toEqual({ count: names.length, isMore: false });
  };
  await time.advance(20 * 60_000);
  await expectListed(['crm a', 'crm b', 'mail a', 'mail b']);
  await storedIn(ptk, 'dedup').clear();
  await expectListed(['crm a', 'crm b', 'mail a', 'mail b']);
  await subscribe(() => {});
  await ptk.settled();
  await expectListed([]);
});

test.each([
  ['a permanent error', (message: { json(): unknown }) => message.json(), {}, {}],
  ['retry.attempts', fail, { retry: { attempts: 2, minMs: 0 } }, {}],
  [
    'retry.attempts in a transaction',
    fail,
    { retry: { attempts: 2, minMs: 0 }, transaction: true },
    {},
  ],
  ["the handler's verdict", refuseLater, {}, {}],
  [
    "the handler's verdict in the transaction of a stream",
    refuseLater,
    { transaction: true },
    { stream: 's' },
  ],
])(
  'a dead letter caused by %s sets givenUp in the dedup record',
  async (_, handle, options, place) => {
    const ptk = await connectedAnew();
    await ptk.subscribe('crm', handle as never, options as object);
    await ptk.publish('crm', { key: 'k', text: 'no JSON', ...place });
    await until('the dead letter', async () => (await ptk.deadLetters.count()) === 1);
    await ptk.settled();
    expect(await inspecting(ptk).record()).toMatchObject({ givenUp: true, retrying: null });
    expect(await ptk.retryNow('crm', 'k')).toMatchObject({ reason: 'dead-letter' });
  },
);

test.each(modes.slice(0, 2))(
  'with %s the head of a blocked stream is neither retrying nor given up',
  async (_, options) => {
    const ptk = await connectedAnew();
    const { queries, record } = inspecting(ptk);
    await ptk.subscribe('crm', fail, { ...(options as object), retry: twice.retry });
    await ptk.publish('crm', { key: 'k', text: 'a', stream: 's' });
    await time.advance(2_000);
    expect([
      (await ptk.streams.blocked()).length,
      (await queries().retryingRuns(5)).rows,
      (await record())?.givenUp,
    ]).toEqual([1, [], undefined]);
    await ptk.streams.skip('crm', 's', 1);
    expect((await record())?.givenUp).toBe(true);
  },
);

test.each(numberings)(
  'in every mode a handler that hangs is listed with its process (numbering: %s)',
  async (numbering) => {
    const ptk = await connectedAnew({ numbering });
    const { queries } = inspecting(ptk);
    const hang = Promise.withResolvers<void>();
    onTestFinished(() => hang.resolve());
    const consumers = modes.map((_, index) => `mode-${index}`);
    // Each subscriber uses a lease of 10 s, the shortest that a subscription allows.
    for (const [index, [, options]] of modes.entries())
      await ptk.subscribe(`mode-${index}`, () => hang.promise, {
        ...(options as object),
        topic: 'crm',
        dedup: { leaseMs: 10_000 },
      });
    await ptk.publish('crm', [
      { key: 'a', text: 'a' },
      { key: 'b', text: 'b', stream: 's' },
    ]);
    const runs = consumers.flatMap((consumer) => [
      { consumer, key: 'a', stream: undefined },
      { consumer, key: 'b', stream: 's' },
    ]);
    const listed = async () =>
      (await queries().longRuns(20)).rows
        .map((row) => row.record)
        .sort((x, y) => (x.consumer + x.key).localeCompare(y.consumer + y.key));
    const records = async () =>
      (await queries().records(runs.map((run) => dedupIdOf({ ...run, round: 0 })))).map(
        (found) => found?.record,
      );
    const named = { attempts: 1, process: `${hostname()} pid ${process.pid}` };
    await expect
      .poll(listed)
      .toMatchObject(
        runs.map((run) => ({ ...run, ...named, startedAtMs: expect.closeTo(time.nowMs(), -2) })),
      );
    expect(await records()).toMatchObject(runs.map(() => ({ ...named, state: 'running' })));
    hang.resolve();
    await expect.poll(listed).toEqual([]);
    await ptk.settled();
    // A record may be missing: with compact numbering, a stream's transaction writes no dedup
    // record.
    expect((await records()).filter((record) => record && record.state !== 'done')).toEqual([]);
  },
);

test('a retry records its start time, and a first-attempt success stores no failure fields', async () => {
  const ptk = await connectedAnew();
  const { queries, records } = inspecting(ptk);
  let seen: unknown;
  const handle = async ({ key }: { key: string }, { attempt }: { attempt: number }) => {
    if (key === 'k' && attempt === 1) return fail();
    if (key === 'k') seen = (await queries().longRuns(5)).rows[0]?.record;
  };
  await ptk.subscribe('crm', handle, { retry: { minMs: 3_600_000, maxMs: 3_600_000 } });
  const firstSeenAtMs = time.nowMs();
  await ptk.publish('crm', [
    { key: 'k', text: 'a' },
    { key: 'good', text: 'b' },
  ]);
  await time.advance(3_601_000);
  expect(seen).toMatchObject({
    attempts: 2,
    firstSeenAtMs,
    startedAtMs: expect.closeTo(firstSeenAtMs + 3_600_000, -3),
  });
  const good = (await records('ptk-dedup')).find(({ key }) => key === 'good') ?? {};
  expect(
    Object.keys(good).filter((name) =>
      /^(givenUp|retrying|startedAt|renewedAt|process)/.test(name),
    ),
  ).toEqual([]);
});

test.each([
  ['by default', {}, {}, false],
  ['with the option of connect', { errorDetails: true }, {}, true],
  ['where subscribe overrides that', { errorDetails: true }, { errorDetails: false }, false],
  [
    'with the option of subscribe, in a batch transaction',
    {},
    { errorDetails: true, batch: { size: 1 }, transaction: true },
    true,
  ],
])(
  'the text of an error is stored only on request: %s',
  async (_, ofConnect, ofSubscribe, isStored) => {
    const ptk = await connectedAnew(ofConnect);
    const { queries, record } = inspecting(ptk);
    const refused = Object.assign(new Error('refused'), { code: 'ECONNREFUSED' });
    const error = new TypeError('s3cret\0\ud800', { cause: new AggregateError([refused]) });
    await ptk.subscribe('crm', () => Promise.reject(error), {
      ...(ofSubscribe as object),
      retry: { attempts: 1 },
    });
    await ptk.publish('crm', [
      { key: 'k', text: 'a' },
      { key: 'other', text: 'b', stream: 's' },
    ]);
    await ptk.settled();
    const failures: unknown[] = [
      (await record())?.failure,
      (await queries().blocked(1)).rows[0]?.failure,
    ];
    for await (const letter of ptk.deadLetters.list()) failures.push(letter.error);
    const details = isStored && {
      message: 's3cret\uFFFD\uFFFD',
      stack: expect.stringContaining('failure-records.release.test.ts'),
    };
    expect(failures).toMatchObject(
      Array(3).fill({ name: 'TypeError', causes: ['ECONNREFUSED'], ...details }),
    );
    expect(JSON.stringify(failures).includes('s3cret')).toBe(isStored);
    const [topic] = await ptk.pubsub
      .getTopics()
      .then(([all]) => all.filter(({ name }) => name.endsWith('/dead-letters')));
    expect(
      JSON.stringify(
        emulator().pubsub.messages(String(topic?.name).replace('/topics/', '/subscriptions/')),
      ),
    ).toMatch(/^(?!.*s3cret).*ptk-dead/);
  },
);
