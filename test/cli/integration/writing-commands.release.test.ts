/**
 * Tests how every command that writes copes with an operator's usual mistakes. Google's services
 * are emulated.
 */

import { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commands, definitionOf } from '../../../src/cli/command-line/definitions.ts';
import { runCli } from '../../../src/cli/program.ts';
import { connect } from '../../../src/connect/connect.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import { retryCauseOf } from '../../../src/operator/diagnosis/decide-groups.ts';
import type { MessageHistory } from '../../../src/operator/diagnosis/read-message-history.ts';
import { pubsubSettings } from '../../../src/shared/backends/google/broker.ts';
import { cloudTasksClient } from '../../../src/shared/backends/google/tasks-client.ts';
import { textOf } from '../../../src/shared/core/errors.ts';
import { graceMs } from '../../../src/shared/delay/task-checks.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import {
  databaseEnvironment,
  databaseOptions,
  onPostgres,
} from '../../support/databases/database-under-test.ts';
import {
  migrateSchemaOf,
  rowVersionsOf,
  schemaOf,
  testPool,
} from '../../support/databases/postgres-schemas.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { queueOf } from '../../support/setups/connected.ts';
import { useInterruptions } from '../support/interruption.ts';

type Row = {
  /**
   * The command line. The name in angle brackets is the one that the test replaces with a wrong
   * name.
   */
  readonly line: string;
  /** The expected output for a mistyped name. `again` is that for a second run. */
  readonly typo?: RegExp;
  readonly again: RegExp;
  /** The expected output if the name is the full path of a subscription in another project. */
  readonly foreign?: RegExp;
  /** The expected output in a terminal, before the confirmation prompt. */
  readonly asks?: RegExp;
  /** The command stores its request even for an unknown name. */
  readonly storesAhead?: true;
  /** It changes one message, so a script needs no `--yes`. */
  readonly isSingle?: true;
  /** Without `--yes`, a script gets a preview. */
  readonly previews?: true;
  /** A read-only command line, and output that it prints only once the change has been made. */
  readonly effect?: readonly [line: string, output: RegExp];
  /**
   * The command takes a lease, which a second run would have to wait for. So the simulated
   * interruption loses only one response, and lets later writes succeed.
   */
  readonly takesLease?: true;
  /**
   * The test needs a delayed message that has lost its Cloud Tasks task, and is old enough for
   * `delay repair`.
   */
  readonly lacksTask?: true;
  /** The command is interrupted on a database that was never set up. */
  readonly setsUp?: true;
  /**
   * For a command that writes through the admin API: the test interrupts it when it prints this
   * output, instead of at its first database write.
   */
  readonly stopsAt?: RegExp;
  /** The command needs a service that copies its dead letters to the topic `letters`. */
  readonly readsCopies?: true;
  /** The command needs a running replay of the subscription `audit`. */
  readonly needsReplay?: true;
};

const ofSubscription = { typo: /knows .*billing/, foreign: /failed: .*is not consumed/ };
const ofStream = {
  takesLease: true as const,
  typo: /known streams: blocked, done/,
};
const ofConsumer = { typo: /known consumers: .*billing/ };
const ofDelay = { typo: /known delay ids: later/ };
const ofLetters = {
  typo: /known subscriptions: .*billing/,
  foreign: /failed: .*would select/,
  again: /No dead letter matches/,
  effect: ['dead-letters list', /0 dead letters/] as const,
};
const unblocked = ['streams blocked', /no stream is blocked/] as const;
const skipped = ['streams status blocked', /number 1 .* 1 skipped/] as const;
const notFound = /failed: .*(NOT_FOUND|does not exist)/;

