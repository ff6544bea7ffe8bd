import type { Page } from 'playwright-core';
import { describe, expect, test, vi } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { useBrowser } from '../../support/clients/browser.ts';
import { secret } from '../../support/data/secret.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { connections } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';
import { hangMs } from '../../support/time/until.ts';
import { atOnce, leaveToRelay, range } from '../support/console-fixtures.ts';

const open = useBrowser();
const { connectedAnew, emulator } = connections();

const consoleOf = (ptk: Toolkit) => startConsole({ emulator: emulator(), project: ptk.projectId });

/** Reloads the page until the check passes. */
const reloadUntil = (page: Page, check: () => Promise<void>) =>
  vi.waitFor(async () => {
    await page.reload();
    await check();
  }, hangMs);

const textOf = async (page: Page, selector = 'main') =>
  (await page.locator(selector).allInnerTexts()).join('\n');

test('after an outage, the overview has one card for each group, and its button recovers the group', async () => {
  const ptk = await connectedAnew();
  let isDown = true;
  let handled = 0;
  const start = async (name: string, attempts: number, streams: number, plain: number) => {
    const handle = () => {
      if (isDown) throw new RangeError(secret);
      handled += 1;
    };
    await ptk.subscribe(name, handle, {
      topic: name,
      retry: { attempts, minMs: 3_000_000, maxMs: 3_600_000 },
    });
    await ptk.publish(
      name,
      range(1, streams + plain).map((n) => ({
        key: `${name}-${n}`,
        text: '',
        ...(n <= streams && { stream: `${name}-${n}` }),
      })),
    );
    await ptk.settled();
  };
  await start('billing', 1, 9, 5);
  const { url } = await consoleOf(ptk);
  const page = await open(url);
  expect(await textOf(page)).not.toContain('beyond the read limit');
  await start('crm', 5, 8, 8);
  await reloadUntil(page, async () => expect(await textOf(page, '.group .size')).toBe('9\n16\n5'));
  expect(await page.content()).not.toContain(secret);

  isDown = false;
  const posted = page.waitForRequest((request) => request.method() === 'POST');
  await page.getByRole('button', { name: 'Retry these now' }).click();
  expect(await textOf(page, '.outcome')).toContain('for 16 of 16 messages');
  // The second request of a double click gets the first one's result.
  const again = await page.evaluate(
    (body) =>
      fetch('', { method: 'POST', body: new URLSearchParams(body) }).then((one) => one.text()),
    (await posted).postData() ?? '',
  );
  expect(again).toContain('for 16 of 16 messages');
  for (const name of ['Resume these streams', 'Retry all']) {
    await page.goto(url);
    await page.getByRole('button', { name }).click();
    await page.getByRole('button', { name: 'Confirm' }).click();
  }
  await vi.waitFor(() => expect(handled).toBe(30), hangMs);
});

test('with many blocked streams, the overview marks each subscription, and says where to read more', async () => {
  const ptk = await connectedAnew();
  for (const [name, streams] of Object.entries({ billing: 30, shipping: 1 })) {
    await ptk.subscribe(name, () => Promise.reject(new Error('down')), { retry: { attempts: 1 } });
    await ptk.publish(
      name,
      range(1, streams).map((n) => ({ stream: `${name}-${n}`, text: '' })),
    );
    await ptk.settled();
  }
  const page = await open((await consoleOf(ptk)).url);
  expect.soft(await textOf(page, 'table .state')).toBe('blocked\nblocked');
  expect(await textOf(page, '#not-checked')).toContain('pubsub-toolkit status reads more');
});

