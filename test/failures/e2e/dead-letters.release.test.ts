/**
 * Tests the command `dead-letters`, `redrive` after an import, and the console's pages over plain
 * HTTP.
 */

import { describe, expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { Toolkit } from '../../../src/connect/api.ts';
import type { ConsoleOptions } from '../../../src/console/console.ts';
import { deadLetter } from '../../../src/entry/index.ts';
import { copyMarkOf } from '../../../src/shared/failures/dead-letters/copies.ts';
import { fetchPage, type PlainPage, pageSaying } from '../../support/clients/plain-page.ts';
import { secret } from '../../support/data/secret.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';
import { listedLetters } from '../support/listed-dead-letters.ts';

const { connectedAnew, environment, emulator, backlog, waitingKeys } = connections({
  strict: true,
});

async function command(line: string) {
  const lines: string[] = [];
  const code = await runCli(line.split(' '), environment(), (text) => lines.push(text));
  return { code, text: lines.join('\n'), last: () => JSON.parse(lines.at(-1) ?? '') };
}

async function consoleOf(ptk: Toolkit, options: ConsoleOptions = {}) {
  const started = await startConsole({ emulator: emulator(), project: ptk.projectId, ...options });
  return { ...started, url: `${started.url}dead-letters` };
}

const bodyOrError = new RegExp(`s3cret|${secret}`);
const keysOf = async (ptk: Toolkit) => (await listedLetters(ptk)).map(({ key }) => key).sort();
const linkOf = (page: PlainPage, text: string) =>
  page.links.find((link) => link.text === text)?.url ?? `no link ${text}`;

/** Presses a button, and its confirmation. */
async function confirmed(page: PlainPage, label: string) {
  const question = await page.submit(page.formOf(label));
  const fields = question.formOf(`Confirm: ${label}`);
  return { question, fields, page: await question.submit(fields) };
}

/**
 * A service whose handler has failed for each key. Once `mend` is called, the handler succeeds for
 * every message except `hopeless`.
 */
async function afterOutage(keys: readonly string[], options: object = {}) {
  const ptk = await connectedAnew();
  const { got, handle } = recorder();
  let isDown = true;
  const bill: typeof handle = async (message) => {
    if (isDown || message.text() === 's3cret hopeless')
      throw Object.assign(new TypeError(`card ${secret}`), { code: 'E_PAY' });
    await handle(message);
  };
  const subscribed = await ptk.subscribe('billing', bill, {
    topic: 'orders',
    retry: { attempts: 1 },
    ...options,
  });
  const fail = async (...more: readonly string[]) => {
    await ptk.publish(
      'orders',
      more.map((key) => ({ key, text: `s3cret ${key}` })),
    );
    await expect.poll(() => backlog('billing')).toBe(0);
  };
  await fail(...keys);
  const mend = () => {
    isDown = false;
  };
  return { ptk, got, fail, mend, subscribed };
}

/** Publishes a dead letter as Pub/Sub's own dead-letter policy would forward it from `source`. */
async function giveUp(
  ptk: Toolkit,
  source: string,
  text: string,
  attributes: Readonly<Record<string, string>> = { 'ptk-key': text },
) {
  const policy = {
    CloudPubSubDeadLetterSourceSubscription: source,
    CloudPubSubDeadLetterSourceSubscriptionProject: ptk.projectId,
    CloudPubSubDeadLetterSourceDeliveryCount: '5',
  };
  await ptk.pubsub
    .topic('dead-letters')
    .publishMessage({ data: Buffer.from(text), attributes: { ...attributes, ...policy } });
}

test.each(searchSize({ usual: ['constructor'], search: ['no-customer', 'constructor'] }))(
  "the application's reason %s works in filters, the CLI and the console",
  async (reason) => {
    const ptk = await connectedAnew();
    let isFixed = false;
    await ptk.subscribe('billing', ({ key }) =>
      isFixed ? undefined : deadLetter(key === 'other' ? 'refused' : reason, 'customer 17'),
    );
    await ptk.publish(
      'billing',
      ['a', 'b', 'c', 'other'].map((key) => ({ key, text: key })),
    );
    await ptk.settled();
    isFixed = true;
    expect(await ptk.deadLetters.count({ reason })).toBe(3);
    expect(await listedLetters(ptk, { reason, key: 'a' })).toMatchObject([{ reason }]);
    expect((await command('dead-letters groups')).text).toContain(`${reason}: The handler gave up`);
    expect(await ptk.deadLetters.retry({ reason, key: 'a' })).toBe(1);
    expect(
      (await command(`dead-letters retry --reason ${reason} --key b --json`)).last().deadLetters,
    ).toMatchObject({ requested: 1 });
    expect(await ptk.deadLetters.discard({ reason: 'refused' })).toBe(1);
    const overview = await fetchPage((await consoleOf(ptk)).url);
    const group = await fetchPage(linkOf(overview, 'Show messages'));
    expect(group.markup).toContain(`${reason}</span> The handler gave up`);
    await group.submit(group.formOf('Retry'));
    await expect.poll(() => keysOf(ptk)).toEqual([]);
  },
);

test('each cause has its own group, and a discard lists what it deletes', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('billing', (message) => deadLetter('refused', message.text()), {
    topic: 'orders',
  });
  const texts = [...Array.from({ length: 12 }, (_, n) => `no customer ${n}`), 'no card', 'no card'];
  await ptk.publish(
    'orders',
    texts.map((text, n) => ({ key: `k${n}`, text })),
  );
  await expect.poll(() => ptk.deadLetters.count()).toBe(14);
  const preview = await command('dead-letters discard --all --dry-run');
  expect(preview.text).toMatch(/^\w{12} +2 +billing +refused .* no card$/m);
  expect(preview.text.match(/no customer/g)).toHaveLength(12);

  const { url } = await consoleOf(ptk);
  const unsplit = await fetchPage(url);
  expect(unsplit.markup).toContain('13 different causes');
  expect(unsplit.texts('a', 'size')).toEqual(['2', ...Array.from({ length: 9 }, () => '1')]);
  const ofKey = unsplit.forms.findLast(({ label }) => label === 'Discard all');
  const all = await unsplit.submit(ofKey?.fields ?? {});
  expect(all.texts('code', 'failure').sort()).toEqual([...new Set(texts)].sort());

  const split = await unsplit.submit(unsplit.formOf('Split by cause'));
  const list = await fetchPage(linkOf(split, 'Show messages'));
  expect(
    list
      .texts('bdi', 'id')
      .filter((text) => /^k/.test(text))
      .sort(),
  ).toEqual(['k12', 'k13']);
  const { question, page } = await confirmed(split, 'Discard all');
  expect(question.texts('code', 'failure')).toEqual(['no card']);
  expect(page.status).toBe(200);
  await expect.poll(() => ptk.deadLetters.count()).toBe(12);
  expect(await keysOf(ptk)).not.toContain('k12');
});

