import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { PubSub } from '@google-cloud/pubsub';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { sqliteJournal } from '../../../../src/emulator/core/journal.ts';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { statement } from '../../../support/clients/targets.ts';
import { worker } from '../../support/pubsub-raw.ts';
import {
  embeddedPubsub,
  pubsubTargets,
  withPubsub,
  withRawPubsub,
} from '../../support/pubsub-targets.ts';

const embedded = await embeddedPubsub(manualTime());
afterAll(embedded.stop);

/**
 * Checks, several times, that the publisher gets the message id before the message is delivered.
 */
async function expectIdFirst(
  publish: () => Promise<unknown>,
  arrival: () => Promise<unknown>,
): Promise<void> {
  for (let round = 0; round < 4; round++) {
    const order: string[] = [];
    await Promise.all([
      arrival().then(() => order.push('message')),
      publish().then(() => order.push('id')),
    ]);
    expect(order).toEqual(['id', 'message']);
  }
}

async function throughClient(pubsub: PubSub): Promise<void> {
  const [topic] = await pubsub.createTopic('orders');
  const [subscription] = await topic.createSubscription('worker');
  subscription.on('message', (message) => message.ack());
  await expectIdFirst(
    () => topic.publishMessage({ data: Buffer.from('a') }),
    () => new Promise((resolve) => subscription.once('message', resolve)),
  );
  await subscription.close();
}

for (const target of pubsubTargets(embedded)) {
  statement(
    target,
    111,
    'a publisher has its id before a stream has the message',
    withPubsub(target, throughClient),
    {
      notApplicable: 'the order is left to chance there',
    },
  );

  statement(
    target,
    112,
    'each keepalive is answered from protocol version 1 on, and none before',
    withRawPubsub(target, async (raw) => {
      const { subscription } = await worker(raw);
      const answersTo = async (protocolVersion: string) => {
        const stream = raw.stream(subscription, { protocolVersion });
        stream.write({});
        stream.write({});
        stream.end();
        await stream.ended;
        return stream.answers.filter(({ subscriptionProperties }) => subscriptionProperties).length;
      };
      expect((await answersTo('1')) - (await answersTo('0'))).toBe(2);
    }),
    { differs: 'answers no keepalive' },
  );
}

describe('Pub/Sub answers', () => {
  test('conformance 111: with a data folder, publish also returns before delivery', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'ptk-journal-'));
    const journal = sqliteJournal(folder);
    const kept = await embeddedPubsub(undefined, { journal });
    onTestFinished(async () => {
      await kept.stop();
      journal.close();
      rmSync(folder, { recursive: true });
    });
    await withPubsub(kept.target, throughClient)();
  });

  test(
    'conformance 111: publish returns before a waiting pull gets the message',
    withRawPubsub(embedded.target, async (raw) => {
      const { topic, subscription } = await worker(raw);
      await expectIdFirst(
        () => raw.publish(topic, ['a']),
        () => raw.call('Pull', { subscription, maxMessages: 1 }),
      );
    }),
  );

  test(
    'conformance 111: publish returns before the message is pushed',
    withRawPubsub(embedded.target, async (raw) => {
      const endpoint = createServer((_, response) => response.end());
      await new Promise<void>((resolve) => endpoint.listen(0, '127.0.0.1', resolve));
      onTestFinished(() => endpoint.close().closeAllConnections());
      const pushEndpoint = `http://127.0.0.1:${(endpoint.address() as AddressInfo).port}/`;
      const { topic, subscription } = await worker(raw, { pushConfig: { pushEndpoint } });
      await expectIdFirst(
        () => raw.publish(topic, ['a']),
        () => new Promise((resolve) => endpoint.once('request', resolve)),
      );
      await raw.call('DeleteSubscription', { subscription });
    }),
  );

  test(
    'conformance 111: a stream ended just after a publish still delivers its leased messages',
    withRawPubsub(embedded.target, async (raw) => {
      const { topic, subscription } = await worker(raw);
      const stream = raw.stream(subscription);
      await raw.publish(topic, ['a']);
      await stream.count(1);
      await raw.publish(topic, ['b']);
      embedded.endStreams();
      expect(await stream.count(2)).toHaveLength(2);
    }),
  );

  test(
    'conformance 112: a protocol version in a later request ends the stream',
    withRawPubsub(embedded.target, async (raw) => {
      const stream = raw.stream((await worker(raw)).subscription);
      stream.write({ protocolVersion: '1' });
      stream.end();
      expect(await stream.ended).toBe('INVALID_ARGUMENT');
    }),
  );
});
