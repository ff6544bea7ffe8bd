import { describe, expect, onTestFinished, test } from 'vitest';
import type { ConsoleOptions } from '../../../src/console/console.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { fetchPage, pageSaying } from '../../support/clients/plain-page.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { startRedisServer } from '../../support/servers/redis-server.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';
import { atOnce, leaveToRelay, range } from '../support/console-fixtures.ts';

describe('the page of a message', () => {
  const { connectedAnew, emulator } = connections();

  test('says why it is parked and, once it is done, when each thing happened', async () => {
    const ptk = await connectedAnew({ relay: false });
    await ptk.subscribe('billing', async () => {}, { topic: 'orders', ...atOnce });
    await ptk.publish('orders', { stream: 'order-17', key: 'first', text: '1' });
    await leaveToRelay(ptk, 'orders', { stream: 'order-17', key: 'second', text: '2' });
    await ptk.publish('orders', { stream: 'order-17', key: 'third', text: '3' });

    const { url } = await startConsole({ emulator: emulator(), project: ptk.projectId });
    const ofThird = `${url}message?key=third`;
    const steps = async () =>
      [
        ...(await fetchPage(ofThird)).markup.matchAll(
          /<li class="(\w+)"><b>.*?datetime="([^"]+)"/g,
        ),
      ].map(([, what, at]) => ({ what, at }));
    const stepNames = async () => (await steps()).map(({ what }) => what);
    await pageSaying(ofThird, 'The message is parked until sequence number 2 is done.');
    await expect.poll(stepNames).toContain('published');

    const stream = await pageSaying(
      `${url}stream?stream=order-17`,
      'Sequence number 2 is pending in the outbox.',
    );
    expect((await stream.submit(stream.formOf('Publish now'))).outcome).toBe(
      'Published 1 message.',
    );

    await expect.poll(stepNames).toEqual(['numbered', 'published', 'running', 'done']);
    const instants = (await steps()).map(({ at }) => at);
    expect(instants).toEqual(instants.toSorted());
  });
});

describe('a stream whose handler does not end', () => {
  const time = manualTime(Date.now());
  const { connectedAnew, emulator } = connections({ time });

  test('is offered no button, and a take-over is refused with the fix', async () => {
    const ptk = await connectedAnew();
    let runs = 0;
    const run = Promise.withResolvers<void>();
    onTestFinished(() => run.resolve());
    const handle = async () => {
      runs += 1;
      await run.promise;
    };
    await ptk.subscribe('billing', handle, {
      topic: 'orders',
      ...atOnce,
      fifo: { holdMs: 0, gapTimeoutMs: 1_000 },
    });
    await ptk.publish('orders', { stream: 'order-17', key: '1', text: '1' });
    await expect.poll(() => runs).toBe(1);
    await ptk.publish('orders', { stream: 'order-17', key: '2', text: '2' });
    await expect.poll(() => storeOf(ptk).records('ptk-parked')).toHaveLength(1);
    const { url } = await startConsole({ emulator: emulator(), project: ptk.projectId });
    await time.advance(2_000);

    const query = '?stream=order-17&consumer=billing';
    for (const path of [`stream${query}`, `take-over${query}`, 'message?key=1', '']) {
      const page = await pageSaying(url + path, 'its handler may be hung');
      expect([
        page.texts('main').join(),
        page.forms
          .map(({ fields }) => fields.action)
          .filter((action) => action !== 'message.body' && action !== 'subscription.pause'),
      ]).toEqual([expect.stringContaining('restart'), []]);
    }
    const { epoch } = await ptk.streams.status('billing', 'order-17');
    const form = {
      action: 'fifo.takeOver',
      consumer: 'billing',
      stream: 'order-17',
      number: '1',
      epoch: String(epoch),
    };
    const refused = await fetchPage(`${url}stream${query}`, {}, form);
    expect([refused.status, refused.outcome]).toEqual([
      409,
      expect.stringMatching(/^Nothing was changed\..*restart that process/),
    ]);

    run.resolve();
    await pageSaying(`${url}stream${query}`, 'Every message of the stream is done.');
    expect(runs).toBe(2);
  });
});