describe('the console', () => {
  test('"Retry all" runs each listed dead letter once, even if resubmitted, and counts failures', async () => {
    const keys = Array.from({ length: 54 }, (_, n) => `order-${n}`);
    const { ptk, got, fail, mend } = await afterOutage([...keys, 'hopeless']);
    const { url } = await consoleOf(ptk);
    const overview = await fetchPage(url);
    expect(overview.texts('section', 'group')).toEqual([
      expect.stringMatching(/55\s+billing attempts\s+TypeError \(E_PAY\)/),
    ]);
    const first = await fetchPage(linkOf(overview, 'Show messages'));
    const second = await fetchPage(linkOf(first, 'Next page'));
    expect(
      [first, second].map((page) => page.forms.filter(({ label }) => label === 'Retry').length),
    ).toEqual([50, 5]);
    expect(overview.markup + first.markup).not.toMatch(bodyOrError);

    await fail('later');
    mend();
    const { question, fields } = await confirmed(overview, 'Retry all');
    expect(question.texts('h1')).toEqual(['Retry 55 dead letters?']);
    const progress = `${url}?${new URLSearchParams({ ...fields, run: 'retry' })}`;
    const done = await pageSaying(progress, 'Finished');
    expect(done.texts('ul', 'tiles')).toEqual(['Pending 0Retrying 0Done 54Failed again 1']);
    await overview.submit(fields);
    await fetchPage((await consoleOf(ptk)).url, {}, fields);
    expect(await ptk.deadLetters.count({ state: 'retrying' })).toBe(0);
    expect(await listedLetters(ptk, { key: 'hopeless' })).toMatchObject([{ attempts: 2 }]);
    expect([got.toSorted(), await keysOf(ptk)]).toEqual([
      keys.map((key) => `s3cret ${key}`).sort(),
      ['hopeless', 'later'],
    ]);
  });

  test('"Discard all" asks first, and another console continues it without the letters that failed later', async () => {
    const { ptk, fail } = await afterOutage(['a', 'b']);
    const overview = await fetchPage((await consoleOf(ptk)).url);
    const question = await overview.submit(overview.formOf('Discard all'));
    await fail('later');
    expect(await keysOf(ptk)).toEqual(['a', 'b', 'later']);
    // Opens the progress page on a new console, as if the first console had been killed before it
    // discarded anything.
    const { url } = await consoleOf(ptk);
    const progress = `${url}?${new URLSearchParams({ ...question.formOf('Confirm: Discard all'), run: 'discard' })}`;
    const stopped = await fetchPage(progress);
    expect(stopped.texts('ul', 'tiles')).toEqual(['Pending 2Discarded 0']);
    const again = await stopped.submit(stopped.formOf('Continue'));
    await again.submit(again.formOf('Confirm: Discard all'));
    expect((await pageSaying(progress, 'Finished')).outcome).toBe(
      'Finished: 2 dead letters discarded.',
    );
    expect(await keysOf(ptk)).toEqual(['later']);
  });

  test('a letter that changed since its page was shown is neither retried nor discarded', async () => {
    const { ptk } = await afterOutage(['a']);
    const { url } = await consoleOf(ptk);
    const old = await fetchPage(`${url}?key=a`);
    const discard = (await old.submit(old.formOf('Discard'))).formOf('Confirm: Discard');
    const answer = await old.submit(old.formOf('Retry'));
    expect([
      answer.outcome,
      answer.markup.indexOf('<h1') < answer.markup.indexOf('class="outcome'),
    ]).toEqual([expect.stringContaining('will be retried'), true]);
    await expect.poll(() => listedLetters(ptk)).toMatchObject([{ attempts: 2 }]);
    expect([
      (await old.submit(old.formOf('Retry'))).status,
      (await old.submit(discard)).status,
      await keysOf(ptk),
    ]).toEqual([409, 409, ['a']]);
    await confirmed(await fetchPage(`${url}?key=a`), 'Discard');
    expect(await keysOf(ptk)).toEqual([]);
  });

  test('a conflict shows both sides, and its retry asks first', async () => {
    const { ptk, got, mend } = await afterOutage([]);
    mend();
    for (const text of ['pay 1000', 'pay 100']) {
      await ptk.publish('orders', { key: 'invoice', text });
      await expect.poll(() => backlog('billing')).toBe(0);
    }
    const { url } = await consoleOf(ptk);
    const page = await fetchPage(linkOf(await fetchPage(`${url}?key=invoice`), 'invoice'));
    expect(page.texts('h2')).toEqual(['Handled first', 'This dead letter']);
    expect((await page.submit(page.formOf('Show body'))).texts('pre')[0]).toBe('pay 100');
    expect((await confirmed(page, 'Retry')).question.outcome).toContain('in addition to');
    await expect.poll(() => got).toEqual(['pay 1000', 'pay 100']);
  });

  test('a reader sees body and error on request, changes nothing and imports nothing; without payloads neither is shown', async () => {
    const { ptk } = await afterOutage(['a'], { errorDetails: true });
    await giveUp(ptk, 'billing', 'b');
    const { url } = await consoleOf(ptk, { access: () => ({ access: 'read' }) });
    const overview = await fetchPage(url);
    expect(overview.texts('section', 'offer')).toEqual([
      expect.stringContaining(
        'At least 1 dead letter on the subscription dead-letters is not imported',
      ),
    ]);
    const page = await fetchPage(linkOf(await fetchPage(`${url}?key=a`), 'a'));
    expect([page.markup.match(bodyOrError), page.forms.map(({ label }) => label)]).toEqual([
      null,
      ['Show body', 'Show error'],
    ]);
    expect((await page.submit(page.formOf('Show error'))).outcome).toContain(secret);
    for (const action of ['retry', 'discard', 'retryAll', 'discardAll', 'import'])
      expect(
        (await page.submit({ action: `letters.${action}`, subscription: 'dead-letters' })).status,
      ).toBe(403);
    expect(
      emulator()
        .pubsub.messages(`projects/${ptk.projectId}/subscriptions/dead-letters`)
        .map((one) => one.deliveryAttempts),
    ).toEqual([0, 0]);
    const hiding = await consoleOf(ptk, { payloads: false });
    for (const { fields } of page.forms)
      expect((await fetchPage(hiding.url, {}, fields)).markup).not.toMatch(bodyOrError);
  });

  test('imports, and then retries: in a service that stores dead letters, and through the topic for any other or for a waiting stream', async () => {
    const { ptk, got, mend } = await afterOutage(['stored']);
    await createSubscription(ptk, 'old-service', 'refunds');
    await createSubscription(ptk, 'audit', 'orders');
    await giveUp(ptk, 'billing', 'without a key', {});
    await giveUp(ptk, 'billing', 'first', {
      'ptk-key': 'first',
      'ptk-stream': 's',
      'ptk-epoch': '1',
      'ptk-seq': '1',
    });
    await giveUp(ptk, 'old-service', 'refund');
    const { url } = await consoleOf(ptk);
    await confirmed(await fetchPage(url), 'Import');
    const page = await pageSaying(
      `${url}?import=dead-letters`,
      'has finished: 3 imported, 1 already known.',
    );
    expect(backlog('dead-letters')).toBe(0);
    mend();
    for (const { fields } of page.forms.filter(({ label }) => label === 'Retry all'))
      await page.submit((await page.submit(fields)).formOf('Confirm: Retry all'));
    await expect.poll(() => got.toSorted()).toEqual(['first', 's3cret stored', 'without a key']);
    await expect.poll(() => ptk.streams.status('billing', 's')).toMatchObject({ last: 1 });
    await expect.poll(() => keysOf(ptk)).toEqual([]);
    expect([waitingKeys('old-service'), waitingKeys('audit')]).toEqual([['refund'], ['first']]);
  });
});

