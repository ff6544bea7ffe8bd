/**
 * Tests of a stream whose failed message cannot be published to the topic that should receive it,
 * such as the dead-letter topic.
 */

import { expect, test } from 'vitest';
import { deadLetter } from '../../../src/entry/index.ts';
import { pubsubPublisher } from '../../../src/entry/pubsub.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();

async function startShop(onPoison: 'divert' | 'deadLetter') {
  const lines: string[] = [];
  const keep = (_: unknown, line: string) => void lines.push(line);
  const log = { ...silentLog, warn: keep, error: keep };
  const ptk = await connectedAnew({ log, deadLetterTopic: 'letters', create: false });
  await Promise.all(['orders', 'letters'].map((topic) => ptk.pubsub.createTopic(topic)));
  await ptk.pubsub.createSubscription('orders', 'crm');
  const divert = { publisher: pubsubPublisher(ptk.pubsub), topic: 'lane' };
  const ran: string[] = [];
  await ptk.subscribe(
    'crm',
    ({ key }) => {
      if (key === 'fails') throw new Error('planned');
      return key === 'declined' ? deadLetter('declined') : void ran.push(key);
    },
    {
      topic: 'orders',
      retry: { attempts: 1 },
      fifo: { onPoison: onPoison === 'divert' ? { divert } : onPoison, holdMs: 0 },
    },
  );
  return {
    ptk,
    ran,
    logged: (start: string) => lines.filter((line) => line.startsWith(start)),
    async publish(...keys: string[]) {
      await ptk.publish(
        'orders',
        keys.map((key) => ({ key, stream: 'order-17', text: '' })),
      );
    },
  };
}

test('a missing diversion topic is reported at startup, and its stream is listed until the topic exists', async () => {
  const { ptk, publish, logged } = await startShop('divert');
  expect(logged('the diversion topic')).toHaveLength(1);
  await publish('fails', 'next');
  await expect.poll(() => ptk.streams.blocked()).toHaveLength(1);
  const [listed] = await ptk.streams.blocked();
  expect(listed?.diagnosis).toMatchObject({
    cause: 'publish-failed',
    level: 'problem',
    summary:
      'Sequence number 1 holds up the stream, because publishing it to diversion topic lane failed.',
    failure: { code: 'NOT_FOUND' },
  });
  await expect.poll(() => logged('lane not published').length).toBeGreaterThan(2);
  expect((await ptk.streams.blocked())[0]?.diagnosis?.sinceMs).toBe(listed?.diagnosis?.sinceMs);
  expect(logged('stream diverted')).toEqual([]);

  await ptk.pubsub.createTopic('lane');
  const status = () => ptk.streams.status('crm', 'order-17');
  await expect.poll(status).toMatchObject({ state: 'diverted', last: 2 });
  expect(logged('stream diverted')).toHaveLength(1);

  await ptk.pubsub.topic('lane').delete();
  await publish('later');
  const advice = expect.stringContaining('Sequence number 3 holds up the stream');
  await expect.poll(status).toMatchObject({ diagnosis: { cause: 'diverted', advice } });
  await ptk.pubsub.createTopic('lane');
  await expect.poll(status).toMatchObject({ last: 3 });
});

test.each(['fails', 'declined'])(
  'a stream is listed while the dead letter of the message "%s" cannot be published',
  async (key) => {
    const { ptk, publish, ran } = await startShop('deadLetter');
    await ptk.pubsub.topic('letters').delete();
    await publish(key, 'next');
    await expect.poll(() => ptk.streams.blocked()).toHaveLength(1);
    const [listed] = await ptk.streams.blocked();
    expect(listed?.diagnosis).toMatchObject({ cause: 'publish-failed', sequence: 1 });
    expect(listed?.diagnosis?.summary).toContain('as a dead letter');

    await ptk.pubsub.createTopic('letters');
    await expect.poll(() => ran).toEqual(['next']);
    expect(await ptk.streams.blocked()).toEqual([]);
  },
);
