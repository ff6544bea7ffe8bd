import { createServer } from 'node:http';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { sections } from '../../../src/console/sections.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { useBrowser } from '../../support/clients/browser.ts';
import { connections } from '../../support/setups/connected.ts';

const startMs = Date.UTC(2026, 0, 1);
const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];
const open = useBrowser();
const { emulator, connectedAnew } = connections({ time: manualTime(startMs) });
afterEach(() => emulator().reset());
// Silences the log line that the console writes for each action.
beforeAll(() => void vi.spyOn(process.stderr, 'write').mockImplementation(() => true));
afterAll(() => void vi.restoreAllMocks());
const consoleUrl = () => `http://${emulator().pubsub.address}/console/`;

test('the timeline shows delayed messages, and each click advances to the next due time', async () => {
  const ptk = await connectedAnew();
  const came: (readonly [string, number])[] = [];
  const handle = async (message: { text(): string }) =>
    void came.push([message.text(), emulator().time.nowMs()]);
  await ptk.subscribe('reminders', handle, { topic: 'calls' });
  const due = { 'in a minute': minuteMs, 'in an hour': hourMs, 'in 30 days': 30 * dayMs };
  for (const [text, delayMs] of Object.entries(due))
    await ptk.publish('calls', { key: text, text, delayMs });

  const page = await open(`${consoleUrl()}delayed`);
  await page.getByRole('list', { name: '3 by due time' }).waitFor();
  expect(await page.locator('#times b').filter({ hasText: /^1$/ }).count()).toBe(3);
  for (const clicks of [1, 2, 3]) {
    await page.getByRole('button', { name: 'Go to the next one' }).click();
    await expect.poll(() => came).toHaveLength(clicks);
    await page.getByRole('status').waitFor();
    expect(came).toEqual(
      Object.entries(due)
        .slice(0, clicks)
        .map(([text, delayMs]) => [text, startMs + delayMs]),
    );
  }
  expect(page.faults).toEqual({ dialogs: [], errors: [], strangers: [] });
});

/** Serves a third-party page with these forms, each with its own submit button. */
async function serveThirdPartyPage(
  forms: readonly {
    readonly to: string;
    readonly type: string;
    readonly fields: Readonly<Record<string, string>>;
  }[],
) {
  const body = forms.map(({ to, type, fields }, index) => {
    const inputs = Object.entries(fields).map(
      ([name, value]) => `<input name='${name}' value='${value}'>`,
    );
    return `<form method="post" action="${to}" enctype="${type}">${inputs.join('')}<button id="b${index}">${index}</button></form>`;
  });
  const server = createServer((_, response) =>
    response.setHeader('content-type', 'text/html').end(body.join('')),
  );
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  return {
    url: `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}/`,
    close: () => server.close(),
  };
}

describe('a page of another origin', () => {
  test('gets 403 from each action and each request that changes the emulator, and changes nothing', async () => {
    const ptk = await connectedAnew();
    await ptk.subscribe('worker', async () => {}, { topic: 'orders' });
    await ptk.publish('orders', { key: 'order-17', text: 'paid', delayMs: hourMs });
    const { pubsub, firestore, tasks } = emulator();
    const actions = sections.flatMap(({ actions: own = {}, looks = {} }) =>
      Object.keys({ ...own, ...looks }),
    );
    expect(actions).toEqual(
      expect.arrayContaining([
        'emulator.reset',
        'emulator.time',
        'delay.cancel',
        'letters.redrive',
      ]),
    );
    const nowMs = emulator().time.nowMs();
    const until = String(nowMs + 2 * hourMs);
    const forms = [
      ...actions.map((action) => ({
        to: consoleUrl(),
        type: 'application/x-www-form-urlencoded',
        fields: { action, until },
      })),
      ...[pubsub, firestore, tasks].flatMap(({ address }) =>
        // A form can send JSON as plain text.
        ['reset', 'shutdown', 'time'].map((path) => ({
          to: `http://${address}/${path}`,
          type: 'text/plain',
          fields: { '{"advanceMs":1000,"x': '":1}' },
        })),
      ),
    ];
    const before = [firestore.documentCount(), tasks.pending().length];
    const stranger = await serveThirdPartyPage(forms);
    const page = await open(stranger.url);
    const answers: (readonly [string, number | undefined])[] = [];
    for (const [index, { to }] of forms.entries()) {
      await page.goto(stranger.url);
      const answer = page.waitForResponse((response) => response.request().method() === 'POST');
      await page.locator(`#b${index}`).click();
      answers.push([to, (await answer).status()]);
      // The next `goto` must not interrupt this navigation.
      await page.waitForURL(to);
    }
    stranger.close();
    expect(answers).toEqual(forms.map(({ to }) => [to, 403]));
    expect([firestore.documentCount(), tasks.pending().length]).toEqual(before);
    expect(emulator().time.nowMs()).toBe(nowMs);
  });
});

test('what users write stays text on the pages of the emulator, delayed messages and dead letters', async () => {
  const hostile = '"><img src=x onerror=alert(1)>';
  const ptk = await connectedAnew();
  await ptk.subscribe('worker', async () => {}, { topic: 'orders' });
  const [audit] = await ptk.pubsub.topic('orders').createSubscription('audit');
  const message = { key: hostile, text: hostile, attributes: { [hostile]: hostile } };
  await ptk.publish('orders', { ...message, delayMs: hourMs });
  await ptk.publish('orders', message);
  await ptk.pubsub.createTopic('dead-letters');
  await ptk.pubsub.topic('dead-letters').createSubscription('dead-letters');
  const attributes = {
    'ptk-dead-reason': 'malformed',
    'ptk-dead-detail': hostile,
    'ptk-key': hostile,
  };
  await ptk.pubsub.topic('dead-letters').publishMessage({ data: Buffer.from(hostile), attributes });

  const page = await open(`${consoleUrl()}delayed`);
  const isShown = () => page.getByText(hostile).first().waitFor();
  await isShown();
  await page.goto(`emulator-messages?subscription=${audit.name}`);
  await page.locator('td a').first().click();
  await page.getByRole('button', { name: 'Show body' }).click();
  await isShown();
  await page.goto('dead-letters?subscription=dead-letters');
  await page.getByRole('button', { name: 'Fetch' }).click();
  await isShown();
  expect(page.faults).toEqual({ dialogs: [], errors: [], strangers: [] });
});
