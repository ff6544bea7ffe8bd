import type { Page } from 'playwright-core';
import { describe, expect, test, vi } from 'vitest';
import type { Outgoing, Toolkit } from '../../src/connect/connect.ts';
import type { ConsoleOptions } from '../../src/console/console.ts';
import { useBrowser } from '../support/browser.ts';
import { connections } from '../support/connected.ts';
import { startConsole } from '../support/console-world.ts';

const open = useBrowser();
const { connectedAnew, emulator } = connections();

/** What comes early is parked at once, and a sweep looks each second. */
const atOnce = { fifo: { holdMs: 0 }, pull: { sweepEveryMs: 1_000 } };

const consoleOf = (ptk: Toolkit) => startConsole({ emulator: emulator(), project: ptk.projectId });

/** Written down with a number, and published by nobody before a relay runs. */
const leaveToRelay = (ptk: Toolkit, topic: string, message: Outgoing & { readonly key: string }) =>
  ptk.firestore.runTransaction(async (transaction) => void (await ptk.publish(topic, message, { transaction })));

/** Looks again until it holds, as a reader would. */
const shows = (page: Page, check: () => Promise<void>) =>
  vi.waitFor(async () => {
    await page.reload();
    await check();
  }, 20_000);

const textOf = async (page: Page, selector = 'main') => (await page.locator(selector).allInnerTexts()).join('\n');

describe('the page of a message', () => {
  test('says why it is parked and, once it is done, when each thing happened', async () => {
    const ptk = await connectedAnew({ relay: false });
    await ptk.subscribe('billing', async () => {}, { topic: 'orders', ...atOnce });
    await ptk.publish('orders', { stream: 'order-17', key: 'first', text: '1' });
    await leaveToRelay(ptk, 'orders', { stream: 'order-17', key: 'second', text: '2' });
    await ptk.publish('orders', { stream: 'order-17', key: 'third', text: '3' });

    const { url } = await consoleOf(ptk);
    const page = await open(`${url}message?key=third`);
    await shows(page, async () => {
      expect(await textOf(page)).toContain('Parked, early: it came before its turn. It waits for number 2.');
    });

    await page.goto(`${url}stream?stream=order-17`);
    expect(await textOf(page, '.why')).toContain('Number 2 is written down, and not published yet.');
    await page.getByRole('button', { name: 'Publish now' }).click();
    expect(await textOf(page, '.outcome')).toBe('Published 1 message.');

    await page.goto(`${url}message?key=third`);
    await page.locator('.steps .done').waitFor();
    const steps = await page
      .locator('.steps li')
      .evaluateAll((items) => items.map((item) => [item.className, item.querySelector('time')?.dateTime]));
    expect(steps.map(([what]) => what)).toEqual(['numbered', 'published', 'running', 'done']);
    const instants = steps.map(([, at]) => String(at));
    expect(instants).toEqual(instants.toSorted());
  });
});

/** Numbers of a stream, from one to another. */
const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, index) => from + index);

