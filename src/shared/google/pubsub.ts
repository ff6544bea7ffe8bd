import type { v1 } from '@google-cloud/pubsub';
import { malformed, ToolkitError, textOf } from '../core/errors.ts';
import { checkParts } from '../core/guards.ts';
import { fullTopicName, type OutgoingMessage } from '../core/message.ts';
import { checkedMessage, checkedText, typeNameOf } from '../core/message-limits.ts';
import type { Publisher } from '../core/ports.ts';
import { codeOf, grpcCode } from './grpc.ts';

/** The client's text, under several codes, for a request that it cannot write: it was not sent, and never will be. */
const unwritable = /Request message serialization failure/;

/** Longest that the client tries one request, its own retries included; its default is 600 s. */
const publishTimeoutMs = 15_000;

/** What is used of a `PubSub` of `@google-cloud/pubsub`: by shape, so that one of another version fits, or of a second copy of the package. */
export type PublishingClient = {
  readonly isOpen: boolean;
  readonly projectId: string;
  getClientAsync_(config: { readonly client: string }): Promise<object>;
};

/**
 * Publishes with a connected client, `pubsubPublisher(new PubSub({ projectId, ...keepalive }))`. Each call is one request, so its messages keep their
 * order. The call goes past `pubsub.request`, which writes the project's id over every `{{projectId}}` in a user's attributes, looks for it in
 * each byte of a body, and copies each message (seen with 6.5.2 of the client).
 */
export function pubsubPublisher(pubsub: PublishingClient): Publisher {
  checkParts('pubsubPublisher', { pubsub }, { pubsub: 'pubsub' });
  return {
    async publish(topic, messages) {
      // Before the first wait, since the caller may use its buffers again.
      const given = checkedRequest(topic, messages);
      try {
        if (!pubsub.isOpen) throw new Error('the Pub/Sub client is closed');
        const client = (await pubsub.getClientAsync_({ client: 'PublisherClient' })) as v1.PublisherClient;
        const [answer] = await client.publish(
          { topic: fullTopicName(topic, pubsub.projectId), messages: given },
          { timeout: publishTimeoutMs },
        );
        return answer.messageIds ?? [];
      } catch (error) {
        throw publishError(error, topic);
      }
    },
  };
}

/** @throws MALFORMED_MESSAGE */
function checkedRequest(topic: unknown, messages: unknown): OutgoingMessage[] {
  checkedText(topic, 'topic');
  if (!Array.isArray(messages)) throw malformed(`messages is of type ${typeNameOf(messages)}; it must be a list`);
  return messages.map(checkedMessage);
}

function publishError(error: unknown, topic: string): ToolkitError {
  // A missing topic or permission may be there later, so it is no refusal.
  const isRefused = codeOf(error) === grpcCode.invalidArgument || unwritable.test(textOf(error));
  // An error without a code is never about the message, which was checked: the client is closed or has no credentials.
  return isRefused
    ? new ToolkitError('REFUSED', `topic ${topic} refused the message: ${textOf(error)}`, error)
    : new ToolkitError('SERVICE_UNAVAILABLE', `publishing to ${topic}: ${textOf(error)}`, error);
}
