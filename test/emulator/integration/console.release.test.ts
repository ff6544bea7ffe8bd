import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { connections, recorder } from '../../support/setups/connected.ts';
import { consolePages } from '../support/console-page.ts';

const startMs = Date.UTC(2026, 0, 1);
const {
  emulator,
  backlog,
  connected: connectedAgain,
  connectedAnew,
} = connections({ time: manualTime(startMs) });
afterEach(() => emulator().reset());
// Silences the log line that the console writes for each action.
beforeAll(() => void vi.spyOn(process.stderr, 'write').mockImplementation(() => true));
afterAll(() => void vi.restoreAllMocks());

const pagesOf = (path = '') => consolePages(`http://${emulator().tasks.address}/console/${path}`);

/** Subscribes to `orders` in a new project, and returns the console's pages. */
async function shop() {
  const ptk = await connectedAnew();
  const { got, handle, until } = recorder();
  await ptk.subscribe('worker', handle, { topic: 'orders' });
  return { ptk, got, until, pages: pagesOf() };
}

describe('the console on an emulator', () => {
  test('is served on each port, beside the health check', async () => {
    const { ptk } = await shop();
    const { pubsub, firestore, tasks } = emulator();
    for (const { address } of [pubsub, firestore, tasks]) {
      expect(await (await fetch(`http://${address}/`)).text()).toBe('Ok\n');
      const response = await fetch(`http://${address}/console`);
      expect([response.status, response.url]).toEqual([200, `http://${address}/console/`]);
      expect(await response.text()).toContain(`<title>Overview · ${ptk.projectId}</title>`);
    }
  });

  test('shows the first project by default, and another project under /@project', async () => {
    await shop();
    const pubsub = emulator().pubsub.topics()[0]?.name.split('/')[1];
    await connectedAnew().then((other) => other.subscribe('far', async () => {}, { topic: 'far' }));
    expect(await pagesOf().text('emulator')).toContain('\norders\n');
    const other = emulator().pubsub.topics().at(-1)?.name.split('/')[1];
    expect(other).not.toBe(pubsub);
    expect(await pagesOf(`@${other}/`).text('emulator')).toContain('\nfar\n');
  });

  test('shows the project in its URL, even if the project has no topic', async () => {
    await shop();
    for (const [path, title] of [
      ['@my-shop/', 'Overview · my-shop'],
      ['@example.com%3Ashop/streams', 'Streams · example.com:shop'],
    ])
      expect(
        await (await fetch(`http://${emulator().tasks.address}/console/${path}`)).text(),
      ).toContain(`<title>${title}</title>`);
  });

  test('publishes once despite a resubmitted form, and shows the message’s history', async () => {
    const { got, until, pages } = await shop();
    const typed = {
      body: '{"order":17}',
      attributes: 'colour=red\r\nshape=a=b',
      orderingKey: '',
      key: 'order-17',
      due: '',
    };
    const published = await pages.press('emulator', 'Publish', typed);
    expect(published).toMatchObject({
      kind: 'done',
      text: expect.stringMatching(/^Published as\n\d+\n\.$/),
    });
    expect(await pages.again()).toMatchObject({ kind: 'nothing', text: published.text });
    await until(1);
    const id = /\d{5,}/.exec(published.text)?.[0];
    await expect.poll(() => pages.text(`emulator-messages?message=${id}`)).toContain('acked');
    const life = await pages.text(`emulator-messages?message=${id}`);
    expect(life.match(/published|delivered|acked/g)).toEqual(['published', 'delivered', 'acked']);
    expect(got).toEqual(['{"order":17}']);
    expect(await pages.press('emulator', 'Publish', { ...typed, attributes: 'colour' })).toEqual(
      expect.objectContaining({
        kind: 'refused',
        text: 'the attribute "colour" has no "=" between name and value',
      }),
    );
  });

  test.each(['order-17', ''])(
    'shows the failure of an acked message with key "%s"',
    async (key) => {
      const ptk = await connectedAnew();
      await ptk.subscribe('worker', () => Promise.reject(new RangeError()), {
        topic: 'orders',
        retry: { attempts: 1 },
      });
      const pages = pagesOf();
      const { text } = await pages.press('emulator', 'Publish', { body: 'x', key });
      const life = `emulator-messages?message=${/\d{5,}/.exec(text)?.[0]}`;
      await expect
        .poll(() => pages.text(life))
        .toMatch(/\nacked.*dead letter.*RangeError.*Open the message/s);
    },
  );

  test('publishes a delayed message before any program has used delays', async () => {
    const { got, until, pages } = await shop();
    expect(await pages.press('emulator', 'Publish', { body: 'later', due: 'soon' })).toMatchObject({
      kind: 'refused',
      text: expect.stringMatching(/^the due time is "soon"/),
    });
    expect(await pages.press('emulator', 'Publish', { body: 'later', due: '2h' })).toMatchObject({
      kind: 'done',
    });
    const program = await connectedAgain();
    await program.publish('orders', { key: 'other', text: 'other', delayMs: 60_000 });
    await emulator().time.advance(60_000);
    await until(1);
    // Advancing the clock before the ack would expire the leases of the running message.
    await expect.poll(() => backlog('worker')).toBe(0);
    await emulator().time.advance(7_139_999);
    expect(backlog('worker')).toBe(0);
    expect(got).toEqual(['other']);
    await emulator().time.advance(1);
    await until(2);
  });

  test('shows the body of an unacked message only after a click', async () => {
    const { ptk, pages } = await shop();
    const [audit] = await ptk.pubsub.topic('orders').createSubscription('audit');
    await ptk.publish('orders', { key: 'order-17', text: 's3cret' });
    const list = `emulator-messages?subscription=${audit.name}`;
    const [id = ''] = /\d{5,}/.exec(await pages.text(list)) ?? [];
    const life = `emulator-messages?message=${id}`;
    expect(`${await pages.text(list)}${await pages.text(life)}`).not.toContain('s3cret');
    expect((await pages.press(life, 'Show body')).text).toContain('s3cret');
  });

  test('adds and removes fault rules', async () => {
    const { pages } = await shop();
    const typed = { kind: 'duplicate', resource: 'worker', times: '2' };
    expect(await pages.press('emulator', 'Add rule', typed)).toMatchObject({ kind: 'done' });
    expect(await pages.again()).toMatchObject({ kind: 'nothing' });
    expect(emulator().faults.rules()).toEqual([
      { kind: 'duplicate', resource: 'worker', probability: 1, times: 2 },
    ]);
    expect(await pages.press('emulator', 'Add rule', { kind: 'delay' })).toMatchObject({
      kind: 'refused',
      text: expect.stringContaining('needs delayMs'),
    });
    expect(await pages.press('emulator', 'Remove all rules')).toMatchObject({ kind: 'done' });
    expect(emulator().faults.rules()).toEqual([]);
  });

  test('advances time only once for a resubmitted form', async () => {
    const { pages } = await shop();
    const beforeMs = emulator().time.nowMs();
    await pages.press('emulator', '+1 h');
    expect(await pages.again()).toMatchObject({ kind: 'nothing' });
    expect(emulator().time.nowMs()).toBe(beforeMs + 3_600_000);
  });

  test('resets the emulator', async () => {
    const { ptk, pages } = await shop();
    // A running subscriber would create its topic again.
    await ptk.close();
    expect(await pages.press('emulator', 'Reset the emulator')).toMatchObject({ kind: 'done' });
    expect([emulator().pubsub.topics(), emulator().firestore.documentCount()]).toEqual([[], 0]);
  });
});
