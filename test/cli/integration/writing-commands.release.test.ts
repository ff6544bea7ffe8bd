/** Every command that writes, against an operator's usual mistakes. Google's services are emulated. */

import { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commands, definitionOf } from '../../../src/cli/command-line/definitions.ts';
import { runCli } from '../../../src/cli/program.ts';
import { connect } from '../../../src/connect/connect.ts';
import { consoleHandler } from '../../../src/console/console.ts';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import { deadLetter, retry } from '../../../src/entry/index.ts';
import { pubsubSettings } from '../../../src/shared/backends/google/broker.ts';
import { textOf } from '../../../src/shared/core/errors.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { openNetwork } from '../../support/servers/network.ts';
import { queueOf } from '../../support/setups/connected.ts';
import { serve } from '../../support/setups/running-console.ts';

type Row = {
  /** A mistake replaces the name in angle brackets. */
  readonly line: string;
  /** The output on an unused database, for a mistyped name, and for a second run. */
  readonly empty: RegExp;
  readonly typo?: RegExp;
  readonly again: RegExp;
  /** The output for the full name of another project's subscription. */
  readonly foreign?: RegExp;
  /** What a terminal shows before its question. */
  readonly asks?: RegExp;
  /** The command stores its request even for an unknown name. */
  readonly storesAhead?: true;
};

const refused = /failed: .*holds no toolkit records/;
const ofSubscription = { typo: /knows .*billing/, foreign: /failed: .*is not consumed/ };
const ofStream = { empty: /known streams: none/, typo: /known streams: blocked, done/ };
const ofConsumer = { empty: /known consumers: none/, typo: /known consumers: .*billing/ };
const ofDelay = { empty: /known delay ids: none/, typo: /known delay ids: later/ };
const ofLetters = {
  empty: /known subscriptions: none/,
  typo: /known subscriptions: .*billing/,
  foreign: /failed: .*would select/,
  again: /No dead letter matches/,
};
const notFound = /failed: .*(NOT_FOUND|does not exist)/;

const rows: readonly Row[] = [
  {
    line: 'subscriptions replay <billing> --from TIME',
    ...ofSubscription,
    empty: refused,
    again: /now handles/,
    asks: /may be rewound: 2/,
  },
  {
    line: 'redrive --subscription <letters> --as keep-old --key x --limit 1',
    empty: /"kept":0/,
    typo: notFound,
    again: /"kept":0/,
    asks: /Selected now: 1/,
  },
  {
    line: 'dead-letters import --subscription <letters>',
    empty: /Imported 0/,
    typo: notFound,
    again: /Imported 0/,
  },
  {
    line: 'subscriptions pause <billing>',
    ...ofSubscription,
    empty: /stored for workers that start/,
    again: /paused already/,
    storesAhead: true,
  },
  {
    line: 'subscriptions resume <audit>',
    ...ofSubscription,
    empty: /known subscriptions: none/,
    again: /was not paused/,
  },
  {
    line: 'subscriptions skip-lost <billing>',
    ...ofSubscription,
    empty: refused,
    again: /now skip/,
    asks: /wait now: \d/,
  },
  {
    line: 'restored --seek TIME',
    empty: refused,
    again: /0 resumed/,
    asks: /deliver again from .*: 2/,
  },
  {
    line: 'erase --key <dead>',
    empty: refused,
    typo: /holds no body/,
    again: /holds no body/,
    asks: /dead letters: 1/,
  },
  {
    line: 'consumer remove <billing> --force',
    ...ofConsumer,
    again: /holds nothing/,
    asks: /cursors: 2/,
  },
  { line: 'dead-letters retry --subscription <billing>', ...ofLetters },
  {
    line: 'dead-letters discard --subscription <billing>',
    ...ofLetters,
    asks: /discard 1 dead letter/,
  },
  { line: 'message <retrying> --retry', empty: /refused/, typo: /refused/, again: /requested/ },
  { line: 'fifo resume <blocked>', ...ofStream, again: /exit 0/ },
  { line: 'fifo resume --all --consumer <billing>', ...ofConsumer, again: /No blocked stream/ },
  { line: 'fifo skip <blocked> --number 1', ...ofStream, again: /refused/, asks: /skip 1 message/ },
  {
    line: 'fifo skip --all --consumer <billing>',
    ...ofConsumer,
    again: /No blocked stream/,
    asks: /message of 1 stream/,
  },
  {
    line: 'fifo reset <done> --to 5',
    ...ofStream,
    again: /sequence number 5/,
    asks: /past sequence number 5/,
  },
  {
    line: 'fifo replay <done> --from 1',
    ...ofStream,
    again: /before the first message/,
    asks: /rewind 1 stream/,
  },
  {
    line: 'delay cancel <later>',
    ...ofDelay,
    again: /cancelled/,
    asks: /cancel 1 delayed/,
    storesAhead: true,
  },
  { line: 'delay reschedule <later> --at PT2H', ...ofDelay, again: /exit 0/ },
  { line: 'delay repair', empty: /no service is registered/, again: /0 tasks recreated/ },
  { line: 'relay --once', empty: /published 0/, again: /published 0/ },
];

