import type { PubSub } from '@google-cloud/pubsub';
import { textOf } from '../core/errors.ts';
import type { Held, Letter, LetterBox } from '../redrive/letter-box.ts';

const holdSeconds = 60;
/** A request holds 512 KiB of ids (`docs/facts.md` A.3), and each takes some 200 bytes. */
const idsAtOnce = 1_000;
const deadlineExceeded = 4;

type Pulled = {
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
 * Letters by synchronous pull of the Pub/Sub client.
 * @param waitMs after which a subscription that sends nothing counts as empty
 */
export function letterBox(pubsub: PubSub, name: string, { waitMs = 5_000 } = {}): LetterBox {
  const subscription = fullName(pubsub, name);
  const call = <Response>(method: string, request: object, gaxOpts = {}): Promise<Response> =>
    new Promise((resolve, reject) => {
      const reqOpts = { subscription, ...request };
      pubsub.request<Response>({ client: 'SubscriberClient', method, reqOpts, gaxOpts }, (error, response) => {
        if (error) reject(error);
        else resolve(response as Response);
      });
    });
  const setDeadline = (letters: readonly Held[], ackDeadlineSeconds: number) =>
    call('modifyAckDeadline', { ackIds: letters.map(({ ackId }) => ackId), ackDeadlineSeconds });

  return {
    async pull(most) {
      const asked = call<Pulled>('pull', { maxMessages: most }, { timeout: waitMs, retry: null });
      const { receivedMessages = [] } = await asked.catch((error: { code?: unknown }): Pulled => {
        if (error.code === deadlineExceeded) return {};
        throw new Error(`no dead letter can be pulled from ${subscription}: ${textOf(error)}`, { cause: error });
      });
      const letters = receivedMessages.map(({ ackId, message: { messageId, data, attributes, orderingKey, publishTime } }): Letter => {
        const message = { data, attributes: { ...attributes }, ...(orderingKey && { orderingKey }) };
        const publishTimeMs = Number(publishTime?.seconds ?? 0) * 1000 + Math.floor((publishTime?.nanos ?? 0) / 1_000_000);
        return { ackId, messageId, message, ...(publishTimeMs > 0 && { publishTimeMs }) };
      });
      if (letters.length > 0) await setDeadline(letters, holdSeconds);
      return letters;
    },
    async ack({ ackId }) {
      await call('acknowledge', { ackIds: [ackId] });
    },
    async release(letters) {
      for (let from = 0; from < letters.length; from += idsAtOnce) await setDeadline(letters.slice(from, from + idsAtOnce), 0);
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