describe('during an outage', () => {
  const { connectedAnew, emulator } = connections();

  test('the overview counts by subscription, links to the lists, and "Retry now" runs a message once', async () => {
    const ptk = await connectedAnew({ errorDetails: true });
    let isDown = true;
    const handled: string[] = [];
    const charge = async (message: { json(): unknown }) => {
      const invoice = String(message.json());
      if (isDown)
        throw new TypeError('card s3cret', {
          cause: Object.assign(new Error(), { code: 'ECONNREFUSED' }),
        });
      handled.push(invoice);
    };
    await ptk.subscribe('billing', charge, { topic: 'orders', retry: { minMs: 600_000 } });
    await ptk.subscribe('reminders', async () => {}, { topic: 'calls' });
    // Creates more dead letters than the overview page lists for one group.
    await ptk.publish(
      'orders',
      range(1, 12).map((number) => ({ key: `junk-${number}`, text: 'no JSON' })),
    );
    await expect.poll(() => storeOf(ptk).records('ptk-dead-letters')).toHaveLength(12);
    await ptk.publish('orders', { key: 'invoice-9', json: 9 });
    await ptk.publish('calls', { key: 'call-17', text: 'call', delayMs: 3_600_000 });
    const started = (rules: ConsoleOptions = {}) =>
      startConsole({ emulator: emulator(), project: ptk.projectId, ...rules });
    const { url, sent, lines } = await started();
    await pageSaying(`${url}once`, 'Retry now');

    const overview = await fetchPage(url);
    // The two rows of the subscriptions are the last on the page.
    const cells = overview.texts('td').slice(-28);
    // The compared columns are: problem, running, retrying, parked, delayed and dead letters.
    expect([0, 14].map((row) => [cells[row + 1], ...cells.slice(row + 4, row + 9)])).toEqual([
      ['retrying', '0', '1', '0', '0', '12'],
      ['', '0', '0', '0', '1', '0'],
    ]);
    expect(overview.texts('section', 'why')).toEqual([
      expect.stringMatching(/^Failing messages 1.*invoice-9.*caused by ECONNREFUSED/s),
      expect.stringMatching(/^Dead letters 12.*malformed.*Retry all/s),
    ]);
    expect(overview.links.slice(1, 5).map(({ text }) => text)).toEqual([
      'Failures 1',
      'Dead letters 12',
      'Streams',
      'Delayed 1',
    ]);
    const counts = overview.links.filter(({ text }) => /^\d+$/.test(text));
    const lists = await Promise.all(
      counts.map(async (link) => (await fetchPage(link.url)).texts('main').join()),
    );
    expect(lists).toEqual(
      ['junk-7', 'invoice-9', 'junk-7', 'call-17'].map((key) => expect.stringContaining(key)),
    );
    expect((await fetchPage(`${url}message?key=junk-7`)).texts('section', 'why')).toEqual([
      expect.stringContaining('is a dead letter'),
    ]);

    const failures = await fetchPage(`${url}once`);
    const page = await fetchPage(`${url}message?key=invoice-9`);
    expect(sent.filter(({ body }) => body.includes('s3cret'))).toEqual([]);
    const look = page.formOf('Show error');
    expect((await page.submit(look)).texts('pre')).toEqual([
      'card s3cret',
      expect.stringContaining('pages.release.test.ts'),
    ]);
    const hidden = await fetchPage(`${(await started({ payloads: false })).url}once`, {}, look);
    const redacted = await fetchPage(
      `${(await started({ redact: () => ({ kind: 'result', value: { message: '…' } }) })).url}once`,
      {},
      look,
    );
    expect([hidden.status, /s3cret|Show error/.test(hidden.markup), redacted.texts('pre')]).toEqual(
      [409, false, ['…']],
    );

    isDown = false;
    const retry = failures.formOf('Retry now');
    expect((await failures.submit({ ...retry, attempts: '0' })).status).toBe(409);
    await failures.submit(retry);
    await pageSaying(`${url}message?key=invoice-9`, 'The message is done.');
    expect([(await failures.submit(retry)).outcome, handled]).toEqual([
      'The message is already done.',
      ['9'],
    ]);
    expect(JSON.stringify(lines)).not.toContain('s3cret');
  });

  test('the overview of an empty project does not say that all is well', async () => {
    const { url } = await startConsole({ emulator: emulator(), project: 'misspelled' });
    const page = await fetchPage(url);
    expect([page.texts('section', 'good'), page.texts('section', 'wait')]).toEqual([
      [],
      [expect.stringContaining('could not be made')],
    ]);
    expect(page.texts('li')).toContainEqual(
      expect.stringContaining('no subscription is registered'),
    );
  });
});

