import type { RequestListener } from 'node:http';
import type { Page } from 'playwright-core';
import { expect, test, vi } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { type ConsoleOptions, consoleHandler } from '../../../src/console/console.ts';
import { overview } from '../../../src/console/pages/overview.ts';
import { useBrowser } from '../../support/clients/browser.ts';
import { secret } from '../../support/data/secret.ts';
import { connections } from '../../support/setups/connected.ts';
import {
  consoleDatabase,
  keptActions,
  serve,
  startConsole,
} from '../../support/setups/running-console.ts';
import { namesOf, range, writes } from '../support/console-fixtures.ts';

const open = useBrowser();
const { connectedAnew, emulator } = connections();

const berlin = { timezoneId: 'Europe/Berlin' };
const consoleOf = (ptk: Toolkit, options: ConsoleOptions = {}) =>
  startConsole({ emulator: emulator(), project: ptk.projectId, ...options });
const outcomeOf = (page: Page) => page.locator('.outcome').innerText();

/** Presses a button, and waits for the page that follows. */
async function press(page: Page, name: string): Promise<void> {
  const loaded = page.waitForEvent('load');
  await page.getByRole('button', { name, exact: true }).first().click();
  await loaded;
}

/** Sends every POST to one instance, and every other request to another. */
async function twoInstances({ projectId }: Toolkit) {
  const { lines, log } = keptActions();
  const environment = { ...emulator().env, GOOGLE_CLOUD_PROJECT: projectId };
  const instance = () => consoleHandler({ environment, log, ...consoleDatabase(projectId) });
  const [posts, gets] = [instance(), instance()];
  const carried: string[] = [];
  const balancer: RequestListener = (request, response) => {
    const copy = /ptk-result=([\w-]+)/.exec(request.headers.cookie ?? '')?.[1] ?? '';
    carried.push(`${request.url} ${Buffer.from(copy, 'base64url')}`);
    (request.method === 'POST' ? posts : gets)(request, response);
  };
  return { url: await serve(balancer), lines, carried };
}

async function withDelayed(): Promise<Toolkit> {
  const ptk = await connectedAnew();
  await ptk.subscribe('reminders', async () => {}, { topic: 'calls' });
  await ptk.publish('calls', { key: 'call', id: 'call', text: secret, delayMs: 86_400_000 });
  return ptk;
}

async function withDeadLetters(keys: readonly string[]): Promise<Toolkit> {
  const ptk = await connectedAnew();
  const retry = { attempts: 1 };
  await ptk.subscribe('billing', () => Promise.reject(new Error(secret)), {
    retry,
    errorDetails: true,
  });
  await ptk.publish(
    'billing',
    keys.map((key) => ({ key, text: secret })),
  );
  await ptk.settled();
  return ptk;
}

test('Back and reload after an action show the current state, and post nothing', async () => {
  const ptk = await withDeadLetters(['a']);
  const { url, sent } = await consoleOf(ptk);
  const page = await open(url);
  await press(page, 'Pause');
  expect(await outcomeOf(page)).toContain('Paused billing');
  await ptk.subscriptions.resume('billing');
  await page.reload();
  expect(await page.locator('.outcome').count()).toBe(0);
  await page.getByRole('button', { name: 'Pause' }).waitFor();

  await page.goto('dead-letters?key=a');
  for (const name of ['Show body', 'Show error', 'Discard', 'Confirm: Discard'])
    await press(page, name);
  for (const _ of range(1, 4)) expect((await page.goBack())?.status() ?? 200).toBe(200);
  await page.getByText('No dead letters here.').waitFor();
  expect(sent.filter(({ method }) => method === 'POST')).toEqual(
    range(1, 5).map(() => ({ method: 'POST', body: '' })),
  );
});

test('behind a load balancer, results, payloads and confirmations appear, and no URL or cookie has a payload', async () => {
  const ptk = await withDeadLetters(['<b>a']);
  const { url, carried, lines } = await twoInstances(ptk);
  const page = await open(`${url}dead-letters?state=dead`);
  for (const name of ['Show body', 'Show error']) {
    await press(page, name);
    expect(await outcomeOf(page)).toContain(secret);
  }
  await press(page, 'Discard');
  expect(await outcomeOf(page)).toContain('Discard this dead letter?');
  await press(page, 'Confirm: Discard');
  expect(await outcomeOf(page)).toBe('<b>a was discarded.');
  expect(carried.join()).toContain('letters.error');
  expect(JSON.stringify([carried, lines])).not.toContain(secret);
  expect(await page.context().cookies()).toEqual([]);
});

