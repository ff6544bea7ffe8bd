import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { secret } from '../../support/data/secret.ts';
import { connections, recorder } from '../../support/setups/connected.ts';
import { hangMs } from '../../support/time/until.ts';
import { consolePages } from '../support/console-page.ts';

const { emulator, connectedAnew } = connections();
afterEach(() => emulator().reset());
// Silences the log line that the console writes for each action.
beforeAll(() => void vi.spyOn(process.stderr, 'write').mockImplementation(() => true));
afterAll(() => void vi.restoreAllMocks());

const page = 'dead-letters?subscription=dead-letters';

/**
 * Publishes two different payments with one key. The first is handled, and the second is
 * dead-lettered.
 */
async function conflict() {
  const ptk = await connectedAnew();
  const { got, handle, until } = recorder();
  await ptk.subscribe('billing', handle, { topic: 'payments' });
  await ptk.publish('payments', { key: 'order-17', text: '20 EUR' });
  await until(1);
  await ptk.publish('payments', { key: 'order-17', text: `21 EUR ${secret}` });
  const name = `projects/${ptk.projectId}/subscriptions/dead-letters`;
  const letters = () =>
    emulator()
      .pubsub.subscriptions()
      .some((made) => made.name === name)
      ? emulator().pubsub.backlog(name)
      : 0;
  await vi.waitUntil(() => letters() === 1, { timeout: hangMs });
  return {
    got,
    until,
    letters,
    pages: consolePages(`http://${emulator().tasks.address}/console/`),
  };
}

describe('dead letters, from their page', () => {
  test('are grouped by reason, source and consumer, and stay where they are', async () => {
    const { letters, pages } = await conflict();
    // The form already has the dead-letter subscription selected.
    const fetched = await pages.press('dead-letters', 'Fetch up to 50');
    expect(fetched.text).toContain('1 letter fetched from\ndead-letters\n');
    expect(fetched.text).toContain('billing\nconflict\n1 letter.');
    expect(fetched.text).toContain('order-17');
    expect(fetched.text).not.toContain(secret);
    expect(letters()).toBe(1);
    expect((await pages.again()).text).toContain('order-17');
  });

  test('are redriven once, after a dry run', async () => {
    const { got, until, letters, pages } = await conflict();
    const { markup } = await pages.press(page, 'Fetch up to 50');
    const trial = await pages.pressOn(markup, page, 'Send again …');
    expect(trial).toMatchObject({
      kind: 'done',
      text: expect.stringContaining('would be accepted'),
    });
    expect([letters(), got]).toEqual([1, ['20 EUR']]);
    const sent = await pages.pressOn(trial.markup, page, 'Send them again');
    expect(sent).toMatchObject({
      kind: 'done',
      text: expect.stringContaining('1 letter sent again.'),
    });
    await until(2);
    expect(await pages.again()).toMatchObject({ kind: 'nothing', text: sent.text });
    expect([letters(), got]).toEqual([0, ['20 EUR', `21 EUR ${secret}`]]);
  });

  test('are discarded after a dry run, and the handler does not run again', async () => {
    const { got, letters, pages } = await conflict();
    const { markup } = await pages.press(page, 'Fetch up to 50');
    const trial = await pages.pressOn(markup, page, 'Discard …');
    expect(trial.text).toContain('would be dropped');
    expect(await pages.pressOn(trial.markup, page, 'Drop them')).toMatchObject({
      kind: 'done',
      text: expect.stringContaining('1 letter dropped.'),
    });
    expect([letters(), got]).toEqual([0, ['20 EUR']]);
  });

  test('are not fetched from a subscription with a dead-letter policy, where that would use up a delivery attempt', async () => {
    const ptk = await connectedAnew();
    const [topic] = await ptk.pubsub.createTopic('payments');
    const [letters] = await ptk.pubsub.createTopic('given-up');
    const deadLetterPolicy = { deadLetterTopic: letters.name, maxDeliveryAttempts: 5 };
    const [subscription] = await topic.createSubscription('billing', { deadLetterPolicy });
    await topic.publishMessage({ data: Buffer.from('20 EUR') });
    const pages = consolePages(`http://${emulator().tasks.address}/console/`);
    const fetched = await pages.press('dead-letters?subscription=billing', 'Fetch up to 50');
    expect(fetched).toMatchObject({
      kind: 'refused',
      text: expect.stringContaining('uses up one of its 5 delivery attempts'),
    });
    expect(emulator().pubsub.messages(subscription.name)).toMatchObject([{ deliveryAttempts: 0 }]);
  });
});
