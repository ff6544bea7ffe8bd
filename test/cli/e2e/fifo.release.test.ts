import type { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import { createFifo } from '../../../src/low-level/fifo.ts';
import { textOf } from '../../../src/shared/core/errors.ts';
import { cursorKeyOf } from '../../../src/shared/fifo/cursor.ts';
import { parkedFor } from '../../../src/shared/fifo/store.ts';
import { keptDeadLetters, silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { listenTo } from '../../support/clients/received.ts';
import { firestoreClient } from '../../support/clients/targets.ts';
import { secret } from '../../support/data/secret.ts';
import { databaseEnvironment } from '../../support/databases/database-under-test.ts';
import { type StoreUnderTest, storeUnderTest } from '../../support/databases/store-under-test.ts';
import { runCommand } from '../../support/processes/command.ts';
import { type Backend, startBackend } from '../../support/servers/backend.ts';
import { context } from '../../support/setups/memory-fifo-processes.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const projectId = 'ptk-fifo-command';
let emulator: Backend;
let db: Firestore;
let opened: StoreUnderTest;
let pubsub: PubSub;

beforeAll(async () => {
  emulator = await startBackend();
  db = firestoreClient(emulator.firestore.address, projectId);
  opened = storeUnderTest({ projectId, system, firestore: () => db });
  await opened.ready();
  pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
});

afterAll(async () => {
  await Promise.all([db.terminate(), opened.close(), pubsub.close()]);
  await emulator.close();
});

const environment = {
  GOOGLE_CLOUD_PROJECT: projectId,
  CONSUMER: 'c',
  ...databaseEnvironment(projectId),
};

/** Runs `streams` in this process, which is faster. Returns the exit code and the output. */
async function runFifoWith(
  variables: object,
  args: readonly string[],
): Promise<readonly [number, string]> {
  const lines: string[] = [];
  const print = (line: string) => void lines.push(line);
  return runCli(
    ['streams', ...args],
    { ...emulator.env, ...environment, ...variables },
    print,
  ).then(
    (code) => [code, lines.join('\n')],
    (error: unknown) => [2, textOf(error)],
  );
}

const told = (...args: string[]) => runFifoWith({}, args);

test('after skip removes a stream’s poison message, the next sweep runs the parked messages', async () => {
  await pubsub.createTopic('dead');
  const letters = await listenTo(pubsub, 'dead');
  const runs: string[] = [];
  const fifo = createFifo({
    consumer: 'c',
    store: opened.store.cursors,
    system,
    log: silentLog,
    deadLetters: keptDeadLetters(),
    options: { maxAttempts: 1 },
  })(async ({ attributes }) => {
    runs.push(attributes['ptk-seq'] ?? '');
    if (attributes['ptk-seq'] === '1') throw new Error('poison');
  });
  const numbered = (seq: number) => ({
    'ptk-stream': 'orders/17',
    'ptk-seq': `${seq}`,
    'ptk-epoch': '100',
    'ptk-key': `k${seq}`,
  });
  for (const seq of [1, 2, 3])
    await fifo(testMessage({ messageId: `m${seq}`, attributes: numbered(seq) }), context());

  const [found, listed, errors] = await runCommand(['streams', 'blocked', '--json'], {
    ...emulator.env,
    ...environment,
  });
  expect([found, errors]).toEqual([0, '']);
  expect(JSON.parse(listed)).toMatchObject({
    fifo: {
      streams: [
        {
          stream: 'orders/17',
          state: 'blocked',
          last: 0,
          parked: 3,
          blocked: { seq: 1, reason: 'attempts' },
        },
      ],
    },
  });
  const [, status] = await told('status', 'orders/17');
  expect(status.split('\n')).toEqual([
    'orders/17: blocked, consumer c. Sequence number 1 failed once and blocks the stream.',
    '  Position: before the first message of epoch 100, 3 parked from 1',
    expect.stringMatching(/^ {2}since 20/),
    expect.stringMatching(/^ {2}Last error: Error at e2e.fifo\.release/),
    expect.stringContaining('Fix the cause'),
    '    npx pubsub-toolkit streams resume --consumer c orders/17',
    '  To skip instead: npx pubsub-toolkit streams skip --number 1 --consumer c orders/17',
  ]);

  expect(await told('skip', 'orders/17', '--number', '2', '--dead-letter-topic', 'dead')).toEqual([
    1,
    'refused: sequence number 2 of stream orders/17 is not the next one, which is 1',
  ]);
  const [skipped, after] = await told(
    'skip',
    'orders/17',
    '--number',
    '1',
    '--dead-letter-topic',
    'dead',
    '--json',
  );
  expect([skipped, JSON.parse(after)]).toMatchObject([
    0,
    { fifo: { streams: [{ state: 'idle', last: 1, skipped: 1, parked: 2 }] } },
  ]);
  const [letter] = await letters.count(1);
  expect(letter?.attributes).toMatchObject({ 'ptk-dead-reason': 'skipped', 'ptk-seq': '1' });
  await letters.close();

  expect(await fifo.sweep()).toMatchObject({ run: 2 });
  expect(runs).toEqual(['1', '2', '3']);
  expect(await told('blocked')).toEqual([0, 'no stream is blocked']);
  expect(await told('replay', 'orders/17', '--from', '2', '--yes')).toEqual([
    0,
    expect.stringContaining('To redeliver them, seek the subscription'),
  ]);
});

test('blocked lists a stream whose next number has been missing for FIFO_GAP_TIMEOUT_MS', async () => {
  const place = { consumer: 'gaps', stream: 's', epoch: 100, seq: 2 };
  await opened.store.cursors.park(
    parkedFor(place, testMessage(), 'early', system.clock.nowMs() - 600_000, 60_000),
  );
  const listed = async (FIFO_GAP_TIMEOUT_MS: string) => {
    const lines: string[] = [];
    await runCli(
      ['streams', 'blocked'],
      { ...emulator.env, ...environment, CONSUMER: 'gaps', FIFO_GAP_TIMEOUT_MS },
      (line) => lines.push(line),
    );
    return lines;
  };
  expect(await listed('3600000')).toEqual(['no stream is blocked']);
  expect(await listed('60000')).toEqual([
    expect.stringMatching(/^s: (missing|pending), consumer gaps/),
  ]);
});

describe('without a consumer', () => {
  const text = 'order\n\u001b[31m\u009b';
  const numbered = (stream: string, seq: number) =>
    testMessage({
      messageId: `m${seq}`,
      attributes: {
        'ptk-stream': stream,
        'ptk-seq': `${seq}`,
        'ptk-epoch': '100',
        'ptk-key': `k${seq}`,
      },
    });
  const failing = (consumer: string, maxAttempts: number) =>
    createFifo({
      consumer,
      store: opened.store.cursors,
      system,
      log: silentLog,
      deadLetters: keptDeadLetters(),
      options: { maxAttempts },
    })(() => Promise.reject(new Error('down')));
  const register = (consumer: string, name: string) => {
    const subscription = { consumer, name, topic: '', delivery: 'pull', policyTopic: '' };
    const service = { program: 'connect', project: projectId, queues: [], deadLetterTopic: '' };
    return opened.plant([
      [`ptk-services/${name}`, { v: 1, rev: 1, runId: '', service, subscription }],
    ]);
  };
  const unnamed = (...args: string[]) => runFifoWith({ CONSUMER: '' }, args);

  test('blocked lists all consumers, one safe line for each stream, and another verb names the candidates', async () => {
    for (const consumer of ['one', 'two']) await failing(consumer, 1)(numbered(text, 1), context());
    const [, listed] = await unnamed('blocked');
    expect(listed.split('\n').filter((line) => line.startsWith('"$'))).toEqual(
      ['one', 'two'].map((consumer) =>
        expect.stringContaining(
          `"$(printf 'order\\012\\033[31m\\302\\233')": blocked, consumer ${consumer}.`,
        ),
      ),
    );
    expect(await unnamed('resume', text)).toEqual([
      2,
      expect.stringMatching(/"one", "two".*--consumer/),
    ]);
    for (const json of [[], ['--json']]) {
      const [, refused] = await unnamed(
        'skip',
        text,
        '--number',
        '5',
        '--consumer',
        'one',
        ...json,
      );
      expect(refused).toMatch(/^\P{C}*refused\P{C}*$/u);
    }
  });

  test('the message of an error is printed only with --details', async () => {
    await failing('detailed', 1)(numbered('cards', 1), context());
    const failure = {
      name: 'TypeError',
      code: '',
      place: '',
      message: `card ${secret}`,
      stack: `at card ${secret}`,
    };
    const key = cursorKeyOf('detailed', 'cards');
    const { record, version } = (await opened.store.cursors.get(key)) ?? expect.unreachable();
    const blocked = record.blocked && { ...record.blocked, failure };
    await opened.store.cursors.put(
      key,
      { ...record, rev: record.rev + 1, blocked },
      version,
      3_600_000,
    );
    const printed = async (...args: string[]) =>
      (await runFifoWith({ CONSUMER: 'detailed' }, args))[1];
    for (const json of [[], ['--json']]) {
      for (const words of [['blocked'], ['status', 'cards']]) {
        const text = await printed(...words, ...json);
        expect(text).toContain('TypeError');
        expect(text).not.toContain(secret);
        expect(await printed(...words, ...json, '--details')).toContain(secret);
      }
    }
  });

  test.each([
    ['is not named', 'unnamed', [], false],
    ['is named by --consumer', 'flagged', ['--consumer', 'flagged'], false],
    ['is named by --subscription', 'reader', ['--subscription', 'of-reader'], false],
    ['is named by CONSUMER', 'variable', [], true],
  ])(
    'skip of a message that is retrying needs --force, if the consumer %s',
    async (_, consumer, flags, isInVariable) => {
      const stream = `retrying-${consumer}`;
      await register(consumer, `of-${consumer}`);
      await failing(consumer, 10)(numbered(stream, 1), context()).catch(() => {});
      const variables = { CONSUMER: isInVariable ? consumer : '' };
      const skip = ['skip', stream, '--number', '1', ...flags];
      expect(await runFifoWith(variables, skip)).toEqual([
        1,
        expect.stringMatching(
          /^refused: .*is being retried.*later messages run without it.*--force/,
        ),
      ]);
      const cursor = await opened.store.cursors.get(cursorKeyOf(consumer, stream));
      expect(cursor?.record.last).toBe(0);
      expect(await runFifoWith(variables, [...skip, '--force'])).toEqual([
        0,
        expect.stringMatching(/^warning: .*later messages run without it.*1 skipped/s),
      ]);
    },
  );

  test('skip needs --force while a replay is rewinding the stream', async () => {
    await failing('six', 1)(numbered('rewound', 1), context()).catch(() => {});
    const key = cursorKeyOf('six', 'rewound');
    const { record, version } = (await opened.store.cursors.get(key)) ?? expect.unreachable();
    const replay = { atMs: 1, last: 0, isFinal: false };
    const rewind = { epoch: 100, round: 0, last: 2, skipped: [] };
    const rewound = { ...record, rev: record.rev + 1, replay, rewind };
    await opened.store.cursors.put(key, rewound, version, 'forever');
    expect(await unnamed('skip', 'rewound', '--number', '1')).toEqual([
      1,
      expect.stringMatching(/^refused: a replay is still rewinding stream rewound.*force/),
    ]);
    expect(await unnamed('skip', 'rewound', '--number', '1', '--force')).toEqual([
      0,
      expect.stringContaining('1 skipped'),
    ]);
  });

  test('resume warns when it runs nothing, because the next message is with Pub/Sub', async () => {
    await failing('five', 10)(numbered('backing-off', 1), context()).catch(() => {});
    expect(await unnamed('resume', 'backing-off')).toEqual([
      0,
      expect.stringMatching(/^warning: Sequence number 1 did not run.*redelivers/),
    ]);
    await opened.store.cursors.park(
      parkedFor(
        { consumer: 'five', stream: 'backing-off', epoch: 100, seq: 2 },
        testMessage(),
        'early',
        system.clock.nowMs(),
        60_000,
      ),
    );
    expect(await unnamed('resume', 'backing-off')).toEqual([
      0,
      expect.stringMatching(/^warning: Sequence number 1 did not run/),
    ]);

    await failing('five', 1)(numbered('parked', 1), context());
    expect(await unnamed('resume', 'parked')).toEqual([0, expect.stringMatching(/^parked: /)]);
  });

  test('skip passes a first sequence number that was never published, once', async () => {
    const place = { consumer: 'four', stream: 'late', epoch: 100, seq: 2 };
    const parked = parkedFor(
      place,
      testMessage(),
      'early',
      system.clock.nowMs() - 1_200_000,
      60_000,
    );
    await opened.store.cursors.park({ ...parked, dueAtMs: system.clock.nowMs() + 600_000 });
    // The command suggests a skip only if this database assigns the stream's sequence numbers, so
    // the test creates the stream's counter.
    await opened.store.streams.append('late', {
      counter: { next: 3, epoch: 100, rev: 1, topic: 'steps' },
      expected: 'absent',
      entries: [],
    });
    const skip = ['skip', 'late', '--number', '1', '--consumer', 'four'];
    expect(await unnamed(...skip)).toEqual([
      0,
      expect.stringMatching(/^late: .*Position: sequence number 1 /s),
    ]);
    expect(await unnamed(...skip)).toEqual([1, expect.stringContaining('is not the next one')]);
  });
});

test.each([
  [['status'], "missing required argument 'stream'"],
  [['status', ''], 'status needs a stream'],
  [['halt', 's'], "unknown command 'halt'"],
  [['skip', 's'], 'skip needs --number'],
  [['skip', 's', '--number', '007'], '--number is "007"; it must be a whole number from 1'],
  [['replay', 's', '--from', '1e3'], '--from is "1e3"; it must be a whole number from 1'],
  [['reset', 's', '--to', '-1'], "'--to' argument is ambiguous"],
  [['resume', 's', 't'], "too many arguments for 'resume'"],
])('%j is a usage error of one sentence', async (args, sentence) => {
  expect(await told(...args)).toEqual([2, expect.stringContaining(sentence)]);
});

test('resume of a stream without a cursor is refused', async () => {
  expect(await told('resume', 's')).toEqual([
    1,
    expect.stringContaining('refused: stream s has no cursor for consumer c'),
  ]);
});