test('a link shows no result, and a cookie that the console did not write changes nothing', async () => {
  const ptk = await withDelayed();
  const { url } = await twoInstances(ptk);
  const shown = async (copy: object, site: string) => {
    const value = Buffer.from(JSON.stringify({ id: 'x', form: [], ...copy })).toString('base64url');
    const headers = { cookie: `ptk-result=${value}`, 'sec-fetch-site': site };
    return (await fetch(`${url}message?result=x`, { headers })).text();
  };
  const forged = { kind: 'done', text: '<i>Refunded' };
  for (const site of ['cross-site', 'same-site', 'none'])
    expect(await shown(forged, site)).not.toContain('Refunded');
  expect(await shown(forged, 'same-origin')).toContain('&lt;i&gt;Refunded');

  await ptk.settled();
  const before = await writes(ptk);
  const fields = { id: 'call', at: '2h', subscription: 'reminders' };
  for (const action of namesOf('actions'))
    for (const ask of [{}, { ask: 'first' }])
      await shown({ form: Object.entries({ action, ...fields, ...ask }) }, 'same-origin');
  expect(await writes(ptk)).toEqual(before);
});

test('a confirmation ignores the pointer at first, so that a double click never confirms', async () => {
  const ptk = await withDelayed();
  const page = await open(`${(await consoleOf(ptk)).url}delayed?id=call`);
  // Freezes the animations, which time the wait.
  const devTools = await page.context().newCDPSession(page);
  const setRate = (playbackRate: number) =>
    devTools.send('Animation.setPlaybackRate', { playbackRate });
  await devTools.send('Animation.enable');
  await setRate(0);
  const isHit = () =>
    page.locator('button.danger').evaluate((button) => {
      const { x, y, width, height } = button.getBoundingClientRect();
      return document.elementFromPoint(x + width / 2, y + height / 2) === button;
    });
  await page.getByText('Cancel …').click();
  expect(await isHit()).toBe(false);
  await press(page, 'Due now');
  expect(await isHit()).toBe(false);
  await setRate(1);
  await press(page, 'Confirm: Due now');
  expect(await outcomeOf(page)).toContain('call is due at');
});

test('Reschedule reads times in the zone of the page, keeps refused input, and asks before it publishes', async () => {
  const ptk = await withDelayed();
  const page = await open(`${(await consoleOf(ptk)).url}delayed?id=call`, berlin);
  const field = page.getByLabel('New due time');
  const reschedule = async (text: string) => {
    await field.fill(text);
    await press(page, 'Reschedule');
    return (await ptk.delays.get('call'))?.dueAtMs;
  };
  const dueAtMs = Date.parse('2099-07-07T12:30Z');
  expect(await reschedule('2099-07-07 14:30')).toBe(dueAtMs);
  // The result, the diagnosis and the facts all show the time in the same way.
  const printed = '2099-07-07 14:30:00 +02:00';
  expect((await page.locator('main').innerText()).match(/2099-\S+ ?\S* ?[+\d:]*/g)).toEqual([
    printed,
    printed,
    printed,
  ]);
  expect(await page.locator('[data-zone]').innerText()).toBe('Europe/Berlin');
  await page.getByRole('button', { name: 'UTC' }).click();
  expect(await reschedule('2099-07-07 14:30')).toBe(dueAtMs + 7_200_000);
  expect(await reschedule(printed)).toBe(dueAtMs);

  expect(await reschedule('2 hours x')).toBe(dueAtMs);
  expect(await outcomeOf(page)).toContain('a duration with its unit');
  await page.mouse.move(0, 0);
  const foot = page.locator('#foot time');
  const updatedAt = await foot.getAttribute('datetime');
  await expect.poll(() => foot.getAttribute('datetime')).not.toBe(updatedAt);
  expect(await field.inputValue()).toBe('2 hours x');

  for (const text of ['now', '2026-01-31T09:30Z']) {
    await page.goto('delayed?id=call');
    expect(await reschedule(text)).toBe(dueAtMs);
    expect(await outcomeOf(page)).toContain('Publish this message now?');
  }
  await press(page, 'Confirm: Due now');
  await expect.poll(async () => (await ptk.delays.get('call'))?.state).toBe('fired');
});

