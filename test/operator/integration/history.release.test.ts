/** What `message`, `delay list` and the console say has happened to a message or in a stream. */

import { describe, expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { ConnectOptions } from '../../../src/connect/api.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import { fetchPage } from '../../support/clients/plain-page.ts';
import { collected } from '../../support/data/collected.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';

const { connectedAnew, emulator, environment } = connections();
const [stream, delayMs] = ['c-7', 86_400_000];

async function cli(...args: string[]) {
  const lines: string[] = [];
  const note = (): undefined => undefined;
  const code = await runCli(args, environment(), (line) => void lines.push(line), { note });
  return { code, lines, text: lines.join('\n') };
}

const reportOf = async (name: string, ...flags: string[]) =>
  JSON.parse((await cli('message', name, '--json', ...flags)).text).message;

/** The cause and the last step of each history of a key. */
const endsOf = async (key: string): Promise<string[]> =>
  (await reportOf(key)).lives.map(
    ({ diagnosis, steps }: { diagnosis: { cause: string }; steps: { what: string }[] }) =>
      `${diagnosis.cause}, ${steps.at(-1)?.what}`,
  );

type Listed = { messages: { sequence: number; key: string; cause: string }[] };
const listOf = ({ messages }: Listed) =>
  messages.map(({ sequence, key, cause }) => `${sequence} ${key} ${cause}`);

async function pageOf(path: string, query: Record<string, string> = {}) {
  const project = environment().GOOGLE_CLOUD_PROJECT;
  const { url } = await startConsole({ project, environment: emulator().env });
  return fetchPage(`${url}${path}?${new URLSearchParams(query)}`);
}

/** The consumer `billing` refuses the keys that begin with `bad`, and throws the text of others. */
async function shop(given: ConnectOptions = {}) {
  const ptk = await connectedAnew(given);
  await ptk.subscribe(
    'billing',
    (message) => {
      if (message.data.length > 0) throw new Error(Buffer.from(message.data).toString());
      return message.key.startsWith('bad') ? deadLetter('refused') : undefined;
    },
    { topic: 'orders', retry: { attempts: 1 }, fifo: { holdMs: 0 } },
  );
  const publish = async (key: string, more: object = {}) => {
    await ptk.publish('orders', { key, stream, text: '', ...more });
    await ptk.settled();
  };
  const passed = (last: number) =>
    expect.poll(async () => (await ptk.streams.status('billing', stream)).last).toBe(last);
  return { ptk, publish, passed };
}

describe('a message that no handler has finished is not called done', () => {
  test('if it was cancelled or replaced', async () => {
    const { ptk, publish, passed } = await shop();
    await publish('cancelled', { id: 'first', delayMs });
    await publish('replaced', { id: 'second', delayMs });
    await publish('handled');
    await publish('replacement', { id: 'second', delayMs });
    await ptk.delays.cancel('first');
    await passed(3);
    expect(await endsOf('cancelled')).toEqual(['cancelled, cancelled']);
    expect(await endsOf('replaced')).toEqual(['cancelled, cancelled']);
    expect(await endsOf('handled')).toEqual(['done, done']);
    expect((await cli('message', 'cancelled')).text).toMatch(/^cancelled (?!.*done)/s);
    expect((await pageOf('message', { key: 'cancelled' })).texts('span', 'state')).toEqual([
      'cancelled',
    ]);
    expect((await pageOf('stream', { stream })).texts('li')).toEqual([
      '1 cancelled',
      '2 cancelled',
      '3 done',
      '4 delayed',
    ]);
  });

  test('if it was erased while it was parked or delayed', async () => {
    const { ptk, publish, passed } = await shop();
    await publish('handled');
    await publish('delayed', { delayMs });
    await publish('parked');
    await expect.poll(() => storedIn(ptk, 'parked').count()).toBe(1);
    expect(await cli('erase', '--stream', stream, '--yes')).toMatchObject({ code: 0 });
    await passed(3);
    await publish('later');
    await passed(4);
    const { stream: found } = await reportOf(stream);
    expect(listOf(found.consumers[0])).toEqual([
      '1 handled done',
      '2 delayed erased',
      '3 parked erased',
      '4 later done',
    ]);
    expect(found.consumers[0].diagnosis.summary).toContain('cancelled or erased');
    expect([await endsOf('delayed'), await endsOf('parked')]).toEqual([
      ['erased, erased'],
      ['erased, erased'],
    ]);
    // As in a compact stream, only the cursor is left to show that the later one was handled.
    await storedIn(ptk, 'dedup').clear();
    expect(await endsOf('later')).toEqual(['done, done']);
  });

  test('if its dead letter was discarded, which is shown with its time', async () => {
    const { ptk, publish, passed } = await shop();
    await publish('bad');
    await passed(1);
    const [{ id = '' } = {}] = await collected(ptk.deadLetters.list());
    await ptk.deadLetters.discard({ key: 'bad' });
    expect((await cli('dead-letters', 'show', id)).text).toContain('it was discarded.');
    expect((await pageOf('dead-letters', { id })).markup).toContain('it was discarded at');
    expect((await cli('message', 'bad')).text).toMatch(/and was discarded\.\n.*, discarded \d{4}-/);
    expect((await pageOf('message', { key: 'bad' })).texts('li', 'discarded')).toEqual([
      expect.stringMatching(/^discarded \d{4}-/),
    ]);
    await storedIn(ptk, 'dead-letters').update({ closing: null });
    expect(await endsOf('bad')).toEqual(['discarded, closed']);
  });
});

test('a discarded key that is delayed again is shown as delayed', async () => {
  const { ptk, publish } = await shop();
  await publish('bad', { stream: undefined });
  await ptk.deadLetters.discard({ key: 'bad' });
  await publish('bad', { stream: undefined, delayMs });
  expect(await endsOf('bad')).toEqual(['not-due, delayed']);
});

test('a group of blocked streams says that their stored error texts may differ', async () => {
  const { ptk, publish } = await shop({ errorDetails: true });
  for (const text of ['card declined', 'bank down']) await publish(text, { stream: text, text });
  await expect.poll(() => ptk.streams.blocked()).toHaveLength(2);
  const page = await pageOf('streams');
  const asked = await page.submit(page.formOf('Skip their failed messages'));
  for (const shown of [(await cli('streams', 'blocked')).text, page.markup, asked.markup])
    expect(shown).toContain('their error texts may differ');
});

describe('the name of a stream', () => {
  test.each(['outbox', 'compact'] as const)(
    'shows what is done, dead, delayed and parked for each consumer (numbering: %s)',
    async (numbering) => {
      const { ptk, publish, passed } = await shop({ numbering });
      await ptk.subscribe('audit', () => {}, { topic: 'orders', fifo: { holdMs: 0 } });
      await ptk.subscribe('other', () => {}, { topic: 'refunds' });
      for (const key of ['paid', 'bad']) await publish(key);
      await publish('reminder', { id: 'call', delayMs });
      await publish('closed');
      await passed(2);
      await expect.poll(() => storedIn(ptk, 'parked').count()).toBe(2);
      const { lives, stream: found } = await reportOf(` ${stream} `);
      expect([lives, found.highest]).toEqual([[], 4]);
      expect(found.consumers).toMatchObject([
        { consumer: 'audit', last: 2, waiting: 2, parked: { count: 1 } },
        { consumer: 'billing', last: 2, diagnosis: { cause: 'not-due' } },
      ]);
      expect(found.consumers.map(listOf)).toEqual([
        ['1 paid done', '2 bad done', '3 reminder not-due', '4 closed parked'],
        ['1 paid done', '2 bad dead-letter', '3 reminder not-due', '4 closed parked'],
      ]);
      const { code, text } = await cli('message', stream, '--consumer', 'billing');
      expect([code, text]).toEqual([
        0,
        expect.stringMatching(/3 {2}delayed +reminder.*delay id call/),
      ]);
      expect(text).not.toMatch(/audit|Nothing is stored/);
      const page = await pageOf('message', { key: stream });
      expect(page.texts('span', 'state').slice(-5, -1)).toEqual([
        'parked',
        'delayed',
        'dead letter',
        'done',
      ]);
      expect(page.markup).not.toContain('Nothing is stored');
    },
  );

  test('that is also a key shows both, unless --stream is given', async () => {
    const { publish, passed } = await shop();
    await publish(stream);
    await passed(1);
    expect(await reportOf(stream)).toMatchObject({
      lives: [{ key: stream }],
      stream: { highest: 1 },
    });
    expect(await reportOf(stream, '--stream', stream)).not.toHaveProperty('stream');
    expect((await pageOf('message', { key: stream })).texts('span', 'state')).toHaveLength(3);
    expect(await cli('message', 'c-')).toMatchObject({ code: 1 });
  });

  test('lists the first and the latest messages of a backlog, and no others', async () => {
    const { ptk, publish } = await shop();
    await publish('first', { delayMs });
    const later = Array.from({ length: 29 }, (_, n) => ({ key: `k${n + 2}`, stream, text: '' }));
    await ptk.publish('orders', later);
    const { consumers } = (await reportOf(stream)).stream;
    expect(listOf(consumers[0]).map((line) => Number.parseInt(line, 10))).toEqual(
      [1, 21].flatMap((from) => Array.from({ length: 10 }, (_, n) => from + n)),
    );
    expect((await cli('message', stream)).text).toMatch(/…\n.*delay list --stream c-7/s);
  });

  test('is found without a consumer, and without its counter', async () => {
    const { ptk, publish, passed } = await shop();
    await ptk.publish('unread', { key: 'alone', stream: 'lonely', text: '' });
    expect((await cli('message', 'lonely')).text).toMatch(/No consumer has seen it.\n +1 .* alone/);
    expect((await cli('message', 'lonely', '--consumer', 'other')).text).toMatch(
      /Consumer other has not seen it.*others\.$/,
    );
    for (const key of ['paid', 'bad']) await publish(key);
    await passed(2);
    await storedIn(ptk, 'streams').clear();
    expect((await reportOf(stream)).stream.consumers.map(listOf)).toEqual([['2 bad dead-letter']]);
  });
});

test('delay list filters by topic and stream across pages', async () => {
  const { ptk, publish } = await shop();
  await publish('mine', { id: 'mine', delayMs: 2 * delayMs });
  await publish('theirs', { id: 'theirs', stream: 'c-70', delayMs: 2 * delayMs });
  await ptk.publish('refunds', {
    key: 'refund',
    id: 'refund',
    stream,
    text: '',
    delayMs: 3 * delayMs,
  });
  const earlier = Array.from({ length: 1_001 }, (_, n) => ({ key: `m${n}`, text: '', delayMs }));
  await ptk.publish('mail', earlier);
  const idsOf = async (...flags: string[]) =>
    (await cli('delay', 'list', '--json', ...flags)).lines.map((line) => JSON.parse(line).delay.id);
  expect(await idsOf('--stream', stream)).toEqual(['mine', 'refund']);
  expect(await idsOf('--topic', 'orders')).toEqual(['mine', 'theirs']);
  expect(
    await idsOf('--topic', `projects/${ptk.projectId}/topics/refunds`, '--stream', stream),
  ).toEqual(['refund']);
  expect(new Set(await idsOf('--topic', 'mail')).size).toBe(1_001);
  expect(await idsOf('--stream', stream, '--state', 'cancelled')).toEqual([]);
  for (const misuse of [
    ['cancel', 'mine', '--stream', stream],
    ['list', '--topic', ''],
  ])
    expect(
      await cli('delay', ...misuse).then(
        ({ code }) => code,
        () => 2,
      ),
    ).toBe(2);
  expect(await ptk.delays.get('mine')).toMatchObject({ state: 'pending' });
});

describe('dead letters that were thrown from one line', () => {
  async function groupsAfter(texts: readonly string[]) {
    const { ptk } = await shop({ errorDetails: true });
    await ptk.publish(
      'orders',
      texts.map((text, n) => ({ key: `k${n}`, text })),
    );
    await expect.poll(() => collected(ptk.deadLetters.list())).toHaveLength(texts.length);
    const { lines } = await cli('dead-letters', 'groups');
    return { ptk, groups: lines.filter((line) => /^[\da-f]{12} /.test(line)) };
  }

  test('are grouped by their texts, and a discard takes only its group', async () => {
    const { ptk, groups } = await groupsAfter(['no order 17', 'no order 18', 'card declined']);
    expect(groups).toEqual([
      expect.stringMatching(/ 2 .*another text; the error’s text differs/),
      expect.stringMatching(/ 1 .*another text\)$/),
    ]);
    const page = await pageOf('dead-letters');
    expect(page.texts('section', 'group')).toEqual(
      Array(2).fill(expect.stringContaining('another text')),
    );
    expect(groups.join() + page.markup).not.toContain('declined');
    await cli('dead-letters', 'discard', '--group', groups[0]?.slice(0, 12) ?? '', '--yes');
    expect(await collected(ptk.deadLetters.list())).toMatchObject([{ key: 'k2' }]);
  });

  test('stay one group that says so if they have many texts', async () => {
    const { ptk, groups } = await groupsAfter([...'abcdef'].map((name) => `no user ${name}`));
    expect(groups).toEqual([expect.stringMatching(/ 6 .*\(the error’s text differs/)]);
    await cli('dead-letters', 'discard', '--group', groups[0]?.slice(0, 12) ?? '', '--yes');
    expect(await collected(ptk.deadLetters.list())).toEqual([]);
  });
});
