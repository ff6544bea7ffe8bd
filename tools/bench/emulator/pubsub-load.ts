import {
  type Encoder,
  encodedFields,
  encoderOf,
  fieldBytes,
  type RawClient,
  rawClient,
} from './raw-client.ts';

export type PubsubLoad = {
  /** Publishes, receives and acks this many messages. */
  pass(messages: number): Promise<void>;
  close(): void;
};

const batch = 100;
const mostOutstanding = 5_000;
/**
 * The number of streams that the Node client opens. Google's emulator delivers at most about 2,000
 * messages per second on each stream.
 */
const streams = 5;
const ackDelayMs = 5;
const publisher = '/google.pubsub.v1.Publisher';
const subscriber = '/google.pubsub.v1.Subscriber';

/** One topic, one subscription, StreamingPull; Publish and Acknowledge take 100 messages a call. */
export async function openPubsubLoad(address: string, payloadBytes: number): Promise<PubsubLoad> {
  const client = rawClient(address);
  const encode = encoderOf('@google-cloud/pubsub');
  const { publishBatch, subscription } = await createTopic(client, encode, payloadBytes);
  let published = 0;
  let acked = 0;
  let most = 0;
  let publishing = 0;
  let ackIds: Uint8Array[] = [];
  let ackTimer: NodeJS.Timeout | undefined;
  let failed: (error: unknown) => void = () => {};
  let progressed = () => {};

  const publish = () => {
    while (published < most && published - acked + batch <= mostOutstanding && publishing < 16) {
      published += batch;
      publishing += 1;
      publishBatch().then(() => {
        publishing -= 1;
        publish();
      }, failed);
    }
  };
  const ack = () => {
    clearTimeout(ackTimer);
    ackTimer = undefined;
    const ids = ackIds;
    ackIds = [];
    const request = Buffer.concat([
      encodedFields(1, [Buffer.from(subscription)]),
      encodedFields(2, ids),
    ]);
    client.unary(`${subscriber}/Acknowledge`, request).then(() => {
      acked += ids.length;
      publish();
      progressed();
    }, failed);
  };
  const receive = (answer: Buffer) => {
    for (const received of fieldBytes(answer, 1)) {
      ackIds.push(...fieldBytes(received, 1));
      if (ackIds.length >= batch) ack();
    }
    if (ackIds.length > 0) ackTimer ??= setTimeout(ack, ackDelayMs);
  };
  const opening = encode('google.pubsub.v1.StreamingPullRequest', {
    subscription,
    streamAckDeadlineSeconds: 60,
  });
  const opened = Array.from({ length: streams }, () => {
    const stream = client.bidiStream(`${subscriber}/StreamingPull`);
    stream.on('data', receive).on('error', (error) => failed(error));
    stream.write(opening);
    return stream;
  });

  return {
    pass: (messages) =>
      new Promise<void>((resolve, reject) => {
        most = published + messages;
        failed = reject;
        progressed = () => {
          if (acked >= most) resolve();
        };
        publish();
      }),
    close() {
      failed = () => {};
      for (const stream of opened) stream.cancel();
      client.close();
    },
  };
}

let topics = 0;

async function createTopic(client: RawClient, encode: Encoder, payloadBytes: number) {
  const topic = `projects/bench/topics/load-${++topics}`;
  const subscription = `projects/bench/subscriptions/load-${topics}`;
  await client.unary(`${publisher}/CreateTopic`, encode('google.pubsub.v1.Topic', { name: topic }));
  await client.unary(
    `${subscriber}/CreateSubscription`,
    encode('google.pubsub.v1.Subscription', { name: subscription, topic, ackDeadlineSeconds: 60 }),
  );
  const messages = Array.from({ length: batch }, () => ({ data: Buffer.alloc(payloadBytes, 'x') }));
  const request = encode('google.pubsub.v1.PublishRequest', { topic, messages });
  return { subscription, publishBatch: () => client.unary(`${publisher}/Publish`, request) };
}
