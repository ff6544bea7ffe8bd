import {
  encodedFields,
  encoderOf,
  fieldBytes,
  type RawClient,
  rawClient,
} from '../../../tools/bench/emulator/raw-client.ts';
import { until } from '../../support/time/until.ts';
import { inLanes, type Part, textOf, untilKilled } from './part.ts';

const topic = 'projects/crash/topics/messages';
const subscription = 'projects/crash/subscriptions/messages';
const publisher = '/google.pubsub.v1.Publisher';
const subscriber = '/google.pubsub.v1.Subscriber';
const publishers = 4;
const mostPublished = 10;
/** The share of messages that is acked. The rest stays in the backlog through all later kills. */
const ackedShare = 0.8;

type Received = { readonly ackId: Uint8Array; readonly messageId: string };

/** Pub/Sub load of publishes and acks. An ack counts as confirmed when `Acknowledge` responds. */
export function messagesPart(random: () => number): Part {
  const encode = encoderOf('@google-cloud/pubsub');
  const waiting = new Set<string>();
  const acked = new Set<string>();
  /** Messages whose ack got no response. They may or may not be redelivered. */
  const uncertain = new Set<string>();
  const repeated = new Set<string>();
  let publishes = 0;
  let acks = 0;
  const requests = Array.from({ length: mostPublished }, (_, index) =>
    encode('google.pubsub.v1.PublishRequest', {
      topic,
      messages: Array.from({ length: index + 1 }, () => ({ data: Buffer.alloc(50, 'x') })),
    }),
  );

  /** Publishes a batch of random size, and returns the message ids. */
  const publish = async (client: RawClient): Promise<string[]> => {
    const request = requests[Math.floor(random() * mostPublished)] ?? Buffer.alloc(0);
    const ids = fieldBytes(await client.unary(`${publisher}/Publish`, request), 1).map(textOf);
    // A message can be delivered and acked before the answer to its publish is read.
    for (const id of ids) if (!acked.has(id)) waiting.add(id);
    publishes += 1;
    return ids;
  };
  const acknowledge = async (client: RawClient, received: readonly Received[]) => {
    if (received.length === 0) return;
    for (const { messageId } of received) uncertain.add(messageId);
    const ackIds = received.map(({ ackId }) => ackId);
    await client.unary(
      `${subscriber}/Acknowledge`,
      Buffer.concat([encodedFields(1, [Buffer.from(subscription)]), encodedFields(2, ackIds)]),
    );
    for (const { messageId } of received) {
      uncertain.delete(messageId);
      waiting.delete(messageId);
      acked.add(messageId);
    }
    acks += received.length;
  };
  const receive = (client: RawClient, onReceived: (received: Received[]) => void) => {
    const stream = client.bidiStream(`${subscriber}/StreamingPull`);
    stream.on('error', () => {});
    stream.on('data', (answer: Buffer) => {
      const received = fieldBytes(answer, 1).map((one) => ({
        ackId: fieldBytes(one, 1)[0] ?? Buffer.alloc(0),
        messageId: textOf(fieldBytes(fieldBytes(one, 2)[0] ?? Buffer.alloc(0), 3)[0]),
      }));
      for (const { messageId } of received) if (acked.has(messageId)) repeated.add(messageId);
      onReceived(received);
    });
    stream.write(
      encode('google.pubsub.v1.StreamingPullRequest', {
        subscription,
        streamAckDeadlineSeconds: 600,
      }),
    );
    return stream;
  };

  return {
    async prepare({ pubsub }) {
      const client = rawClient(pubsub);
      await client.unary(
        `${publisher}/CreateTopic`,
        encode('google.pubsub.v1.Topic', { name: topic }),
      );
      await client.unary(
        `${subscriber}/CreateSubscription`,
        encode('google.pubsub.v1.Subscription', { name: subscription, topic }),
      );
      client.close();
    },
    confirmed: () => Math.min(publishes, acks),
    async load({ pubsub }, isKilled) {
      publishes = 0;
      acks = 0;
      const client = rawClient(pubsub);
      const toAck: Received[] = [];
      const stream = receive(client, (received) =>
        toAck.push(...received.filter(() => random() < ackedShare)),
      );
      await inLanes(publishers, () =>
        untilKilled(isKilled, async () => {
          await publish(client);
          await acknowledge(client, toAck.splice(0));
        }),
      );
      stream.cancel();
      client.close();
    },
    async check({ pubsub }) {
      const client = rawClient(pubsub);
      const came = new Map<string, Received>();
      const stream = receive(client, (received) => {
        for (const one of received) came.set(one.messageId, one);
      });
      const confirmed = [...waiting].filter((id) => !uncertain.has(id));
      const ackedBefore = acked.size;
      // A restarted emulator delivers its backlog in order, so every message that survived arrives
      // before these markers.
      const markers = await publish(client);
      await until('the messages published after the restart are delivered', () =>
        markers.every((id) => came.has(id)),
      );
      const lost = confirmed.filter((id) => !came.has(id));
      for (const id of lost) waiting.delete(id);
      for (const id of uncertain) {
        if (!came.has(id)) acked.add(id);
        if (!came.has(id)) waiting.delete(id);
      }
      uncertain.clear();
      await acknowledge(
        client,
        [...came.values()].filter(() => random() < ackedShare),
      );
      stream.cancel();
      client.close();
      const again = [...repeated];
      repeated.clear();
      return [
        {
          promise: 'a published message is delivered',
          confirmed: confirmed.length,
          lost,
          repeated: [],
        },
        {
          promise: 'an acked message stays away',
          confirmed: ackedBefore,
          lost: [],
          repeated: again,
        },
      ];
    },
    close() {},
  };
}
