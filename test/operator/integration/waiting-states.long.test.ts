/**
 * Tests what `status`, `doctor`, the console, `stats()` and the gauges report for each state in
 * which a message can wait.
 */

import { expect, test } from 'vitest';
import type { Finding } from '../../../src/cli/doctor/facts.ts';
import { runCli } from '../../../src/cli/program.ts';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import type { Meter } from '../../../src/shared/core/ports.ts';
import { fetchPage } from '../../support/clients/plain-page.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';
import { shippedIndexes } from '../../support/setups/emulator-console.ts';
import { startConsole } from '../../support/setups/running-console.ts';

const time = manualTime(Date.now());
const { connected, connectedAnew, emulator, environment } = connections({
  time,
  firestore: { indexes: shippedIndexes },
});
const [minute, hour] = [60_000, 3_600_000];

const none = { retrying: 0, queued: 0, parked: 0, delayed: 0, deadLetters: 0, blocked: 0 };
type Counts = typeof none;

/**
 * Throws for keys that start with `fails`, postpones those that start with `waits`, and
 * dead-letters those that start with `dies`.
 */
function handle({ key }: { readonly key: string }) {
  if (key.startsWith('fails')) throw new Error('down');
  if (key.startsWith('waits')) return retry({ delayMs: hour });
  return key.startsWith('dies') ? deadLetter('refused', 'no') : undefined;
}

type Options = NonNullable<Parameters<Toolkit['subscribe']>[2]>;

/** A worker of the subscription `crm`, which has message ordering. */
async function startShop(options: Pick<Options, 'retry' | 'fifo'> = {}) {
  const ptk = await connectedAnew();
  await ptk.pubsub.createTopic('orders');
  await ptk.pubsub.createSubscription('orders', 'crm', { enableMessageOrdering: true });
  const subscription = await ptk.subscribe('crm', handle, {
    topic: 'orders',
    retry: { attempts: 5, minMs: hour, maxMs: hour },
    ...options,
  });
  const publish = async (
    keys: readonly string[],
    more: { stream?: string; orderingKey?: string; delayMs?: number } = {},
    publisher = ptk,
  ) => {
    await publisher.publish(
      'orders',
      keys.map((key) => ({ key, text: '', ...more })),
    );
    await ptk.settled();
  };
  /** Recreates a stream's counter, so that its next message starts a new numbering (epoch). */
  const recreateCounter = async (stream: string) => {
    await publish([`${stream}-old`], { stream });
    await storedIn(ptk, 'streams').clear();
    await time.advance(1_000);
    await publish([`${stream}-new`], { stream }, await connected());
  };
  return { ptk, subscription, publish, recreateCounter };
}

const numbered = (count: number) => Array.from({ length: count }, (_, n) => `next-${n}`);
const inKey = { orderingKey: 'customer-7' };
const inStream = { stream: 'order-17' };
const once = { retry: { attempts: 1 } };
const refusing = { publish: () => Promise.reject(new Error('down')) };

type WaitingState = {
  readonly name: string;
  readonly options?: Parameters<typeof startShop>[0];
  enter(shop: Awaited<ReturnType<typeof startShop>>): Promise<unknown>;
  readonly counts: Partial<Counts>;
  readonly isPaused?: true;
  /**
   * For each problem that must be reported: its cause, or what it is about if it has no diagnosis.
   */
  readonly findings: readonly string[];
};

