/**
 * Setup for outbox tests. Publishers, outbox relays and Google's clients are real, and run in this
 * process. Pub/Sub and Firestore are emulated.
 */

import { type Message, PubSub, type Subscription } from '@google-cloud/pubsub';
import { afterAll, onTestFinished } from 'vitest';
import type { Time } from '../../../src/emulator/core/time.ts';
import { pubsubPublisher } from '../../../src/shared/backends/google/pubsub.ts';
import type { Publisher, System } from '../../../src/shared/core/ports.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import type { Databases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing } from '../../support/setups/emulator-sequencing.ts';

/** A message as the subscriber received it, with its sequence number and key. */
export type Received = {
  readonly seq: number;
  readonly key: string;
  readonly data: string;
  readonly messageId: string;
};

/**
 * Sets up publishers and relays with real Pub/Sub and Firestore clients, and records the messages
 * that a subscriber receives.
 */
export function outboxTopics(databases: Databases<Time>, system: System) {
  const clients: PubSub[] = [];
  afterAll(() => Promise.all(clients.map((client) => client.close())));

  return async (options: { readonly enableMessageOrdering?: boolean } = {}) => {
    const parts = sequencing(databases, system);
    const { emulator } = databases;
    const pubsub = new PubSub({ projectId: newProjectId(), apiEndpoint: emulator.pubsub.address });
    clients.push(pubsub);
    const topic = 'orders';
    await pubsub.createTopic(topic);
    const [subscription] = await pubsub.topic(topic).createSubscription(topic, options);
    const publisher = pubsubPublisher(pubsub);
    const received: Received[] = [];
    listen(subscription, (message) => {
      const { attributes, data, id } = message;
      // A redelivery is not a second publish.
      if (!received.some(({ messageId }) => messageId === id))
        received.push({
          seq: Number(attributes['ptk-seq']),
          key: attributes['ptk-key'] ?? '',
          data: `${data}`,
          messageId: id,
        });
      message.ack();
    });
    const { sequencer, relay, ...rest } = parts;
    return {
      ...rest,
      topic,
      publisher,
      received,
      seqs: () => received.map(({ seq }) => seq),
      draft: (key: string, more: Parameters<typeof draft>[1] = {}) =>
        draft(key, { topic, ...more }),
      sequencer: (more: Parameters<typeof sequencer>[0] = {}) => sequencer({ publisher, ...more }),
      relay: (more: Parameters<typeof relay>[0] = {}) => relay({ publisher, ...more }),
    };
  };
}

function listen(subscription: Subscription, onMessage: (message: Message) => void): void {
  subscription.on('message', onMessage);
  onTestFinished(() => subscription.close());
}

/** Wraps a publisher so that the given calls, counted from 1, fail. */
export function failing(publisher: Publisher, ...calls: readonly number[]): Publisher {
  let call = 0;
  return {
    async publish(...args) {
      if (calls.includes(++call)) throw new Error('the call failed');
      return publisher.publish(...args);
    },
  };
}
