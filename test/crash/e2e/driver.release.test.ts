import pg from 'pg';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { until } from '../../support/time/until.ts';
import type { Body, Case, Scenario } from '../case.ts';
import { runFleet } from '../driver/fleet.ts';
import { advanceUntil } from '../driver/progress.ts';
import { createRunner } from '../driver/rounds.ts';
import { openWorld } from '../driver/world.ts';
import { entriesOf } from '../journal.ts';
import { scenarioOf } from '../scenarios.ts';
import { summarize } from '../summary.ts';

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());
const world = await openWorld(stack, 1, false);
const runner = stack.use(createRunner(world));

async function findingsOf(more?: Partial<Case>) {
  const [report] = await runner.run([{ scenario: scenarioOf('key'), store: 'firestore', ...more }]);
  return report?.findings;
}

/** Makes Pub/Sub ignore every ack, until the test ends or calls the returned function. */
function dropAcks(): () => void {
  const restore = () => void world.emulator.faults.replace([]);
  world.emulator.faults.replace([{ kind: 'drop-ack', probability: 1 }]);
  onTestFinished(restore);
  return restore;
}

test.each(['StreamingPull', 'Acknowledge'] as const)(
  'a message is not reported as stuck if %s is slow in real time',
  async (method) => {
    expect(await findingsOf({ latency: { method, ms: 600 } })).toEqual([]);
  },
);

test('a message is not reported as stuck if its ack succeeds after minutes without an effect', async () => {
  world.emulator.time.after(5 * 60_000, dropAcks());
  expect(await findingsOf()).toEqual([]);
});

test('a message is reported as stuck if no ack ever succeeds', async () => {
  dropAcks();
  expect(await findingsOf()).toEqual([
    { kind: 'stuck', text: expect.stringContaining('billing has unacked messages') },
  ]);
});

test.each([
  ['firestore', 'ptk.transaction', 'freeze', 'before write relays'],
  ['postgres', 'own transaction', 'partition', 'after BEGIN'],
] as const)(
  'on %s, a message is handled if its %s commits long after a %s',
  async (store, kind, faultKind, step) => {
    const scenario: Scenario = {
      ...scenarioOf('transaction'),
      publishers: [
        [
          {
            id: 'slow',
            kind,
            topic: 'orders',
            bodies: [{ id: 'late', stream: 'a' }],
            holdMs: 20_000,
          },
        ],
      ],
    };
    const [report] = await runner.run([
      { scenario, store, fault: { kind: faultKind, step, count: 1 } },
    ]);
    expect(report?.findings).toEqual([]);
    // The replacement worker reports the outcome as unknown, and then the interrupted worker
    // commits.
    const ends = entriesOf(report?.history.journal ?? [], 'ended');
    expect(ends.map(({ outcome }) => outcome)).toEqual(['unknown', 'committed']);
  },
);

/** @returns a function that returns the lines printed so far; capturing ends with the test */
function capturePrinted(): () => string[] {
  const log = vi.spyOn(console, 'log').mockImplementation(() => {});
  onTestFinished(() => log.mockRestore());
  return () => log.mock.calls.map(([line]) => String(line));
}

test('a case that is stuck on Postgres prints its cursors', async () => {
  dropAcks();
  const printed = capturePrinted();
  summarize(await runner.run([{ scenario: scenarioOf('stream'), store: 'postgres' }]), []);
  expect(printed()).toContainEqual(
    expect.stringMatching(/^timeout in .*"consumer":"billing","stream":"a","last_sequence":3/),
  );
});

test('a wait that times out prints cursors, retries and who blocks whom, and no payload', async () => {
  const failing = { failures: Array<'error'>(40).fill('error'), note: 'confidential' };
  const bodies: Body[] = [
    { ...failing, id: 'alone' },
    { ...failing, id: 'head', stream: 'a' },
  ];
  const scenario: Scenario = {
    name: 'stall',
    stores: ['postgres'],
    subscriptions: [{ name: 'billing', topic: 'orders', transaction: true, retry: true }],
    publishers: [[{ id: 'both', kind: 'publish', topic: 'orders', bodies }]],
  };
  const cluster = await world.postgres();
  const open = async (name: string) => {
    const client = new pg.Client({ connectionString: cluster.url(), application_name: name });
    await client.connect();
    onTestFinished(() => client.end());
    return client;
  };
  const holder = await open('holder');
  const waiter = await open('waiter');
  const printed = capturePrinted();

  const run = runFleet(world, scenario, async ({ trial }) => {
    const failed = `SELECT FROM ${trial.id}.dedup WHERE retrying_kind = 'failed'`;
    const haveFailed = async () => (await cluster.query(failed)).length === bodies.length;
    expect((await advanceUntil(world, [trial], haveFailed)).size).toBe(0);
    const lock = `SELECT 'confidential' FROM ${trial.id}.cursors FOR UPDATE`;
    await holder.query(`BEGIN; ${lock}`);
    waiter.query(lock).catch(() => {});
    await until('the second client waits', async () => {
      const waiting = "application_name = 'waiter' AND wait_event_type = 'Lock'";
      return (await cluster.query(`SELECT FROM pg_stat_activity WHERE ${waiting}`)).length > 0;
    });
    await until('the stall ends', () => false, 1);
  });

  await expect(run).rejects.toThrow('timed out waiting until the stall ends');
  const rows = printed().flatMap((line) => JSON.parse(/{.*/.exec(line)?.[0] ?? '[]'));
  const blocker = rows.find(({ worker }) => worker === 'holder');
  expect(blocker.locks).toContainEqual(
    expect.stringMatching(/^RowShareLock relation trial\d+\.cursors$/),
  );
  for (const row of [
    { worker: 'waiter', blocked_by: [blocker.pid] },
    { consumer: 'billing', stream: 'a', last_sequence: 0 },
    { consumer: 'billing', key: 'alone', error_name: 'Error' },
  ])
    expect(rows).toContainEqual(expect.objectContaining(row));
  expect(printed().join()).not.toMatch(/confidential|a planned failure/);
});