describe('a stream that stands still', () => {
  test('is named by the start page, and one click lets it go on once its handler is mended', async () => {
    const ptk = await connectedAnew();
    let isBroken = true;
    const handle = async (message: { text(): string }) => {
      if (isBroken && message.text() === 'order-3/4') throw new RangeError('the card 4242 is refused');
    };
    await ptk.subscribe('billing', handle, { topic: 'orders', fifo: { ...atOnce.fifo, maxAttempts: 3 }, pull: atOnce.pull });
    for (const order of range(1, 10))
      await ptk.publish(
        'orders',
        range(1, 5).map((number) => ({ stream: `order-${order}`, key: `order-${order}/${number}`, text: `order-${order}/${number}` })),
      );

    const { url, lines } = await consoleOf(ptk);
    const page = await open(url);
    await shows(page, async () => {
      expect(await textOf(page)).toContain('1 stream stands still');
    });
    expect(await page.locator('tbody tr').allInnerTexts()).toEqual([
      expect.stringMatching(/^order-3\tbilling\t4\tRangeError at e2e\/console\.test\.ts:\d+\t/),
    ]);
    expect(await page.content()).not.toContain('4242');

    // Who asks for a message behind it finds the same button there.
    await page.goto(`${url}message?key=order-3/5`);
    expect(await page.locator('.why > p').allInnerTexts()).toEqual([
      expect.stringContaining('It waits for number 4.'),
      expect.stringContaining('Number 4 failed 3 times, and the stream stopped'),
    ]);
    expect(await page.locator('.why .main').allInnerTexts()).toEqual(['Try 4 again']);
    await page.goto(url);

    isBroken = false;
    await page.getByRole('link', { name: 'order-3' }).click();
    await page.getByRole('button', { name: 'Try 4 again' }).click();
    expect(await textOf(page, '.outcome')).toContain('Number 4 may run again.');
    // By itself the page shows that the stream has moved.
    await page.getByText('Every number is done.').waitFor();
    await page.getByRole('link', { name: 'Now', exact: true }).click();
    expect(await textOf(page)).toContain('Nothing needs you.');
    expect(lines).toEqual([expect.objectContaining({ action: 'fifo.resume', stream: 'order-3', number: 4, outcome: 'done' })]);
  });

  test('passes over a number that never comes, however often the button is clicked', async () => {
    const ptk = await connectedAnew({ relay: false });
    const handled: string[] = [];
    await ptk.subscribe('billing', async (message) => void handled.push(message.text()), { topic: 'orders', ...atOnce });
    const publish = (number: number) => ptk.publish('orders', { stream: 'order-17', key: `${number}`, text: `${number}` });
    for (const number of range(1, 6)) await publish(number);
    await leaveToRelay(ptk, 'orders', { stream: 'order-17', key: '7', text: '7' });
    for (const number of range(8, 12)) await publish(number);
    // As a relay leaves what a topic refuses for good.
    const { docs } = await ptk.firestore.collection('ptk-outbox').where('seq', '==', 7).get();
    await docs[0]?.ref.update({ state: 'dead', nextAttemptAt: null });

    const { url, lines } = await consoleOf(ptk);
    const page = await open(`${url}stream?stream=order-17`);
    await shows(page, async () => {
      expect(await page.locator('.squares .parked').count()).toBe(5);
    });
    expect(await page.locator('.squares .missing').allInnerTexts()).toEqual([expect.stringMatching(/^7/)]);
    expect(await page.locator('.why .main').allInnerTexts()).toEqual(['Skip 7 …']);

    await page.locator('.why .main').click();
    // As two clicks do, where the browser does not give up the first one.
    await page.locator('.why form').evaluate((form) => {
      const body = new URLSearchParams([...new FormData(form as HTMLFormElement)].map(([name, value]) => [name, String(value)]));
      return Promise.all([1, 2].map(() => fetch(location.href, { method: 'POST', body })));
    });
    await page.getByText('Every number is done.').waitFor();
    expect(await page.locator('dd').first().textContent()).toBe('12');
    expect(handled.toSorted((one, other) => Number(one) - Number(other))).toEqual([...range(1, 6), ...range(8, 12)].map(String));
    expect(lines.map(({ action, outcome }) => `${action} ${outcome}`).toSorted()).toEqual(['fifo.skip done', 'fifo.skip nothing']);
  });
});

test('a stream is taken from a process that does not end, on a page that says what may happen twice', async () => {
  const ptk = await connectedAnew();
  let runs = 0;
  const handle = async (_: unknown, { signal }: { readonly signal: AbortSignal }) => {
    runs += 1;
    if (runs === 1) await new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  };
  // It is told at its next renewal that the stream is gone.
  await ptk.subscribe('billing', handle, { topic: 'orders', fifo: { ...atOnce.fifo, leaseMs: 3_000 }, pull: atOnce.pull });
  const published = ptk.publish('orders', { stream: 'order-17', key: '1', text: '1' });
  const { url, lines } = await consoleOf(ptk);
  await published;

  const page = await open(`${url}stream?stream=order-17&consumer=billing`);
  await shows(page, async () => expect(await textOf(page, '.why')).toContain('Number 1 is running.'));
  expect(await page.locator('.why button').count()).toBe(0);
  await page.getByRole('link', { name: 'It does not end' }).click();
  expect(await textOf(page, '.why')).toContain('The effect of number 1 may have happened, and happens again.');
  await page.getByRole('button', { name: 'Run 1 once more' }).click();
  await page.getByRole('link', { name: 'Back to the stream' }).click();
  await page.getByText('Every number is done.').waitFor();
  expect(runs).toBe(2);
  expect(lines).toEqual([expect.objectContaining({ action: 'fifo.takeOver', stream: 'order-17', number: 1, outcome: 'done' })]);
});

