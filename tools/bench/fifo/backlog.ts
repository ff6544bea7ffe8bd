import type { PubSub, Subscription, Topic } from '@google-cloud/pubsub';

export type Numbered = { readonly stream: string; readonly sequence: number };

let backlogs = 0;

/** Creates the topic and subscription of one round. */
export async function openTopic(
  pubsub: PubSub,
): Promise<{ readonly topic: Topic; readonly subscription: Subscription }> {
  const name = `fifo-${++backlogs}`;
  const [topic] = await pubsub.createTopic(name);
  const [subscription] = await topic.createSubscription(name, { ackDeadlineSeconds: 60 });
  return { topic, subscription };
}

/** The toolkit's attributes, and copies for the handler. */
export const attributesOf = ({ stream, sequence }: Numbered): Record<string, string> => ({
  stream,
  sequence: `${sequence}`,
  'ptk-stream': stream,
  'ptk-seq': `${sequence}`,
  'ptk-epoch': '1',
  'ptk-key': `${stream}-${sequence}`,
});

/** The sequence numbers 1 to `each` for `streams` new streams, interleaved. */
export function numbersOf(streams: number, each: number): Numbered[] {
  const names = Array.from({ length: streams }, () => `stream-${++backlogs}`);
  return Array.from({ length: each }, (_, index) =>
    names.map((stream) => ({ stream, sequence: index + 1 })),
  ).flat();
}