const rows: readonly Row[] = [
  {
    line: 'subscriptions replay <billing> --from TIME',
    ...ofSubscription,
    again: /now handles/,
    asks: /since then: 2. Streams: 2/,
  },
  {
    line: 'redrive --subscription <letters> --as accept-new --key dead',
    typo: notFound,
    again: /"accepted":0/,
    readsCopies: true,
    asks: /Selected now: 1/,
  },
  {
    line: 'dead-letters import --subscription <letters>',
    typo: notFound,
    again: /Imported 0/,
    effect: ['dead-letters list', /conflict/],
  },
  {
    line: 'subscriptions pause <billing>',
    ...ofSubscription,
    again: /paused already/,
    effect: ['status', /^billing .*paused/m],
    storesAhead: true,
  },
  {
    line: 'subscriptions resume <audit>',
    ...ofSubscription,
    again: /was not paused/,
    effect: ['status', /^audit (?!.*paused)/m],
  },
  {
    line: 'subscriptions skip-lost <billing>',
    ...ofSubscription,
    again: /now skip/,
    asks: /wait now: \d/,
  },
  {
    line: 'restored --seek TIME',
    again: /0 resumed/,
    asks: /deliver again from .*: 3/,
  },
  {
    line: 'erase --key <dead>',
    typo: /holds no body/,
    again: /holds no body/,
    effect: ['erase --key dead', /holds no body/],
    asks: /dead letters: 1/,
    previews: true,
    storesAhead: true,
  },
  {
    line: 'consumer remove <billing> --force',
    ...ofConsumer,
    again: /holds nothing/,
    effect: ['consumer remove billing', /holds nothing/],
    asks: /cursors: 2/,
    previews: true,
  },
  { line: 'dead-letters retry --subscription <billing>', ...ofLetters },
  {
    line: 'dead-letters discard --subscription <billing>',
    ...ofLetters,
    asks: /discard 1 dead letter/,
  },
  {
    line: 'message <retrying> --retry',
    typo: /refused/,
    again: /requested/,
  },
  {
    line: 'message --retry --cause CAUSE --consumer <mail>',
    ...ofConsumer,
    again: /No retrying message|of 1 message/,
  },
  { line: 'streams resume <blocked>', ...ofStream, again: /exit 0/, effect: unblocked },
  {
    line: 'streams resume --all --consumer <billing>',
    ...ofConsumer,
    again: /No blocked stream/,
    takesLease: true,
    effect: unblocked,
  },
  {
    line: 'streams skip <blocked> --number 1',
    ...ofStream,
    again: /refused/,
    asks: /skip 1 message/,
    isSingle: true,
    effect: skipped,
  },
  {
    line: 'streams skip --all --consumer <billing>',
    ...ofConsumer,
    again: /No blocked stream/,
    asks: /message of 1 stream/,
    takesLease: true,
    effect: skipped,
  },
  {
    line: 'streams reset <done> --to 5',
    ...ofStream,
    again: /sequence number 5/,
    asks: /past sequence number 5 .* skipped: 4/,
    effect: ['streams status done', /Position: sequence number 5/],
  },
  {
    line: 'streams replay <done> --from 1',
    ...ofStream,
    again: /before the first message/,
    asks: /can run again: 1/,
    effect: ['streams status done', /before the first message/],
  },
  {
    line: 'delay cancel <later>',
    ...ofDelay,
    again: /cancelled/,
    asks: /cancel 1 delayed/,
    isSingle: true,
    effect: ['delay get later', /cancelled/],
    storesAhead: true,
  },
  {
    line: 'delay reschedule <later> --at PT2H',
    ...ofDelay,
    again: /exit 0/,
    effect: ['delay get later --json', /"generation":[2-9]/],
  },
  {
    line: 'delay repair',
    again: /0 tasks recreated/,
    effect: ['delay status --json', /"lookedFor":1,"missing":0\}/],
    lacksTask: true,
  },
  { line: 'relay --once', again: /published 0/, takesLease: true },
  onPostgres
    ? {
        line: 'migrate',
        again: /up to date/,
        setsUp: true,
      }
    : {
        line: 'migrate --firestore',
        again: /up to date/,
        stopsAt: /creating the TTL/,
        setsUp: true,
      },
  {
    line: 'subscriptions replay <audit> --cancel',
    ...ofSubscription,
    again: /no replay of audit/,
    effect: ['subscriptions replay audit --cancel --dry-run', /no replay of audit/],
    needsReplay: true,
  },
];

