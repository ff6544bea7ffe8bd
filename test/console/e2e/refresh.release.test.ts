import type { Page, Route } from 'playwright-core';
import { expect, test } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { useBrowser } from '../../support/clients/browser.ts';
import { storeOf } from '../../support/databases/store-under-test.ts';
import { connections } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';
import { leaveToRelay } from '../support/console-fixtures.ts';

const open = useBrowser();
const { connectedAnew, emulator } = connections();

async function openStream() {
  const ptk = await connectedAnew({ relay: false });
  await ptk.subscribe('billing', async () => {}, { topic: 'orders', fifo: { holdMs: 0 } });
  const messageOf = (number: number) => ({
    stream: 'order-17',
    key: `${number}`,
    text: `${number}`,
  });
  const publish = (number: number) => ptk.publish('orders', messageOf(number));
  await publish(1);
  // No outbox relay runs, so message 2 is never published, and the later messages wait for it.
  await leaveToRelay(ptk, 'orders', messageOf(2));
  await publish(3);
  const { records } = storeOf(ptk);
  await expect.poll(() => records('ptk-parked')).toHaveLength(1);
  return { ...(await openPage(ptk, 'stream?stream=order-17&consumer=billing')), publish };
}

/** Opens a page on a manual clock. Its refresh requests wait until the test lets them continue. */
async function openPage(ptk: Toolkit, path: string) {
  const { url } = await startConsole({ emulator: emulator(), project: ptk.projectId });
  // Opens the stylesheet first, because a console page would start refreshing on the real clock.
  const page = await open(`${url}look.css`);
  await page.clock.install({ time: 0 });
  await page.clock.pauseAt(86_400_000);
  await page.addInitScript(() => {
    const { fetch } = window;
    let fetches = 0;
    window.fetch = (...args) => {
      sessionStorage.setItem('fetches', String(++fetches));
      return fetch(...args);
    };
  });
  /**
   * Counts refresh requests inside the page, so the count is exact as soon as the clock has
   * advanced. The test's own list, `asked`, learns of each request only later.
   */
  const fetches = () => page.evaluate(() => Number(sessionStorage.getItem('fetches')));
  const asked: Route[] = [];
  await page.route(/./, (route) =>
    route.request().resourceType() === 'fetch' ? void asked.push(route) : route.continue(),
  );
  await page.goto(url + path);
  /** Advances the clock until the page sends a refresh request, and lets that request complete. */
  const refresh = async () => {
    await expect.poll(() => page.clock.runFor(5_000).then(() => asked.length)).toBe(1);
    const answered = page.waitForEvent('requestfinished');
    await asked.pop()?.continue();
    await answered;
  };
  return { page, asked, fetches, refresh };
}

const setHidden = (page: Page, isHidden: boolean) =>
  page.evaluate((hidden) => {
    Object.defineProperty(document, 'hidden', { value: hidden, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));
  }, isHidden);

test('a page starts no refresh while the previous refresh is pending', async () => {
  const { page, asked, fetches } = await openStream();
  await page.clock.runFor(60_000);
  await expect.poll(() => asked.length).toBe(1);
  await page.clock.runFor(60_000);
  expect(await fetches()).toBe(1);
  await asked[0]?.fulfill({ body: '' });
  await expect.poll(() => page.clock.runFor(5_000).then(() => asked.length)).toBe(2);
});

test('a hidden page does not refresh until it becomes visible', async () => {
  const { page, asked, fetches } = await openStream();
  await setHidden(page, true);
  await page.clock.runFor(30_000);
  expect(await fetches()).toBe(0);
  await setHidden(page, false);
  await expect.poll(() => asked.length).toBe(1);
});

test('a refresh keeps the focus and expanded sections', async () => {
  const { page, refresh, publish } = await openStream();
  const squares = page.locator('.squares .parked');
  await page.getByText('1 parked', { exact: true }).click();
  await page.mouse.move(0, 0);
  const button = page.getByRole('button', { name: 'Show body' }).first();
  await button.focus();
  await publish(4);
  for (let refreshes = 0; refreshes < 3 || (await squares.count()) < 2; refreshes++)
    await refresh();
  expect(await button.evaluate((element) => element === document.activeElement)).toBe(true);
  expect(await button.isVisible()).toBe(true);
});

test.each(['hover', 'focus'] as const)(
  'a row does not move while its button has the %s, and the page says that it is paused',
  async (how) => {
    const ptk = await connectedAnew();
    const ids = ['first-message', 'send-reminder', 'delete-account'];
    for (const [index, id] of ids.entries())
      await ptk.publish('jobs', { key: id, id, text: id, delayMs: (index + 1) * 86_400_000 });
    const { page, refresh } = await openPage(ptk, 'delayed');
    const button = page
      .locator('tr', { hasText: 'send-reminder' })
      .getByRole('button', { name: 'Due now' });
    await button[how]();
    const place = await button.boundingBox();
    const [rows, held] = [page.locator('tbody tr'), page.locator('body.held')];

    // A change below the button is shown.
    await ptk.publish('jobs', { key: 'last', id: 'last', text: 'last', delayMs: 9 * 86_400_000 });
    while ((await rows.count()) < 4 && (await held.count()) === 0) await refresh();
    expect(await rows.count()).toBe(4);

    await ptk.delays.cancel('first-message');
    while ((await rows.count()) === 4 && (await held.count()) === 0) await refresh();
    expect([await rows.count(), await button.boundingBox()]).toEqual([4, place]);
    expect(await button.evaluate((element, state) => element.matches(`:${state}`), how)).toBe(true);

    await (how === 'hover' ? page.mouse.move(0, 0) : button.blur());
    while ((await rows.count()) === 4) await refresh();
    expect(await held.count()).toBe(0);
  },
);