const states: WaitingState[] = [
  { name: 'nothing waits', enter: ({ publish }) => publish(['done']), counts: {}, findings: [] },
  {
    name: 'a message is retrying',
    enter: ({ publish }) => publish(['fails', 'done']),
    counts: { retrying: 1 },
    findings: ['handler-failed'],
  },
  {
    name: 'a handler has requested a delay',
    enter: ({ publish }) => publish(['waits']),
    counts: { retrying: 1 },
    findings: [],
  },
  {
    name: 'messages are queued behind a failing message of their ordering key',
    enter: ({ publish }) => publish(['fails', ...numbered(5)], inKey),
    counts: { retrying: 6, queued: 5 },
    findings: ['handler-failed'],
  },
  {
    name: 'more messages are queued than a sample holds',
    enter: ({ publish }) => publish(['waits', ...numbered(29)], inKey),
    counts: { retrying: 30, queued: 29 },
    findings: [],
  },
  {
    name: 'messages are queued while a stream retries',
    async enter({ publish }) {
      await publish(['waits-1', ...numbered(2)], inKey);
      await publish(['waits-2'], inStream);
    },
    counts: { retrying: 4, queued: 2, parked: 1 },
    findings: [],
  },
  {
    name: 'an early message is parked behind a delayed one',
    async enter({ publish }) {
      await publish(['later'], { ...inStream, delayMs: hour });
      await publish(['early'], inStream);
    },
    counts: { parked: 1, delayed: 1 },
    findings: [],
  },
  {
    name: 'a stream retries its next message',
    enter: ({ publish }) => publish(['fails', ...numbered(2)], inStream),
    counts: { retrying: 1, parked: 3 },
    findings: ['handler-failed'],
  },
  {
    name: 'a stream is blocked',
    options: once,
    enter: ({ publish }) => publish(['fails', 'next'], inStream),
    counts: { blocked: 1, parked: 2 },
    findings: ['attempts-exhausted'],
  },
  {
    name: 'a stream cannot divert its failed message',
    options: { ...once, fifo: { onPoison: { divert: { publisher: refusing, topic: 'lane' } } } },
    enter: ({ publish }) => publish(['fails', 'next'], inStream),
    counts: { parked: 2 },
    findings: ['publish-failed'],
  },
  {
    name: 'a stream will continue in a new epoch by itself',
    enter: ({ recreateCounter }) => recreateCounter('order-17'),
    counts: { parked: 1 },
    findings: [],
  },
  {
    name: 'a stream is blocked beside one that will continue by itself',
    options: once,
    async enter({ publish, recreateCounter }) {
      await recreateCounter('order-18');
      await publish(['fails'], inStream);
    },
    counts: { blocked: 1, parked: 2 },
    findings: ['attempts-exhausted'],
  },
  {
    name: 'a stream with a new epoch needs a reset',
    options: { fifo: { onNewEpoch: 'block' } },
    enter: ({ recreateCounter }) => recreateCounter('order-17'),
    counts: { blocked: 1, parked: 1 },
    findings: ['new-epoch'],
  },
  {
    name: 'a subscription with a retry is paused',
    async enter({ ptk, publish }) {
      await publish(['waits']);
      await ptk.subscriptions.pause('crm');
    },
    counts: { retrying: 1 },
    isPaused: true,
    findings: ['pause of crm'],
  },
  {
    name: 'a message is a dead letter',
    enter: ({ publish }) => publish(['dies']),
    counts: { deadLetters: 1 },
    findings: ['dead letters'],
  },
  {
    name: 'the retry of a dead letter waits for a worker',
    async enter({ ptk, subscription, publish }) {
      await publish(['dies']);
      await subscription.close();
      await ptk.deadLetters.retry({ key: 'dies' });
    },
    counts: { retrying: 1 },
    findings: [],
  },
];

// Firestore only: on Postgres, a CLI command uses the real time instead of the test's clock.
if (onFirestore)
  states.push({
    name: 'a queue is overdue, because its worker has stopped',
    async enter({ subscription, publish }) {
      await publish(['fails', ...numbered(2)], inKey);
      await subscription.close();
      await time.advance(2 * hour);
    },
    counts: { retrying: 3, queued: 2 },
    findings: ['handler-failed', 'retry-requested', 'retry-requested', 'service of crm'],
  });

async function command(line: string): Promise<string> {
  const lines: string[] = [];
  await runCli(line.split(' '), environment(), (text) => lines.push(text));
  return lines.join('\n');
}

const exactly = (counts: Counts) =>
  Object.fromEntries(
    Object.entries(counts).map(([name, count]) => [name, { count, isMore: false }]),
  );

function summaryOf(findings: readonly Finding[]) {
  const sumOf = (countOf: (finding: Finding) => number) =>
    findings.reduce((sum, finding) => sum + countOf(finding), 0);
  return {
    findings: findings
      .map(
        ({ diagnosis, deadLetters, what }) =>
          diagnosis?.cause ?? (deadLetters ? 'dead letters' : what),
      )
      .sort(),
    blocked: sumOf(
      ({ blockedStreams, diagnosis }) =>
        blockedStreams?.count ?? Number(diagnosis?.state === 'blocked'),
    ),
    deadLetters: sumOf(({ deadLetters }) => deadLetters?.count ?? 0),
  };
}

const consoleOf = async ({ projectId }: Toolkit) =>
  (await startConsole({ emulator: emulator(), project: projectId })).url;