/**
 * The commands that are not tested here, because they either change no data of a service or run a
 * server.
 */
const others = [
  ...['doctor', 'status', 'dev', 'emulator', 'console', 'demo', 'plan', 'completion'],
  ...[
    'dead-letters groups',
    'dead-letters list',
    'dead-letters show',
    'streams blocked',
    'streams status',
  ],
  ...['delay status', 'delay list', 'delay get'],
];

const interrupted = useInterruptions();
let shared: Emulator;
const emulators: Emulator[] = [];
const closers: (() => unknown)[] = [];
beforeAll(async () => {
  shared = await startEmulator();
  emulators.push(shared);
});
afterAll(async () => {
  await Promise.all(closers.map((close) => close()));
  await Promise.all(emulators.map((emulator) => emulator.close()));
});

/**
 * Sets up the data of a stopped service, with something to do for every command.
 */
async function stoppedService({ readsCopies, needsReplay, lacksTask }: Partial<Row> = {}) {
  const past = lacksTask && (await startEmulator({ time: manualTime(Date.now() - graceMs) }));
  if (past) emulators.push(past);
  const emulator = past ?? shared;
  const projectId = newProjectId();
  const ptk = await connect({
    projectId,
    emulator,
    log: silentLog,
    relay: false,
    ...(readsCopies && { deadLetterTopic: 'letters' }),
    queues: [queueOf(projectId)],
    ...databaseOptions(projectId),
  });
  for (const name of ['billing', 'audit', 'mail', 'letters']) {
    await ptk.pubsub.createTopic(name);
    await ptk.pubsub.createSubscription(name, name, { retainAckedMessages: true });
  }
  const time = new Date().toISOString();
  await ptk.subscribe('audit', () => {});
  await ptk.subscribe('mail', () => Promise.reject(new Error('down')), {
    retry: { minMs: 600_000 },
  });
  await ptk.publish('mail', { key: 'retrying', text: 'retrying' });
  await ptk.subscribe(
    'billing',
    (message) => {
      if (message.text() === 'blocked') throw new Error('down');
      return message.text() === 'dead' ? deadLetter('invalid') : undefined;
    },
    { retry: { attempts: 1 } },
  );
  await ptk.publish('billing', [
    { key: 'dead', text: 'dead' },
    ...['blocked', 'done'].map((key) => ({ key, text: key, stream: key })),
  ]);
  await ptk.publish('billing', { id: 'later', text: 'later', delayMs: 3_600_000 });
  if (needsReplay) await ptk.publish('audit', { key: 'seen', text: 'seen' });
  await ptk.settled();
  await ptk.subscriptions.pause('audit');
  if (needsReplay) await ptk.subscriptions.replay('audit', { from: new Date(time) });
  const leave = (transaction: unknown) =>
    ptk.publish(
      'audit',
      { key: 'pending', text: 'pending' },
      { transaction: transaction as never },
    );
  if (onPostgres) {
    const client = await testPool().connect();
    await client.query('begin');
    await leave(client);
    await client.query('commit');
    client.release();
  } else await ptk.firestore.runTransaction(leave);
  await ptk.close();
  if (past) {
    await past.time.advance(graceMs + 1_000);
    const tasks = cloudTasksClient(projectId, past.tasks.address);
    await tasks.purgeQueue({ name: queueOf(projectId) });
    await tasks.close();
  }
  const db = new Firestore({ projectId, host: emulator.firestore.address, ssl: false });
  if (onPostgres) await migrateSchemaOf(`${projectId}-empty`);
  const publisher = new PubSub(pubsubSettings(projectId, emulator.pubsub.address));
  closers.push(
    () => db.terminate(),
    () => publisher.close(),
  );
  const letters = publisher.subscription('letters');
  // Seeks past the dead letter, to hide it until `addLetter`. The extra second is needed because
  // Google's client rounds the time down to the second.
  if (readsCopies) await letters.seek(new Date(Date.now() + 1_000));
  return {
    projectId,
    /** The environment variables that select a database which no service has used. */
    unused: (name: string) =>
      onPostgres ? databaseEnvironment(`${projectId}-${name}`) : { COLLECTION_PREFIX: `${name}-` },
    async addLetter() {
      if (readsCopies) await letters.seek(new Date(time));
      await publisher.topic('letters').publishMessage({
        data: Buffer.from('x'),
        attributes: { 'ptk-key': 'x', 'ptk-dead-reason': 'conflict' },
      });
    },
    /**
     * The version of every record, except those that commands write only to check their write
     * access.
     */
    async versions() {
      const lists = await Promise.all(
        (await db.listCollections()).map((one) => one.select().get()),
      );
      const documents = lists.flatMap(({ docs }) =>
        docs.map((one) => `${one.ref.path} ${one.updateTime.valueOf()}`),
      );
      const schemas = onPostgres ? [projectId, `${projectId}-empty`] : [];
      return [documents, ...(await Promise.all(schemas.map(rowVersionsOf)))]
        .flat()
        .filter((line) => !line.includes('ptk-check~'));
    },
    /**
     * Runs a command, and returns all output and the outcome. If `answer` is given, the command
     * runs as in a terminal, and gets that answer to its confirmation prompt.
     */
    async run(line: string, variables = {}, answer?: string, stopsAt?: RegExp) {
      const lines: string[] = [];
      const note = (text: string): undefined => {
        if (stopsAt?.test(text)) throw new Error('interrupted');
        lines.push(text);
      };
      const prompt =
        answer === undefined ? undefined : async (question: string) => note(question) ?? answer;
      const args = line.replace('TIME', time).replace(/[<>]/g, '').split(' ');
      if (line !== 'migrate' && line !== 'migrate --json') args.push('--project', projectId);
      const environment = {
        ...emulator.env,
        ...longProbe,
        GOOGLE_CLOUD_PROJECT: args.includes('--project') ? 'unused' : projectId,
        ...databaseEnvironment(projectId),
        ...variables,
      };
      const end = await runCli(args, environment, note, { note, prompt }).then(
        (code) => `exit ${code}`,
        (error) => `failed: ${textOf(error)}`,
      );
      return [...lines, end].join('\n');
    },
  };
}