const nasty = `"><img src=x onerror=alert(1)>`;

test('what users wrote is shown to the letter on every page, and nothing of it runs', async () => {
  const ptk = await connectedAnew({ relay: false });
  await ptk.subscribe('billing', async () => {}, { topic: 'orders', ...atOnce });
  await ptk.publish('orders', { stream: nasty, key: 'first', text: '1' });
  await leaveToRelay(ptk, 'orders', { stream: nasty, key: 'second', text: '2' });
  await ptk.publish('orders', { stream: nasty, key: nasty, text: nasty, attributes: { note: nasty } });
  await ptk.publish('orders', { key: nasty, id: nasty, text: nasty, delayMs: 3_600_000 });

  const { url } = await consoleOf(ptk);
  const page = await open(`${url}streams`);
  await page.getByRole('link', { name: nasty }).click();
  await shows(page, async () => expect(await page.locator('.squares .parked').count()).toBe(1));
  expect(await page.locator('h1').textContent()).toBe(nasty);
  await page.getByText('1 parked', { exact: true }).click();
  await page.getByRole('button', { name: 'Show body' }).click();
  expect(await page.locator('pre').allInnerTexts()).toEqual([nasty, expect.stringContaining(`note: ${nasty}`)]);

  for (const path of ['', 'delayed', 'outbox', 'once', 'dead-letters', 'emulator', `message?key=${encodeURIComponent(nasty)}`]) {
    await page.goto(url + path);
    if (path === 'delayed' || path.startsWith('message')) expect(await textOf(page)).toContain(nasty);
    expect(await page.locator('img').count()).toBe(0);
  }
  expect(page.faults).toEqual({ dialogs: [], errors: [], strangers: [] });
});

describe('the body of a message', () => {
  const parkedBodies = async (rules: ConsoleOptions = {}) => {
    const ptk = await connectedAnew({ relay: false });
    await ptk.subscribe('billing', async () => {}, { topic: 'orders', ...atOnce });
    await leaveToRelay(ptk, 'orders', { stream: 'order-17', key: '1', text: 'the first' });
    await ptk.publish(
      'orders',
      range(2, 51).map((number) => ({ stream: 'order-17', key: `${number}`, json: { card: `s3cret ${number}` } })),
    );
    const { url, lines, sent } = await startConsole({ emulator: emulator(), project: ptk.projectId, ...rules });
    const page = await open(`${url}stream?stream=order-17`);
    await shows(page, async () => expect(await textOf(page)).toContain('50 parked'));
    for (const path of ['', 'streams', 'outbox', 'once', 'message?key=17', 'stream?stream=order-17']) await page.goto(url + path);
    await page.getByText('50 parked', { exact: true }).click();
    return { page, lines, telling: () => sent.filter(({ body }) => body.includes('s3cret')).map(({ method }) => method) };
  };

  test('is sent after a click, which is logged without it', async () => {
    const { page, telling, lines } = await parkedBodies();
    expect(telling()).toEqual([]);
    await page.getByRole('button', { name: 'Show body' }).nth(3).click();
    expect(await page.locator('pre').first().textContent()).toBe('{\n  "card": "s3cret 5"\n}');
    expect(telling()).toEqual(['POST']);
    expect(lines).toEqual([expect.objectContaining({ action: 'message.body', outcome: 'done' })]);
    expect(JSON.stringify(lines)).not.toContain('s3cret');
  });

  test('is shown as the app has it redacted', async () => {
    const redact: ConsoleOptions['redact'] = (body) => (body.kind === 'message' ? { ...body, data: Buffer.from('{"card":"…"}') } : body);
    const { page, telling } = await parkedBodies({ redact });
    await page.getByRole('button', { name: 'Show body' }).first().click();
    expect([await page.locator('pre').first().textContent(), telling()]).toEqual(['{\n  "card": "…"\n}', []]);
  });

  test('is never sent by a console without payloads, also when it is asked for', async () => {
    const { page, telling } = await parkedBodies({ payloads: false });
    expect(await page.getByRole('button', { name: 'Show body' }).count()).toBe(0);
    const asked = await page.request.post(page.url(), {
      form: { action: 'message.body', body: 'ptk-parked/x' },
      headers: { 'sec-fetch-site': 'same-origin' },
    });
    expect([asked.status(), await asked.text()]).toEqual([409, expect.stringContaining('This console shows no payloads.')]);
    expect(telling()).toEqual([]);
  });
});