async function readConsole(ptk: Toolkit) {
  const { texts, markup } = await fetchPage(await consoleOf(ptk));
  const cellsBefore = markup.split('class="table subscriptions"')[0]?.match(/<td /g)?.length;
  const [, state = '', , , , retries = '', parked, delayed, deadLetters] =
    texts('td').slice(cellsBefore);
  const [retrying, queued = 0] = retries.match(/\d+\+?/g) ?? [];
  const badge = (what: string) =>
    Number(new RegExp(`title="(\\S+) ${what}"`).exec(markup)?.[1] ?? 0);
  return {
    row: [retrying, queued, parked, delayed, deadLetters].map(Number),
    badges: ['retrying', 'delayed', 'stored', 'blocked'].map(badge),
    isPaused: state.includes('paused'),
  };
}

async function readGauges() {
  const values = new Map<string, number | undefined>();
  const meter: Meter = {
    record: (name, { subscription }, value) =>
      void (subscription !== '' && values.set(name, value)),
  };
  await (await connected({ meter, cpu: 'requests', relay: false })).tick();
  return Object.fromEntries(values);
}

test.each(states)('all five views agree when $name', async (state) => {
  const shop = await startShop(state.options);
  await state.enter(shop);
  const counts = { ...none, ...state.counts };
  const { retrying, queued, parked, delayed, deadLetters, blocked } = counts;
  const { isPaused = false, findings } = state;

  expect.soft(await shop.ptk.stats(), 'stats').toMatchObject({
    subscriptions: [{ retrying, parked, deadLetters, blocked, paused: isPaused }],
    delayed,
  });
  const { status } = JSON.parse(await command('status --json'));
  expect.soft(status, 'status').toMatchObject({
    subscriptions: [exactly(counts)],
    totals: exactly(counts),
  });
  const { doctor } = JSON.parse(await command('doctor --json'));
  for (const [name, result] of Object.entries({ status, doctor }))
    expect.soft(summaryOf(result.findings), name).toEqual({ findings, blocked, deadLetters });
  expect.soft(await readConsole(shop.ptk), 'console').toEqual({
    row: [retrying, queued, parked, delayed, deadLetters],
    badges: [retrying, delayed, deadLetters, blocked],
    isPaused,
  });
  expect.soft(await readGauges(), 'gauges').toMatchObject({
    'ptk.subscription.retrying': retrying,
    'ptk.subscription.parked': parked,
    'ptk.subscription.dead_letters': deadLetters,
    'ptk.subscription.blocked': blocked,
    'ptk.subscription.paused': Number(isPaused),
    'ptk.delay.pending': delayed,
  });
});

test('the table of status shows the queued share, and says which counts overlap', async () => {
  const { publish } = await startShop();
  await publish(['fails-1', 'a'], inStream);
  const ofStream = await command('status');
  expect(ofStream).toMatch(/retrying +parked.*\ncrm +orders +0 +1 +2 /);
  expect(ofStream).toContain('A retrying message of a stream is also counted as parked');
  await publish(['fails-2', ...numbered(3)], inKey);
  expect(await command('status')).toMatch(
    /retrying +of which queued +parked.*\ncrm +orders +0 +5 +3 +2 /,
  );
});

test.each([
  ['fails', 'problem', 'That message failed once'],
  ['waits', 'waiting', 'That message waits until'],
])(
  'a message that is queued behind one that %s names it, and is not overdue',
  async (first, level, why) => {
    const { ptk, publish } = await startShop();
    await publish([first, ...numbered(3)], inKey);
    // On Postgres, only the console sees this advance. CLI commands use the real time.
    await time.advance(30 * minute);
    await ptk.settled();
    const page = await fetchPage(`${await consoleOf(ptk)}message?key=next-2`);
    const printed = await command('message next-2');
    for (const text of [page.texts('main').join(), printed]) {
      expect(text).toContain(`queued behind message ${first}, the first of its ordering key.`);
      expect(text).toContain(why);
      expect(text).not.toContain('overdue');
    }
    expect(page.links.map(({ text }) => text)).toContain(first);
    expect(printed).toContain(`message --retry --consumer crm ${first}`);
    expect(JSON.parse(await command('message next-2 --json')).message.lives).toMatchObject([
      { diagnosis: { state: 'retrying', level, queuedBehind: { key: first } } },
    ]);
  },
);