describe('the commands', () => {
  test('groups, list, show, retry and discard', async () => {
    const { ptk, got, mend } = await afterOutage(['a', 'b', 'c']);
    await giveUp(ptk, 'billing', 'x');
    const { groups, total, topics } = (await command('dead-letters groups --json')).last()
      .deadLetters;
    expect([total.count, topics]).toEqual([
      3,
      [{ subscription: 'dead-letters', kind: 'waiting', atLeast: 1 }],
    ]);
    const [{ id } = { id: '' }] = await listedLetters(ptk, { key: 'a' });
    expect((await command(`dead-letters list --group ${groups[0].id} --limit 2`)).text).toMatch(
      /TypeError.*\n2 dead letters; there are more$/,
    );
    expect((await command(`dead-letters show ${id}`)).text).not.toContain('s3cret');
    expect((await command(`dead-letters show ${id} --body`)).text).toContain('s3cret a');
    await expect(command('dead-letters retry')).rejects.toThrow(
      'needs an id, --group, a filter or --all',
    );
    await expect(command('dead-letters discard --reason attempts')).rejects.toThrow(
      /add --yes.*\nThis would discard 3 dead letters/,
    );
    expect((await command('dead-letters retry --all --dry-run --json')).last()).toEqual({
      deadLetters: { selected: 3 },
      place: expect.anything(),
    });
    expect([
      (await command(`dead-letters discard ${id}`)).code,
      (await command(`dead-letters discard ${id}`)).code,
    ]).toEqual([0, 1]);
    mend();
    expect(
      (await command(`dead-letters retry --group ${groups[0].id} --json`)).last().deadLetters,
    ).toMatchObject({
      requested: 2,
      left: 0,
    });
    await expect.poll(() => got.toSorted()).toEqual(['s3cret b', 's3cret c']);
  });

  test('concurrent redrives accept each remaining dead letter once, despite empty pulls', async () => {
    const { ptk, got, fail, mend } = await afterOutage(['a', 'discarded']);
    await giveUp(ptk, 'billing', 'imported');
    await ptk.deadLetters.discard({ key: 'discarded' });
    expect((await command('dead-letters import --json')).last().import).toMatchObject({
      imported: 1,
      known: 2,
      left: 0,
    });
    await fail('b', 'discarded too');
    await giveUp(ptk, 'billing', 'on the topic');
    await ptk.deadLetters.discard({ key: 'discarded too' });
    mend();
    emulator().faults.add({ kind: 'empty-pull', times: 4 });
    const both = await Promise.all([
      command('redrive --as accept-new --yes'),
      command('redrive --as accept-new --yes'),
    ]);
    expect(both.reduce((sum, { last }) => sum + last().redrive.accepted, 0)).toBe(4);
    await expect
      .poll(() => got.toSorted())
      .toEqual(['imported', 'on the topic', 's3cret a', 's3cret b']);
    expect([await keysOf(ptk), backlog('dead-letters')]).toEqual([[], 0]);
  });

  test('keep-old discards a message that has used up retry.attempts only if it is named', async () => {
    const { ptk, got, mend } = await afterOutage(['a', 'b']);
    mend();
    const keepOld = async (flags: string) =>
      (await command(`redrive --as keep-old --yes ${flags}`.trim())).last().redrive;
    expect(await keepOld('')).toEqual({ accepted: 0, kept: 0, left: 2 });
    expect([await keepOld('--key a'), await keysOf(ptk)]).toMatchObject([{ dropped: 1 }, ['b']]);
    expect(await keepOld('--reason attempts')).toMatchObject({ dropped: 1, left: 0 });
    expect([await keysOf(ptk), backlog('dead-letters'), got]).toEqual([[], 0, []]);
  });

  test('redrive on a subscription with a filter leaves the stored letters that the filter excludes', async () => {
    const { ptk } = await afterOutage(['a']);
    await ptk.pubsub.createSubscription('dead-letters', 'of-refunds', {
      filter: 'attributes.kind = "refund"',
    });
    const { last } = await command(
      'redrive --subscription of-refunds --as keep-old --reason attempts --yes',
    );
    expect([last().redrive, await keysOf(ptk)]).toEqual([{ accepted: 0, kept: 0, left: 0 }, ['a']]);
  });

  test('nothing is taken from a subscription with a dead-letter policy, of a service, or with live messages', async () => {
    const { ptk, subscribed } = await afterOutage(['a']);
    await subscribed.close();
    const deadLetterPolicy = {
      deadLetterTopic: `projects/${ptk.projectId}/topics/dead-letters`,
      maxDeliveryAttempts: 5,
    };
    await ptk.pubsub.createSubscription('orders', 'guarded', { deadLetterPolicy });
    await ptk.pubsub.createSubscription('orders', 'unregistered');
    await ptk.publish('orders', { key: 'healthy', text: 'x' });
    for (const line of ['redrive --list', 'dead-letters import'])
      await expect(command(`${line} --subscription guarded`)).rejects.toThrow(
        'uses up one of its 5 delivery attempts',
      );
    expect(
      (await command('redrive --list --subscription guarded --force')).last().redrive,
    ).toMatchObject({ left: 1 });
    await expect(command('dead-letters import --subscription billing')).rejects.toThrow(
      'a service receives billing',
    );
    await expect(command('dead-letters import --subscription unregistered')).rejects.toThrow(
      'holds messages that are not dead letters',
    );
    expect([['guarded', 'billing', 'unregistered'].map(backlog), await keysOf(ptk)]).toEqual([
      [1, 1, 1],
      ['a'],
    ]);
  });

  test('a copy whose record is not in this database waits to be imported', async () => {
    const ptk = await connectedAnew();
    await ptk.subscribe('billing', () => {});
    const source = `projects/${ptk.projectId}/subscriptions/billing`;
    const attributes = {
      'ptk-dead-reason': 'attempts',
      'ptk-dead-source': source,
      'ptk-dead-record': copyMarkOf('a'.repeat(32), source),
    };
    await ptk.pubsub.createTopic('dead-letters');
    await ptk.pubsub.createSubscription('dead-letters', 'dead-letters');
    await ptk.pubsub.topic('dead-letters').publishMessage({ data: Buffer.from('x'), attributes });
    expect((await command('dead-letters groups --json')).last().deadLetters.topics).toMatchObject([
      { kind: 'waiting', atLeast: 1 },
    ]);
    expect((await command('dead-letters import --json')).last().import).toMatchObject({
      imported: 1,
    });
    expect((await command('dead-letters groups --json')).last().deadLetters.topics).toMatchObject([
      { kind: 'none' },
    ]);
  });

  test('after a retry that no service runs, status and the console count the letters as retrying', async () => {
    const { ptk, subscribed } = await afterOutage(['a', 'b']);
    await subscribed.close();
    await command('dead-letters retry --all');
    expect((await command('status --json')).last().status.subscriptions).toMatchObject([
      { retrying: { count: 2 }, deadLetters: { count: 0 } },
    ]);
    const { url } = await consoleOf(ptk);
    const failures = await fetchPage(url.replace(/dead-letters$/, 'once?consumer=billing'));
    expect(failures.markup).not.toContain('No message is being retried');
    expect(
      (await fetchPage(linkOf(failures, '2 dead letters'))).links.map(({ text }) => text),
    ).toEqual(expect.arrayContaining(['a', 'b']));
  });

  test('commands that change nothing write no probe record', async () => {
    const { ptk } = await afterOutage(['a']);
    const lines = [
      'status',
      'message a',
      'message unknown --retry',
      'dead-letters retry --all --dry-run',
      'redrive --as accept-new --dry-run',
    ];
    for (const line of lines) {
      await command(line);
      expect([line, await storeOf(ptk).store.inspect.begin().recordConsumers(5)]).toEqual([
        line,
        ['billing'],
      ]);
    }
  });

  test('a retry policy that hides letters is named, and redrive does not end as if there were none', async () => {
    const ptk = await connectedAnew();
    await ptk.pubsub.createTopic('dead-letters');
    const hidden = { seconds: 600 };
    await ptk.pubsub.createSubscription('dead-letters', 'dead-letters', {
      retryPolicy: { minimumBackoff: hidden, maximumBackoff: hidden },
    });
    await ptk.subscribe('billing', () => {});
    await giveUp(ptk, 'billing', 'a');
    expect((await command('dead-letters groups')).text).toContain(
      'Not checked: dead-letters: it has a retry policy',
    );
    expect((await command('redrive --list --limit 1')).last()).toEqual({
      redrive: { accepted: 0, kept: 0, left: 1 },
    });
    const { code, last } = await command('redrive --as accept-new --yes');
    expect([code, last().redrive.mayHideLetters]).toEqual([1, true]);
  });
});
