/** What the commands, the console and the API advise in an incident, and what the printed commands do. */

import { execFileSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { ConnectOptions, SubscribeOptions } from '../../../src/connect/api.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import { pubsubPublisher } from '../../../src/entry/pubsub.ts';
import { fetchPage } from '../../support/clients/plain-page.ts';
import { collected } from '../../support/data/collected.ts';
import { confirmed } from '../../support/data/confirmed.ts';
import { onFirestore } from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';

const { connectedAnew, emulator, environment } = connections();
const hour = 3_600_000;
/** Names that a shell would split, expand or take for a flag. */
const [key, stream] = ["-it's $1", 'customer 1;'];
const warning = 'runs after newer ones';
const price = /handled message that the replay covers runs again.*delayed messages.*can restart/;

/**
 * Runs a command. The project is given only as a flag, and not in the environment, so a printed
 * command that omits the flag finds nothing.
 */
async function run(args: readonly string[]) {
  const { GOOGLE_CLOUD_PROJECT: _, ...variables } = environment();
  const lines: string[] = [];
  const note = (): undefined => undefined;
  const code = await runCli([...args], variables, (line) => void lines.push(line), { note });
  return { code, lines, text: lines.join('\n') };
}

const cli = (words: string, operand?: string) =>
  run([
    ...words.split(' '),
    ...['--project', environment().GOOGLE_CLOUD_PROJECT],
    ...(operand === undefined ? [] : ['--', operand]),
  ]);

const wordsOf = (command: string): string[] =>
  execFileSync('bash', ['--norc', '-c', `npx() { printf '%s\\0' "$@"; }; ${command}`])
    .toString()
    .split('\0')
    .slice(1, -1);

/**
 * Extracts the `npx` command that follows `label` in the output, or the recommended command if no
 * label is given.
 */
function commandIn({ text }: { readonly text: string }, label?: string): string {
  const before = label === undefined ? ' {4}' : ` *${label}[^:]*: `;
  const [, command] = new RegExp(`^${before}(npx .*)$`, 'm').exec(text) ?? [];
  if (command === undefined) throw new Error(`no such command in:\n${text}`);
  return command;
}

async function paste(command: string) {
  const result = await run(wordsOf(confirmed(command)));
  expect(result).toMatchObject({ code: 0 });
  return result;
}

async function pageOf(path: string, query: Record<string, string> = {}) {
  const project = environment().GOOGLE_CLOUD_PROJECT;
  const { url } = await startConsole({ project, environment: emulator().env });
  return fetchPage(`${url}${path}?${new URLSearchParams(query)}`);
}

type Fault = 'throws' | 'refuses' | undefined;

/**
 * Starts a worker for the subscription `mirror`. Its handler fails for `key` until the test calls
 * `fix`.
 */
async function incident(fault: Fault, options: SubscribeOptions = {}, given: ConnectOptions = {}) {
  const ptk = await connectedAnew(given);
  const [handled, service] = [[] as string[], { fault }];
  await ptk.pubsub.createTopic('events');
  await ptk.pubsub.createSubscription('events', 'mirror', {
    enableMessageOrdering: true,
    retainAckedMessages: true,
  });
  const start = (more: SubscribeOptions = {}) =>
    ptk.subscribe(
      'mirror',
      (message) => {
        if (message.key === key && service.fault === 'throws') throw new Error('no amount');
        if (message.key === key && service.fault === 'refuses') return deadLetter('refused');
        return void handled.push(message.key);
      },
      { topic: 'events', retry: { attempts: 1 }, ...options, ...more },
    );
  return {
    ptk,
    handled,
    start,
    fix: () => void Object.assign(service, { fault: undefined }),
    async publish(order: { stream?: string; orderingKey?: string } = {}) {
      for (const one of [key, 'newer'])
        await ptk.publish('events', { key: one, text: '', ...order });
      await ptk.settled();
    },
    /**
     * Performs the replay that a printed command describes, without running the command, which
     * would wait 15 seconds for other workers.
     */
    async replay(command: string) {
      const words = wordsOf(command);
      expect(await run([...words, '--dry-run'])).toMatchObject({ code: 0 });
      const from = words[words.indexOf('--from') + 1] ?? '';
      await ptk.subscriptions.replay(words.at(-1) ?? '', { from });
    },
  };
}

async function started(...given: Parameters<typeof incident>) {
  const shop = await incident(...given);
  await shop.start();
  return shop;
}

/**
 * The text of every console page and command that recommends or previews a retry of the only dead
 * letter.
 */
async function adviceOnLetter(ptk: Awaited<ReturnType<typeof incident>>['ptk']) {
  const [{ id = '' } = {}] = await collected(ptk.deadLetters.list());
  const groups = await pageOf('dead-letters');
  const pages = {
    overview: await pageOf(''),
    groups,
    confirmation: await groups.submit(groups.formOf('Retry all')),
    list: await pageOf('dead-letters', { state: 'dead' }),
    letter: await pageOf('dead-letters', { id }),
    message: await pageOf('message', { key }),
  };
  const texts = Object.entries(pages).map(([name, page]) => [name, page.markup]);
  for (const [words, operand] of [
    ['status'],
    ['doctor'],
    ['message', key],
    ['message --retry', key],
    ['dead-letters groups'],
    ['dead-letters show', id],
    ['dead-letters retry --dry-run', id],
    ['dead-letters retry --dry-run --all'],
    ['redrive --as accept-new --dry-run --limit 1'],
  ] as const)
    texts.push([words, (await cli(words, operand)).text]);
  return texts;
}

describe('a retry that changes the order', () => {
  test.each([{ stream }, { orderingKey: 'customer-1' }])(
    'for %o, every view says so, and the printed replay restores the order',
    async (order) => {
      const { ptk, handled, publish, fix, replay } = await started('refuses');
      await publish(order);
      for (const [name, text] of await adviceOnLetter(ptk)) {
        expect.soft(text, name).toContain(warning);
        expect.soft(text, name).toMatch(price);
        expect.soft(text, name).toMatch(/subscriptions replay .*--from \S+Z mirror/);
      }
      expect(await collected(ptk.deadLetters.list())).toMatchObject([
        { outOfOrder: { replay: { subscription: 'mirror' } } },
      ]);
      fix();
      await replay(commandIn(await cli('status'), 'To replay'));
      await expect.poll(() => handled).toEqual(['newer', key, 'newer']);
    },
  );

  test('no view warns of the retry of a message without any order', async () => {
    const { ptk, publish } = await started('refuses');
    await publish();
    for (const [name, text] of await adviceOnLetter(ptk))
      expect.soft(text, name).not.toMatch(/newer ones|subscriptions replay|order of its/);
  });

  test('the retry itself warns too', async () => {
    await (await started('refuses')).publish({ stream });
    expect((await cli('dead-letters retry --all')).text).toContain(warning);
  });
});

describe('a stream that has passed a message without handling it', () => {
  test('names its dead letter in the command, the API and the console', async () => {
    const { ptk, publish } = await started('refuses');
    await publish({ stream });
    const status = await cli('streams status', stream);
    expect(status.lines[0]).not.toContain('done');
    expect(status.text).toContain(warning);
    expect((await paste(commandIn(status, 'To see how'))).lines[0]).toMatch(/^dead /);
    expect((await ptk.streams.status('mirror', stream)).diagnosis).toMatchObject({
      deadLetters: { rows: [{ key, sequence: 1 }], outOfOrder: { replay: {} } },
    });
    const page = await pageOf('stream', { stream, consumer: 'mirror' });
    expect(page.texts('li', 'dead')).toEqual(['1 dead']);
    expect(page.links.map(({ text }) => text)).toContain(key);
    expect((await pageOf('streams')).markup).toContain('has dead letters');
  });

  test('does not call a discarded message done', async () => {
    const { ptk, publish } = await started('refuses');
    await publish({ stream });
    await ptk.deadLetters.discard({ key });
    expect((await cli('message', key)).text).toMatch(/^discarded (?!.*done)/s);
    expect((await cli('streams status', stream)).text).toContain('skipped or discarded');
    expect((await pageOf('message', { key })).texts('span', 'state')).toEqual(['discarded']);
    expect((await pageOf('stream', { stream })).texts('li', 'discarded')).toEqual(['1 discarded']);
  });

  test('is done once the retry has handled its dead letter', async () => {
    const { ptk, publish, fix } = await started('refuses');
    await publish({ stream });
    fix();
    await ptk.deadLetters.retry({ key });
    await expect
      .poll(async () => (await cli('streams status', stream)).text)
      .toContain('Every message of the stream is done');
  });
});

if (onFirestore)
  test('no view of a message offers a retry after a replay has handled it and left its dead letter open', async () => {
    const { ptk, handled, publish, fix, replay } = await started('refuses');
    await publish({ stream });
    const [{ id = '' } = {}] = await collected(ptk.deadLetters.list());
    const command = commandIn(await cli('message', key), 'To replay');
    const document = ptk.firestore.doc(`ptk-dead-letters/${id}`);
    const letter = (await document.get()).data();
    fix();
    await replay(command);
    await expect.poll(() => handled).toEqual(['newer', key, 'newer']);
    await expect.poll(() => ptk.deadLetters.count()).toBe(0);
    // Restores the dead letter's record, because a stored one may still be open after a replay.
    await document.set({ ...letter });
    expect((await cli('message', key)).text).toMatch(/^done (?!.*dead-letters retry)/s);
    expect((await cli('streams status', stream)).text).toContain(
      'Every message of the stream is done',
    );
    expect((await cli('dead-letters show', id)).text).not.toMatch(/To retry|newer ones/);
    const { forms } = await pageOf('dead-letters', { id });
    expect(forms.map(({ label }) => label)).toEqual(['Close']);
  });

describe('the hint about an error’s text', () => {
  const views = [['status'], ['doctor'], ['streams blocked'], ['streams status', stream]] as const;

  test('for a blocked stream, names the key and a command that prints a stored text', async () => {
    await (await started('throws', {}, { errorDetails: true })).publish({ stream });
    for (const [words, operand] of views) {
      const printed = await cli(words, operand);
      expect(printed.text).toContain("s $1'");
      expect(printed.text).not.toMatch(/errorDetails|no amount/);
      expect((await paste(commandIn(printed, 'To see the error'))).text).toContain('no amount');
    }
    for (const path of ['', 'streams'])
      expect((await pageOf(path)).markup).not.toContain('errorDetails');
  });

  test.each([
    ['a dead letter', { attempts: 1 }, ['status', 'dead-letters groups']],
    ['a retrying message', { attempts: 5, minMs: hour, maxMs: hour }, ['status']],
  ])('for %s, names a command that prints a stored text', async (_, retry, commands) => {
    await (await started('throws', { retry }, { errorDetails: true })).publish();
    for (const words of commands) {
      const printed = await cli(words);
      expect(printed.text).not.toMatch(/errorDetails|no amount/);
      expect((await paste(commandIn(printed, 'To see the error'))).text).toContain('no amount');
    }
    for (const path of ['', 'dead-letters'])
      expect((await pageOf(path)).markup).not.toContain('errorDetails');
  });

  test('advises the option if no text is stored', async () => {
    await (await started('throws')).publish({ stream });
    const { text } = await cli('status');
    expect(text).toContain('errorDetails');
    expect(text).not.toContain('To see the error');
  });
});

describe('`message KEY` prints the command that runs the message', () => {
  /**
   * Returns the command that `message KEY` prints. Expects that `message --retry` refuses, and
   * prints the same command.
   */
  async function commandOf(of: string, label?: string) {
    const refusal = await cli('message --retry', of);
    expect(refusal).toMatchObject({ code: 1 });
    const command = commandIn(await cli('message', of), label);
    expect(commandIn(refusal, label)).toBe(command);
    return command;
  }

  test('a retrying message: message --retry', async () => {
    const retry = { attempts: 5, minMs: hour, maxMs: hour };
    const { handled, publish, fix } = await started('throws', { retry });
    await publish();
    fix();
    await paste(commandIn(await cli('message', key)));
    await expect.poll(() => handled).toEqual(['newer', key]);
  });

  test.each([key, 'newer'])('%s in a blocked stream: streams resume', async (of) => {
    const { handled, publish, fix } = await started('throws');
    await publish({ stream });
    fix();
    const command = await commandOf(of);
    const project = environment().GOOGLE_CLOUD_PROJECT;
    await expect(
      run(['message', '--retry', '--project', project, '--stream', stream, '--', of]),
    ).rejects.toThrow(command);
    await paste(command);
    await expect.poll(() => handled).toEqual([key, 'newer']);
  });

  test('a stored dead letter: dead-letters retry', async () => {
    const { handled, publish, fix } = await started('refuses');
    await publish({ stream });
    fix();
    await paste(await commandOf(key));
    await expect.poll(() => handled).toEqual(['newer', key]);
  });

  test('a dead letter that is only on the topic: redrive', async () => {
    const { ptk, handled, publish, fix } = await started('throws');
    await publish();
    await storedIn(ptk, 'dead-letters').clear();
    fix();
    await paste(`${await commandOf(key)} --limit 1`);
    await expect.poll(() => handled).toEqual(['newer', key]);
  });

  test('a diverted message: streams replay, then redrive', async () => {
    const { ptk, handled, start, publish, fix } = await incident('throws');
    await createSubscription(ptk, 'diverted');
    const divert = { publisher: pubsubPublisher(ptk.pubsub), topic: 'diverted' };
    await start({ fifo: { onPoison: { divert } } });
    await publish({ stream });
    fix();
    expect((await cli('message', 'newer')).text).not.toContain('done');
    const [rewind, redrive] = [await commandOf('newer'), await commandOf(key, 'Then redrive')];
    await paste(rewind);
    await paste(`${redrive} --limit 2`);
    await expect.poll(() => handled).toEqual([key, 'newer']);
  });

  test('a handled message: subscriptions replay', async () => {
    const { handled, publish, replay } = await started(undefined);
    await publish({ stream });
    const { text } = await cli('message', key);
    expect(text).toMatch(price);
    expect(text).not.toContain('retry');
    await replay(await commandOf(key, 'To replay'));
    await expect.poll(() => handled.filter((one) => one === key)).toHaveLength(2);
  });
});

test('a refused replay prints the command that turns retention on', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('mirror', () => {}, { topic: 'events' });
  await expect(ptk.subscriptions.replay('mirror', { from: new Date() })).rejects.toThrow(
    `only for messages that are acked afterwards: gcloud pubsub subscriptions update mirror --retain-acked-messages --project=${environment().GOOGLE_CLOUD_PROJECT}`,
  );
});