async function withCause(line: string, run: (line: string) => Promise<string>): Promise<string> {
  if (!line.includes('CAUSE')) return line;
  const [json = ''] = (await run('message retrying --json')).split('\n');
  const causes = JSON.parse(json).message.lives.flatMap(
    ({ diagnosis }: MessageHistory) => retryCauseOf(diagnosis)?.id ?? [],
  );
  return line.replace('CAUSE', causes[0]);
}

test('every command has a row, or is listed as changing no records', () => {
  const names = Object.keys(commands).flatMap((name) => {
    const { verbs, needsVerb } = definitionOf(name) ?? {};
    return needsVerb ? Object.keys(verbs ?? {}).map((verb) => `${name} ${verb}`) : name;
  });
  const withoutRow = names.filter(
    (name) => !rows.some(({ line }) => `${line} `.startsWith(`${name} `)),
  );
  expect(withoutRow.sort()).toEqual(others.toSorted());
});

/**
 * The release tests run half of the commands on Postgres and the other half on Firestore.
 * `npm run test:search` runs every command on both.
 */
const tested = searchSize<readonly Row[]>({
  usual: rows.filter(({ setsUp }, index) => setsUp || index % 2 === (onPostgres ? 0 : 1)),
  search: rows,
});

describe.concurrent('a command survives mistakes, an interruption and a second run', () => {
  // The timeout is long because each of three replays waits for the workers in real time.
  test.for(tested)('$line', { timeout: 300_000 }, async (row, { expect }) => {
    const { projectId, run, versions, addLetter, unused } = await stoppedService(row);
    const line = await withCause(row.line, run);
    const script = row.asks ? `${line} --yes` : line;
    const expectOutput = async (
      what: string,
      output: RegExp,
      mayWrite: boolean,
      ...call: Parameters<typeof run>
    ) => {
      const before = await versions();
      const text = await run(...call);
      expect.soft(text, what).toMatch(output);
      if (!mayWrite) expect.soft(await versions(), what).toEqual(before);
      return text;
    };
    const { storesAhead = false } = row;
    if (!row.setsUp)
      await expectOutput(
        'wrong database',
        new RegExp(`^project ${projectId} .* database .*empty-?\nfailed: .*no toolkit records`),
        false,
        script,
        unused('empty'),
      );
    if (row.typo) {
      await expectOutput('mistyped name', row.typo, storesAhead, script.replace('>', 'x'));
      await expectOutput(
        'another project',
        row.foreign ?? row.typo,
        storesAhead && !row.foreign,
        script.replace('<', 'projects/staging/subscriptions/'),
      );
    }
    await addLetter();
    if (row.asks) {
      const declined = await expectOutput('declined', row.asks, false, line, {}, '');
      expect.soft(declined).toMatch(/Continue.*\nNothing was changed.\nexit 1$/);
      if (!row.isSingle) {
        const piped = await expectOutput('no terminal', row.asks, false, line);
        expect.soft(piped).toMatch(row.previews ? /Add --yes.*\nexit 0$/ : /failed: .*add --yes/);
      }
    }
    const expectEffect = async (what: string, isExpected: boolean) => {
      if (!row.effect) return;
      const text = await run(row.effect[0]);
      expect.soft(row.effect[1].test(text), `${what}: ${text}`).toBe(isExpected);
    };
    await expectEffect('before the command', false);
    const variables = row.setsUp && unused('new');
    const { output, hasWritten } = await interrupted(
      onPostgres ? schemaOf(projectId) : `${projectId}/`,
      row.takesLease === true,
      () => run(line, variables, 'y', row.stopsAt),
    );
    if (row.stopsAt) expect.soft(output).toMatch(/failed: .*interrupted/);
    else expect.soft(hasWritten, output).toBe(true);
    expect.soft(output).not.toContain('does not know');
    expect.soft(output.includes('Continue?')).toBe(row.asks !== undefined);
    if (output.endsWith('exit 0')) await expectEffect('a claimed success', true);
    // The answer `n` must have no effect, because with --yes the command does not ask.
    const json = await run(`${script} --json`, variables, 'n');
    expect.soft(json, 'after the interruption').toContain(`"place":{"project":"${projectId}"`);
    expect.soft(json, 'both outputs are JSON').toMatch(/^(\{.*\n)+exit \d$/);
    await expectEffect('after the interruption', true);
    expect
      .soft(await run(row.isSingle ? line : script, variables), 'second run')
      .toMatch(row.again);
    await expectEffect('second run', true);
  });
});

test('code is refused with the known names for a mistyped name', async () => {
  const { projectId } = await stoppedService();
  const options = { projectId, emulator: shared, log: silentLog, ...databaseOptions(projectId) };
  const ptk = await connect(options);
  closers.push(() => ptk.close());
  for (const call of [
    () => ptk.streams.resumeAll('biling'),
    () => ptk.streams.resume('biling', 'blocked'),
    () => ptk.deadLetters.discard({ subscription: 'biling' }),
  ])
    await expect(call()).rejects.toThrow(/biling; known .*billing/);
  expect(await ptk.deadLetters.discard({ subscription: 'billing', key: 'none' })).toBe(0);
});
