import type { PubSub } from '@google-cloud/pubsub';
import { textOf } from '../core/errors.ts';
import type { AckHandle, DeadLetterSubscription } from '../redrive/subscription.ts';

const leaseSeconds = 60;
/** A request holds at most 512 KiB of ack ids (`docs/facts.md` A.3), and each id takes about 200 bytes. */
const maxAckIds = 1_000;
const deadlineExceeded = 4;

type PullResponse = {
  readonly receivedMessages?: readonly {
    readonly ackId: string;
    readonly message: {
      readonly messageId: string;
      readonly data: Uint8Array;
      readonly attributes: object;
      readonly orderingKey: string;
      readonly publishTime?: { readonly seconds?: string | number | null; readonly nanos?: number | null } | null;
    };
  }[];
};

/**
 * Reads dead letters with the Pub/Sub client's synchronous pull.
 * @param waitMs how long a pull waits before the subscription counts as empty
 */
export function deadLetterSubscription(pubsub: PubSub, name: string, { waitMs = 5_000 } = {}): DeadLetterSubscription {
  const subscription = fullName(pubsub, name);
  const call = <Response>(method: string, request: object, gaxOpts = {}): Promise<Response> =>
    new Promise((resolve, reject) => {
      const reqOpts = { subscription, ...request };
      pubsub.request<Response>({ client: 'SubscriberClient', method, reqOpts, gaxOpts }, (error, response) => {
        if (error) reject(error);
        else resolve(response as Response);
      });
    });
  const setDeadline = (deadLetters: readonly AckHandle[], ackDeadlineSeconds: number) =>
    call('modifyAckDeadline', { ackIds: deadLetters.map(({ ackId }) => ackId), ackDeadlineSeconds });

  return {
    async pull(maxMessages) {
      const pulling = call<PullResponse>('pull', { maxMessages }, { timeout: waitMs, retry: null });
      const { receivedMessages = [] } = await pulling.catch((error: { code?: unknown }): PullResponse => {
        if (error.code === deadlineExceeded) return {};
        throw new Error(`no dead letter can be pulled from ${subscription}: ${textOf(error)}`, { cause: error });
      });
      const deadLetters = receivedMessages.map(({ ackId, message: { messageId, data, attributes, orderingKey, publishTime } }) => {
        const message = { data, attributes: { ...attributes }, ...(orderingKey && { orderingKey }) };
        const publishTimeMs = Number(publishTime?.seconds ?? 0) * 1000 + Math.floor((publishTime?.nanos ?? 0) / 1_000_000);
        return { ackId, messageId, message, ...(publishTimeMs > 0 && { publishTimeMs }) };
      });
      if (deadLetters.length > 0) await setDeadline(deadLetters, leaseSeconds);
      return deadLetters;
    },
    async ack({ ackId }) {
      await call('acknowledge', { ackIds: [ackId] });
    },
    async release(deadLetters) {
      for (let from = 0; from < deadLetters.length; from += maxAckIds) await setDeadline(deadLetters.slice(from, from + maxAckIds), 0);
    },
    async topicOf(source) {
      const { topic = '' } = await call<{ topic?: string }>('getSubscription', { subscription: source });
      if (!topic.startsWith('projects/')) throw new Error(`the topic of ${source} is deleted`);
      return topic;
    },
  };
}

const fullName = (pubsub: PubSub, name: string): string =>
  name.startsWith('projects/') ? name : `projects/${pubsub.projectId}/subscriptions/${name}`;