/** These commands change no record of a service, or serve requests. */
const others = [
  ...['doctor', 'status', 'migrate', 'dev', 'emulator', 'console', 'demo', 'plan', 'completion'],
  ...[
    'dead-letters groups',
    'dead-letters list',
    'dead-letters show',
    'fifo blocked',
    'fifo status',
  ],
  ...['delay status', 'delay list', 'delay get', 'delay plan'],
];

let emulator: Emulator;
let down: { DATABASE_URL: string };
const closers: (() => unknown)[] = [];
beforeAll(async () => {
  emulator = await startEmulator();
  const network = await openNetwork();
  closers.push(() => network.close());
  await network.cut();
  down = { DATABASE_URL: `postgres://shop@127.0.0.1:${network.port}/shop` };
});
afterAll(async () => {
  await Promise.all(closers.map((close) => close()));
  await emulator.close();
});

/** A stopped service with work for every command. The prefix `other-` holds an unrelated record. */
async function stoppedService() {
  const projectId = newProjectId();
  const ptk = await connect({
    projectId,
    emulator,
    log: silentLog,
    relay: false,
    queues: [queueOf(projectId)],
  });
  for (const name of ['billing', 'audit', 'letters']) {
    await ptk.pubsub.createTopic(name);
    await ptk.pubsub.createSubscription(name, name, { retainAckedMessages: true });
  }
  const time = new Date().toISOString();
  await ptk.subscribe('audit', () => {});
  await ptk.subscribe(
    'billing',
    (message) => {
      if (message.text() === 'blocked') throw new Error('down');
      if (message.text() === 'retrying') return retry({ delayMs: 3_600_000 });
      return message.text() === 'dead' ? deadLetter('invalid') : undefined;
    },
    { fifo: { maxAttempts: 1 } },
  );
  await ptk.publish('billing', [
    ...['dead', 'retrying'].map((key) => ({ key, text: key })),
    ...['blocked', 'done'].map((key) => ({ key, text: key, stream: key })),
  ]);
  await ptk.publish('billing', { id: 'later', text: 'later', delayMs: 3_600_000 });
  await ptk.settled();
  await ptk.subscriptions.pause('audit');
  await ptk.firestore.runTransaction((transaction) =>
    ptk.publish('audit', { key: 'pending', text: 'pending' }, { transaction }),
  );
  await ptk.firestore.doc('other-ptk-dedup/a').set({});
  await ptk.close();
  const db = new Firestore({ projectId, host: emulator.firestore.address, ssl: false });
  const publisher = new PubSub(pubsubSettings(projectId, emulator.pubsub.address));
  closers.push(
    () => db.terminate(),
    () => publisher.close(),
  );
  return {
    projectId,
    addLetter: () =>
      publisher.topic('letters').publishMessage({
        data: Buffer.from('x'),
        attributes: {
          'ptk-key': 'x',
          'ptk-dead-reason': 'conflict',
          'ptk-dead-consumer': 'billing',
        },
      }),
    /** The version of every document, apart from the probes of write access. */
    async versions() {
      const lists = await Promise.all(
        (await db.listCollections()).map((one) => one.select().get()),
      );
      return lists.flatMap(({ docs }) =>
        docs
          .filter(({ id }) => !id.startsWith('ptk-check~'))
          .map((one) => `${one.ref.path} ${one.updateTime.valueOf()}`),
      );
    },
    /** With an answer, the command runs as in a terminal. Returns all output and the outcome. */
    async run(line: string, variables = {}, answer?: string) {
      const lines: string[] = [];
      const note = (text: string) => void lines.push(text);
      const prompt =
        answer === undefined ? undefined : async (question: string) => note(question) ?? answer;
      const args =
        `${line.replace('TIME', time).replace(/[<>]/g, '')} --project ${projectId}`.split(' ');
      const environment = {
        ...emulator.env,
        ...longProbe,
        GOOGLE_CLOUD_PROJECT: 'unused',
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

describe.concurrent('a command survives mistakes, an interruption and a second run', () => {
  test.for(rows)('$line', async (row, { expect }) => {
    const { projectId, run, versions, addLetter } = await stoppedService();
    const script = row.asks ? `${row.line} --yes` : row.line;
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
    const onEmpty = await expectOutput('wrong database', row.empty, storesAhead, script, {
      COLLECTION_PREFIX: 'empty-',
    });
    expect
      .soft(onEmpty.split('\n')[0])
      .toBe(`project ${projectId} (emulator), Firestore database (default), prefix empty-`);
    await expectOutput(
      'Postgres is down',
      /cannot be reached|refused: No consumer/,
      false,
      script,
      { ...down, COLLECTION_PREFIX: 'other-' },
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
      const declined = await expectOutput('declined', row.asks, false, row.line, {}, '');
      expect.soft(declined).toMatch(/Continue.*\nNothing was changed.\nexit 1$/);
    }
    // The response to the first write is lost.
    const endFault = emulator.faults.add({
      kind: 'answer-lost',
      rpc: 'Firestore.Commit',
      resource: `${projectId}/`,
      times: 1,
    });
    const first = await run(`${row.line} --json`, {}, 'y').finally(endFault);
    expect.soft(first).toContain(`"place":{"project":"${projectId}"`);
    expect.soft(first).toMatch(/exit 0$/);
    expect.soft(first).not.toContain('does not know');
    expect.soft(first.includes('Continue?')).toBe(row.asks !== undefined);
    expect.soft(await run(script, {}, 'n'), 'second run').toMatch(row.again);
  });
});

test('while Postgres is down, commands and the console change only what Firestore knows', async () => {
  const { projectId, run } = await stoppedService();
  for (const line of ['fifo resume blocked', 'delay repair', 'delay cancel later', 'relay --once'])
    expect.soft(await run(line, down)).toMatch(/exit 0$/);
  const environment = { ...emulator.env, ...longProbe, ...down, GOOGLE_CLOUD_PROJECT: projectId };
  const url = await serve(consoleHandler({ environment, log: silentLog }));
  const post = async (form: string) =>
    (
      await fetch(url, {
        method: 'POST',
        headers: { 'sec-fetch-site': 'same-origin' },
        body: new URLSearchParams(form),
      })
    ).text();
  const refusal = 'Firestore does not know this name';
  expect(await post('action=letters.import&subscription=letters')).toContain(refusal);
  expect(await post('action=fifo.reset&consumer=billing&stream=other')).toContain(refusal);
  expect(await post('action=fifo.reset&consumer=billing&stream=done')).not.toContain(refusal);
});