describe('the body of a message', () => {
  const { connectedAnew, emulator } = connections();

  const parkedBodies = async (rules: ConsoleOptions = {}) => {
    const ptk = await connectedAnew({ relay: false });
    await ptk.subscribe('billing', async () => {}, { topic: 'orders', ...atOnce });
    await leaveToRelay(ptk, 'orders', { stream: 'order-17', key: '1', text: 'the first' });
    await ptk.publish(
      'orders',
      range(2, 6).map((number) => ({
        stream: 'order-17',
        key: `${number}`,
        json: { card: `s3cret ${number}` },
      })),
    );
    const { url, lines, sent } = await startConsole({
      emulator: emulator(),
      project: ptk.projectId,
      ...rules,
    });
    const page = await pageSaying(`${url}stream?stream=order-17`, '5 parked');
    for (const path of ['', 'streams', 'outbox', 'once', 'message?key=4'])
      expect((await fetchPage(url + path)).status).toBe(200);
    const buttons = page.forms.filter(({ label }) => label === 'Show body');
    return {
      page,
      lines,
      buttons,
      shownBy: async (index: number) =>
        (await page.submit(buttons[index]?.fields ?? {})).texts('pre')[0],
      telling: () => sent.filter(({ body }) => body.includes('s3cret')).map(({ method }) => method),
    };
  };

  test('is sent after a click, which is logged without it', async () => {
    const { shownBy, telling, lines } = await parkedBodies();
    expect(telling()).toEqual([]);
    expect(await shownBy(3)).toBe('{\n  "card": "s3cret 5"\n}');
    expect(telling()).toEqual(['GET']);
    expect(lines).toEqual([expect.objectContaining({ action: 'message.body', outcome: 'done' })]);
    expect(JSON.stringify(lines)).not.toContain('s3cret');
  });

  test('is shown as the app has it redacted', async () => {
    const redact: ConsoleOptions['redact'] = (body) =>
      body.kind === 'message' ? { ...body, data: Buffer.from('{"card":"…"}') } : body;
    const { shownBy, telling } = await parkedBodies({ redact });
    expect([await shownBy(0), telling()]).toEqual(['{\n  "card": "…"\n}', []]);
  });

  test('is never sent by a console without payloads, also when it is asked for', async () => {
    const { page, buttons, telling } = await parkedBodies({ payloads: false });
    expect(buttons).toEqual([]);
    const asked = await page.submit({ action: 'message.body', body: 'ptk-parked/x' });
    expect([asked.status, asked.markup]).toEqual([
      409,
      expect.stringContaining('This console shows no payloads.'),
    ]);
    expect(telling()).toEqual([]);
  });
});

describe('a redrive with keys in Redis', () => {
  const { connectedAnew, emulator } = connections();

  test('first checks that Redis evicts no keys', async () => {
    const redis = await startRedisServer('--maxmemory-policy', 'allkeys-lru');
    onTestFinished(() => redis.kill());
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'dead');
    const { messageId = '' } = await ptk.publish('dead', { text: 'a' });
    const environment = {
      GOOGLE_CLOUD_PROJECT: ptk.projectId,
      STORE: 'redis',
      REDIS_URL: redis.url,
    };
    const { url } = await startConsole({
      emulator: emulator(),
      project: ptk.projectId,
      environment,
      log: silentLog,
    });
    const { markup } = await fetchPage(
      `${url}dead-letters`,
      {},
      { action: 'letters.redrive', as: 'keep-old', ids: messageId, subscription: 'dead' },
    );
    expect(markup).toContain('maxmemory-policy allkeys-lru');
  });
});