test('the overview shows what needs attention before the subscriptions', async () => {
  await (await started('refuses')).publish();
  expect((await pageOf('')).markup).toMatch(/Needs attention.*Service last seen/s);
});

// Only the emulator counts reads.
if (onFirestore)
  test.each([3, 12])(
    'with %i blocked subscriptions, a command reads each registration once, and few cursors',
    async (count) => {
      const ptk = await connectedAnew();
      const fail = () => Promise.reject(new Error('down'));
      for (let n = 0; n < count; n++)
        await ptk.subscribe(`service-${n}`, fail, { topic: 'orders', retry: { attempts: 1 } });
      await ptk.publish('orders', { key, stream, text: '' });
      await ptk.settled();
      const readsIn = (collection: string) => emulator().firestore.usage()[collection]?.reads ?? 0;
      const check = async (what: string, work: () => Promise<unknown>) => {
        const [services, cursors] = [readsIn('ptk-services'), readsIn('ptk-cursors')];
        await work();
        // The 3 extra reads allow for the publisher's own registration, and for the command's first
        // check that any service is registered.
        expect.soft(readsIn('ptk-services') - services, what).toBeLessThanOrEqual(count + 3);
        expect.soft(readsIn('ptk-cursors') - cursors, what).toBeLessThanOrEqual(10 * count);
      };
      await check('streams.blocked', () => ptk.streams.blocked());
      await ptk.close();
      for (const words of [
        'streams blocked',
        'status',
        'message k --consumer service-0',
        'streams resume --all',
      ])
        await check(words, () => cli(words));
    },
  );

test('a connection reads the registry anew for each call', async () => {
  const { ptk, publish } = await started('throws');
  await publish({ stream });
  expect((await ptk.streams.blocked())[0]?.diagnosis?.pause).toBeUndefined();
  await ptk.subscriptions.pause('mirror');
  expect((await ptk.streams.blocked())[0]?.diagnosis?.pause).toBeDefined();
});