test('the emulator’s forms keep refused input, and accept now and durations', async () => {
  const page = await open(`${(await consoleOf(await withDelayed())).url}emulator`);
  const field = (name: string) => page.getByLabel(name, { exact: true });
  const refuse = async (
    summary: string,
    button: string,
    typed: Readonly<Record<string, string>>,
  ) => {
    await page.getByText(summary).click();
    for (const [name, text] of Object.entries(typed)) await field(name).fill(text);
    await press(page, button);
    await page.locator('.outcome.refused').waitFor();
    for (const [name, text] of Object.entries(typed))
      expect(await field(name).inputValue()).toBe(text);
  };
  const message = { Body: '\n</textarea>', Attributes: 'wrong', Key: '"k', Due: 'now' };
  await refuse('Publish a message …', 'Publish', message);
  await field('Attributes').fill('a=b');
  await press(page, 'Publish');
  expect(await outcomeOf(page)).toContain('Published as');

  await refuse('Add a fault rule …', 'Add rule', {
    Resource: 'no-such-name',
    Times: '3',
    Delay: '5',
  });
  await field('Fault').selectOption('delay');
  await field('Delay').fill('1m30s');
  await press(page, 'Add rule');
  expect(await page.locator('#faults').innerText()).toContain('90 s');
  await press(page, 'Remove all rules');
});

test('after a click on a summary chip, a result is in view, and a retry names the pause that delays it', async () => {
  const ptk = await withDeadLetters(['a', 'b']);
  await ptk.subscriptions.pause('billing');
  const page = await open((await consoleOf(ptk)).url, { viewport: { width: 390, height: 400 } });
  await page.getByRole('link', { name: 'Dead letters: 2' }).click();
  await press(page, 'Retry all');
  expect(await outcomeOf(page)).toContain('The subscription billing is paused');
  await page.goto('dead-letters?key=+a+');
  await press(page, 'Retry');
  expect(await outcomeOf(page)).toContain('The subscription billing is paused');

  await page.goto('./');
  await page.getByRole('link', { name: 'Dead letters: 1' }).click();
  await press(page, 'Resume');
  expect((await page.locator('.outcome').boundingBox())?.y).toBeGreaterThanOrEqual(0);
});

test('the pages of Failures list every retrying message once, and Show error names its message', async () => {
  const ptk = await connectedAnew();
  const retry = { minMs: 3_000_000, maxMs: 3_600_000 };
  await ptk.subscribe('crm', () => Promise.reject(new Error(secret)), {
    retry,
    errorDetails: true,
  });
  const keys = range(10, 54).map((n) => `key-${n}`);
  await ptk.publish(
    'crm',
    keys.map((key) => ({ key, text: '' })),
  );
  await ptk.settled();
  const page = await open(
    `${(await consoleOf(ptk, { access: () => ({ access: 'read' }) })).url}once`,
  );
  const listed = () => page.locator('[data-head=Key]').allInnerTexts();
  const first = await listed();
  await page.getByRole('link', { name: 'Next page' }).click();
  await page.waitForURL(/after=/);
  const second = await listed();
  expect([...first, ...second].toSorted()).toEqual(keys);
  await press(page, 'Show error');
  expect(await outcomeOf(page)).toContain(`Message ${second[0]}, consumer crm`);
  expect(await page.locator('header').innerText()).toMatch(/Read-only\..*--allow-actions/);
});

test('a page that could not be read appears once the database is back', async () => {
  const ptk = await withDelayed();
  const { url } = await consoleOf(ptk);
  const page = await open(`${url}look.css`);
  const outage = vi.spyOn(overview, 'page').mockRejectedValue(new Error('connection refused'));
  await page.goto('./');
  await page.getByText('This could not be read').waitFor();
  outage.mockRestore();
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
  expect(await page.getByText('This could not be read').count()).toBe(0);
});

test('on a phone, the labels of the delay chart keep their size, and fit the screen', async () => {
  const viewport = { width: 360, height: 700 };
  const page = await open(`${(await consoleOf(await withDelayed())).url}delayed`, { viewport });
  const label = await page.locator('#times b').filter({ hasText: '1' }).boundingBox();
  expect(label?.height).toBeGreaterThan(12);
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(viewport.width);
});

test('a page that the browser restores from its cache is loaded again, without its result', async () => {
  const page = await open((await consoleOf(await withDelayed())).url);
  await press(page, 'Pause');
  // Playwright turns the back/forward cache off.
  const loaded = page.waitForEvent('load');
  await page.evaluate("dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true }))");
  await loaded;
  expect(await page.locator('.outcome').count()).toBe(0);
});