describe('a blocked stream', () => {
  test('is listed on the overview, and Retry resumes the stream once its handler is fixed', async () => {
    const ptk = await connectedAnew();
    let isBroken = true;
    const handle = async (message: { text(): string }) => {
      if (isBroken && message.text() === 'order-3/4')
        throw new RangeError(`the card ${secret} is refused`);
    };
    await ptk.subscribe('billing', handle, {
      topic: 'orders',
      retry: { attempts: 3, minMs: 0 },
      ...atOnce,
    });
    for (const order of range(1, 10))
      await ptk.publish(
        'orders',
        range(1, 5).map((number) => ({
          stream: `order-${order}`,
          key: `order-${order}/${number}`,
          text: `order-${order}/${number}`,
        })),
      );

    const { url, lines } = await consoleOf(ptk);
    const page = await open(url);
    await reloadUntil(page, async () => {
      expect(await textOf(page)).toContain('Blocked streams: 1');
    });
    expect(await page.locator('#attempts-exhausted tbody tr').allInnerTexts()).toEqual([
      expect.stringMatching(
        /^blocked\torder-3\tbilling\tSequence number 4 failed 3 times.*\nRangeError at e2e\/console\.release\.test\.ts:\d+\t/,
      ),
    ]);
    expect(await page.content()).not.toContain(secret);

    // The page of a message that waits behind the failed message shows the same button.
    await page.goto(`${url}message?key=order-3/5`);
    expect(await page.locator('.why > p, .why > .hint').allInnerTexts()).toEqual([
      expect.stringContaining('parked until sequence number 4 is done.'),
      expect.stringContaining('Sequence number 4 failed 3 times and blocks the stream.'),
      expect.stringContaining('stored only with the option errorDetails'),
    ]);
    expect(await page.locator('.why .main').allInnerTexts()).toEqual(['Retry message 4']);
    await page.goto(url);

    isBroken = false;
    await page.getByRole('link', { name: 'order-3' }).click();
    await page.getByRole('button', { name: 'Retry message 4' }).click();
    expect(await textOf(page, '.outcome')).toContain('Sequence number 4 will be retried.');
    // The page refreshes automatically only while the pointer is not over a control.
    await page.mouse.move(0, 0);
    await page.getByText('Every message of the stream is done.').waitFor();
    await page.getByRole('link', { name: 'Overview', exact: true }).click();
    expect(await textOf(page)).toContain('No problems found in what was checked.');
    expect(lines).toEqual([
      expect.objectContaining({
        action: 'fifo.resume',
        stream: 'order-3',
        number: 4,
        outcome: 'done',
      }),
    ]);
  });

  test('skips a missing message once, even after a double click', async () => {
    const ptk = await connectedAnew({ relay: false });
    const handled: string[] = [];
    await ptk.subscribe('billing', async (message) => void handled.push(message.text()), {
      topic: 'orders',
      ...atOnce,
    });
    const publish = (number: number) =>
      ptk.publish('orders', { stream: 'order-17', key: `${number}`, text: `${number}` });
    for (const number of range(1, 6)) await publish(number);
    await leaveToRelay(ptk, 'orders', { stream: 'order-17', key: '7', text: '7' });
    for (const number of range(8, 12)) await publish(number);
    // Marks the entry as dead, as a relay does when the topic rejects a message permanently.
    await storeOf(ptk).change(
      'ptk-outbox',
      { state: 'dead', nextAttemptAt: null },
      ({ seq }) => seq === 7,
    );

    const { url, lines } = await consoleOf(ptk);
    const page = await open(`${url}stream?stream=order-17`);
    await reloadUntil(page, async () => {
      expect(await page.locator('.squares .parked').count()).toBe(5);
    });
    expect(await page.locator('.squares .missing').allInnerTexts()).toEqual([
      expect.stringMatching(/^7/),
    ]);
    expect(await page.locator('.why .main').allInnerTexts()).toEqual(['Skip message 7 …']);

    await page.locator('.why .main').click();
    await page.mouse.move(0, 0);
    // Simulates a double click in which the browser does not cancel the first request.
    await page.locator('.why form').evaluate((form) => {
      const body = new URLSearchParams(
        [...new FormData(form as HTMLFormElement)].map(([name, value]) => [name, String(value)]),
      );
      return Promise.all([1, 2].map(() => fetch(location.href, { method: 'POST', body })));
    });
    await page.getByText('has passed messages that were skipped or discarded.').waitFor();
    expect(await page.locator('dt:text("Done up to") + dd').textContent()).toBe('12');
    expect(handled.toSorted((one, other) => Number(one) - Number(other))).toEqual(
      [...range(1, 6), ...range(8, 12)].map(String),
    );
    expect(lines.map(({ action, outcome }) => `${action} ${outcome}`).toSorted()).toEqual([
      'fifo.skip done',
      'fifo.skip nothing',
    ]);
  });
});

test('buttons work for names with line feeds, which a browser rewrites in a form', async () => {
  const ptk = await connectedAnew();
  let isDown = true;
  const handled: string[] = [];
  const handle = async (message: { text(): string }) => {
    if (isDown) throw new Error('down');
    handled.push(message.text());
  };
  await ptk.subscribe('billing', handle, { topic: 'orders', retry: { attempts: 1 } });
  await ptk.publish('orders', { key: 'paid', stream: 'order-17\n', text: 'paid' });
  await ptk.publish('orders', { key: 'call', id: 'call\r17\n', delayMs: 3_600_000, text: 'call' });
  await expect.poll(() => ptk.streams.blocked()).toHaveLength(1);
  isDown = false;
  const page = await open((await consoleOf(ptk)).url);
  await page.getByRole('link', { name: 'order-17' }).click();
  await page.getByRole('button', { name: 'Retry message 1' }).click();
  await expect.poll(() => handled).toEqual(['paid']);
  await page.goto('delayed');
  await page.getByRole('button', { name: 'Due now' }).click();
  await page.getByRole('button', { name: 'Confirm: Due now' }).click();
  await expect.poll(() => handled).toEqual(['paid', 'call']);
});

const nasty = `"><img src=x onerror=alert(1)>`;

test('user content is shown literally on every page, and never runs as script', async () => {
  const ptk = await connectedAnew({ relay: false });
  await ptk.subscribe('billing', async () => {}, { topic: 'orders', ...atOnce });
  await ptk.publish('orders', { stream: nasty, key: 'first', text: '1' });
  await leaveToRelay(ptk, 'orders', { stream: nasty, key: 'second', text: '2' });
  await ptk.publish('orders', {
    stream: nasty,
    key: nasty,
    text: nasty,
    attributes: { note: nasty },
  });
  await ptk.publish('orders', { key: nasty, id: nasty, text: nasty, delayMs: 3_600_000 });

  const { url } = await consoleOf(ptk);
  const page = await open(`${url}streams`);
  await page.getByRole('link', { name: nasty }).click();
  await reloadUntil(page, async () =>
    expect(await page.locator('.squares .parked').count()).toBe(1),
  );
  expect(await page.locator('h1').textContent()).toBe(nasty);
  await page.getByText('1 parked', { exact: true }).click();
  await page.getByRole('button', { name: 'Show body' }).click();
  expect(await page.locator('pre').allInnerTexts()).toEqual([
    nasty,
    expect.stringContaining(`note: ${nasty}`),
  ]);

  for (const path of [
    '',
    'delayed',
    'outbox',
    'once',
    'dead-letters',
    'emulator',
    `message?key=${encodeURIComponent(nasty)}`,
  ]) {
    await page.goto(url + path);
    if (path === 'delayed' || path.startsWith('message'))
      expect(await textOf(page)).toContain(nasty);
    expect(await page.locator('img').count()).toBe(0);
  }
  expect(page.faults).toEqual({ dialogs: [], errors: [], strangers: [] });
});
