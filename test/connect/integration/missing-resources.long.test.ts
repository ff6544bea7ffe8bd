import { describe, expect, test } from 'vitest';
import { silentLog } from '../../../src/testing/doubles.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const { connected, connectedAnew, withQueue } = connections();

/** A connection that creates no missing resources, as on Google Cloud. */
const connectWithoutCreating = () => connectedAnew({ create: false });

describe('missing resources with create: false', () => {
  test.each([
    ['a message', {}],
    ['a message of a stream', { stream: 's' }],
    ['a delayed message', { delayMs: 1_000 }],
  ])(
    'publishing %s to a missing topic fails with the gcloud command, and leaves no gap',
    async (_, how) => {
      const ptk = await connectWithoutCreating();
      const failing = ptk.publish('orders', { key: 'k', text: 'a', ...how });
      await expect(failing).rejects.toMatchObject({ code: 'NOT_FOUND' });
      await expect(failing).rejects.toThrow(
        `topic orders does not exist. \`gcloud pubsub topics create orders --project=${ptk.projectId}\` creates it`,
      );
      await (await connected()).subscribe('orders', recorder().handle);
      expect(await ptk.publish('orders', { key: 'k', text: 'a', stream: 's' })).toMatchObject({
        sequence: 1,
      });
    },
  );

  test('publishing to a missing topic fails the transaction with NOT_FOUND', async () => {
    const ptk = await connectWithoutCreating();
    const failing = userData(ptk).transaction((transaction) =>
      ptk.publish('orders', { key: 'k', text: 'a' }, { transaction }),
    );
    await expect(failing).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });

  test('the error for a missing subscription includes the gcloud command', async () => {
    const ptk = await connectWithoutCreating();
    await expect(ptk.subscribe('billing', recorder().handle, { topic: 'orders' })).rejects.toThrow(
      `subscription billing does not exist. \`gcloud pubsub subscriptions create billing --topic=orders --min-retry-delay=1s --max-retry-delay=600s --expiration-period=never --enable-message-ordering --project=${ptk.projectId}\` creates it`,
    );
  });

  test('the error for a missing queue includes the gcloud command', async () => {
    const ptk = await withQueue.connectedAnew({ create: false });
    await (await withQueue.connected()).publish('orders', { text: 'makes the topic' });
    await expect(ptk.publish('orders', { text: 'a', delayMs: 1_000 })).rejects.toThrow(
      `queue projects/${ptk.projectId}/locations/local/queues/ptk does not exist. \`gcloud tasks queues create ptk --location=local --max-attempts=-1 `,
    );
  });

  test('subscribe rejects a subscription that belongs to another topic', async () => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'billing', 'orders');
    await expect(ptk.subscribe('billing', recorder().handle, { topic: 'returns' })).rejects.toThrow(
      `subscription billing belongs to projects/${ptk.projectId}/topics/orders, not to topic returns`,
    );
  });
});

describe('publish rejects an invalid message before sending', () => {
  const wrong: [string, object, string][] = [
    ['without a body', { key: 'k' }, 'the message has no body: set json, text or data'],
    [
      'with two bodies',
      { text: 'a', json: 1 },
      'json and text are both set; a message has one body',
    ],
    [
      'with a misspelled field',
      { text: 'a', delay: 60_000 },
      'unknown message field "delay"; the valid fields are key, stream, json',
    ],
    [
      'with two due times',
      { text: 'a', delayMs: 1, deliverAt: new Date() },
      'delayMs and deliverAt are both set; use only one',
    ],
    [
      'with an invalid delay',
      { text: 'a', delayMs: '1 h' },
      'delayMs is "1 h"; it must be a number of milliseconds, 0 or greater',
    ],
    [
      'with an invalid due time',
      { text: 'a', deliverAt: 'tomorrow' },
      'deliverAt is "tomorrow"; it must be an RFC 3339 instant',
    ],
    [
      'with a due time in seconds',
      { text: 'a', deliverAt: 1_767_225_600 },
      'most likely in seconds',
    ],
    [
      'with an attribute that is not a string',
      { text: 'a', attributes: { n: 1 } },
      'attributes.n is of type number; it must be a string',
    ],
  ];
  test.each(wrong)('%s', async (_, message, told) => {
    const ptk = await connectedAnew();
    await expect(ptk.publish('orders', message as never)).rejects.toThrow(told);
  });

  test('with an invalid topic name', async () => {
    const ptk = await connectedAnew();
    await expect(ptk.publish('or ders', { text: 'a' })).rejects.toThrow(
      'the topic is "or ders"; a topic name must have 3 to 255 letters',
    );
  });
});

test('subscribe reports a topic that it names after the subscription', async () => {
  const lines: string[] = [];
  const ptk = await connectedAnew({
    log: { ...silentLog, info: (_, text) => void lines.push(text) },
  });
  await ptk.subscribe('mail', () => {}, { topic: 'orders' });
  await ptk.subscribe('orders', () => {});
  await ptk.subscribe('billing', () => {});
  expect(lines).toEqual([expect.stringContaining('created the topic billing')]);
});
