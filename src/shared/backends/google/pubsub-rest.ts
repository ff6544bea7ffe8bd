import type { OutgoingMessage } from '../../core/message.ts';
import { sizeOf } from '../../core/message-limits.ts';
import type { Publisher } from '../../core/ports.ts';
import type { ReadSubscription, SubscriptionMetadata } from '../../core/pubsub-client.ts';
import { publisherOver, type RequestClient } from './pubsub.ts';
import type { Rest } from './rest.ts';

/**
 * The largest request sent over REST. JSON can make a message six times larger, and Pub/Sub's
 * request limit may apply to that size.
 */
const maxBytes = 1_000_000;

const retryOn = [
  'ABORTED',
  'CANCELLED',
  'DEADLINE_EXCEEDED',
  'INTERNAL',
  'RESOURCE_EXHAUSTED',
  'UNAVAILABLE',
  'UNKNOWN',
];

/**
 * Publishes without Google's client, with the checks and errors of `pubsubPublisher`.
 * @param byClient the fallback for requests over a megabyte, and for topic names that a URL would
 *   alter
 */
export function restPublisher(rest: Rest, projectId: string, byClient: Publisher): Publisher {
  const client: RequestClient = {
    async publish({ topic, messages }) {
      const body = { messages: messages.map(inJson) };
      return [await rest<object>({ path: `${topic}:publish`, body, retryOn })];
    },
  };
  const byRest = publisherOver(
    () => projectId,
    async () => client,
  );
  return {
    publish: (topic, messages) =>
      (fits(topic, messages) ? byRest : byClient).publish(topic, messages),
  };
}

const fits = (topic: string, messages: readonly OutgoingMessage[]): boolean =>
  !/[%+]/.test(topic) && messages.reduce((sum, message) => sum + sizeOf(message), 0) <= maxBytes;

const inJson = (message: OutgoingMessage) => ({
  ...message,
  data: Buffer.from(message.data).toString('base64'),
});

/** Reads a subscription over REST, in the format that Google's client returns. */
export const restSubscription = (rest: Rest, name: string): ReadSubscription => ({
  name,
  async getMetadata() {
    const read = await rest<SubscriptionMetadata>({
      path: name,
      retryOn: ['ABORTED', 'UNAVAILABLE', 'UNKNOWN'],
    });
    return [
      { ...withDurations(read), retryPolicy: read.retryPolicy && withDurations(read.retryPolicy) },
    ];
  },
});

/** Converts REST durations such as `1.5s` to the client's `{ seconds }` format. */
const withDurations = (fields: object): object =>
  Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      name,
      /(Duration|Backoff)$/.test(name) ? { seconds: Number.parseFloat(value) } : value,
    ]),
  );
