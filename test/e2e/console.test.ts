import { describe, expect, onTestFinished, test } from 'vitest';
import type { ConsoleOptions } from '../../src/console/console.ts';
import { manualTime } from '../../src/emulator/core/time.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { connections, createSubscription } from '../support/connected.ts';
import { startConsole } from '../support/console-world.ts';
import { fetchPage, pageSaying } from '../support/plain-page.ts';
import { startRedisServer } from '../support/redis-server.ts';
import { atOnce, leaveToRelay, range } from './console-fixtures.ts';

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
      [...(await fetchPage(ofThird)).markup.matchAll(/<li class="(\w+)"><b>.*?datetime="([^"]+)"/g)].map(([, what, at]) => ({ what, at }));
    const stepNames = async () => (await steps()).map(({ what }) => what);
    await pageSaying(ofThird, 'Parked, early: it came before its turn. It waits for number 2.');
    await expect.poll(stepNames).toContain('published');

    const stream = await pageSaying(`${url}stream?stream=order-17`, 'Number 2 is written down, and not published yet.');
    expect((await stream.submit(stream.formOf('Publish now'))).outcome).toBe('Published 1 message.');

    await expect.poll(stepNames).toEqual(['numbered', 'published', 'running', 'done']);
    const instants = (await steps()).map(({ at }) => at);
    expect(instants).toEqual(instants.toSorted());
  });
});

describe('a stream whose handler does not end', () => {
  const time = manualTime(Date.now());
  const { connectedAnew, emulator } = connections({ time });

  test('is taken from its process, on a page that says what may happen twice', async () => {
    const ptk = await connectedAnew();
    let runs = 0;
    const firstRun = Promise.withResolvers<void>();
    const handle = async () => {
      runs += 1;
      if (runs === 1) await firstRun.promise;
    };
    await ptk.subscribe('billing', handle, { topic: 'orders', ...atOnce });
    await ptk.publish('orders', { stream: 'order-17', key: '1', text: '1' });
    await expect.poll(() => runs).toBe(1);
    const { url, lines } = await startConsole({ emulator: emulator(), project: ptk.projectId });

    const address = `${url}stream?stream=order-17&consumer=billing`;
    const stream = await pageSaying(address, 'Number 1 is running.');
    expect(stream.markup).not.toMatch(/<section class="why(?:(?!<\/section>).)*<button/s);
    const takeOver = await fetchPage(stream.links.find(({ text }) => text === 'It does not end …')?.url ?? '');
    expect(takeOver.texts('section', 'why')).toEqual([
      expect.stringContaining('The effect of number 1 may have happened, and happens again.'),
    ]);
    const taken = await takeOver.submit(takeOver.formOf('Run 1 once more'));
    expect(taken.links).toContainEqual({ text: 'Back to the stream', url: address });

    // The key stays busy until the lease of the first run, one minute, is over.
    await time.advance(60_000);
    firstRun.reject(new Error('ended'));
    await expect.poll(() => time.advance(250).then(() => runs)).toBe(2);
    await pageSaying(address, 'Every number is done.');
    expect(runs).toBe(2);
    expect(lines).toEqual([expect.objectContaining({ action: 'fifo.takeOver', stream: 'order-17', number: 1, outcome: 'done' })]);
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
      range(2, 6).map((number) => ({ stream: 'order-17', key: `${number}`, json: { card: `s3cret ${number}` } })),
    );
    const { url, lines, sent } = await startConsole({ emulator: emulator(), project: ptk.projectId, ...rules });
    const page = await pageSaying(`${url}stream?stream=order-17`, '5 parked');
    for (const path of ['', 'streams', 'outbox', 'once', 'message?key=4']) expect((await fetchPage(url + path)).status).toBe(200);
    const buttons = page.forms.filter(({ label }) => label === 'Show body');
    return {
      page,
      lines,
      buttons,
      shownBy: async (index: number) => (await page.submit(buttons[index]?.fields ?? {})).texts('pre')[0],
      telling: () => sent.filter(({ body }) => body.includes('s3cret')).map(({ method }) => method),
    };
  };

  test('is sent after a click, which is logged without it', async () => {
    const { shownBy, telling, lines } = await parkedBodies();
    expect(telling()).toEqual([]);
    expect(await shownBy(3)).toBe('{\n  "card": "s3cret 5"\n}');
    expect(telling()).toEqual(['POST']);
    expect(lines).toEqual([expect.objectContaining({ action: 'message.body', outcome: 'done' })]);
    expect(JSON.stringify(lines)).not.toContain('s3cret');
  });

  test('is shown as the app has it redacted', async () => {
    const redact: ConsoleOptions['redact'] = (body) => (body.kind === 'message' ? { ...body, data: Buffer.from('{"card":"…"}') } : body);
    const { shownBy, telling } = await parkedBodies({ redact });
    expect([await shownBy(0), telling()]).toEqual(['{\n  "card": "…"\n}', []]);
  });

  test('is never sent by a console without payloads, also when it is asked for', async () => {
    const { page, buttons, telling } = await parkedBodies({ payloads: false });
    expect(buttons).toEqual([]);
    const asked = await page.submit({ action: 'message.body', body: 'ptk-parked/x' });
    expect([asked.status, asked.markup]).toEqual([409, expect.stringContaining('This console shows no payloads.')]);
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
    const warnings: object[] = [];
    const log = { ...silentLog, warn: (fields: object) => void warnings.push(fields) };
    const environment = { GOOGLE_CLOUD_PROJECT: ptk.projectId, STORE: 'redis', REDIS_URL: redis.url };
    const { url } = await startConsole({ emulator: emulator(), project: ptk.projectId, environment, log });
    await fetchPage(`${url}dead-letters`, {}, { action: 'letters.try', as: 'keep-old', ids: messageId, subscription: 'dead' });
    expect(warnings).toContainEqual({ policy: 'allkeys-lru' });
  });
});
