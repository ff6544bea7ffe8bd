import { malformed, ToolkitError, textOf } from '../../core/errors.ts';
import { textWithGrant } from '../../core/grants.ts';
import { checkParts } from '../../core/guards.ts';
import { fullTopicName, type OutgoingMessage } from '../../core/message.ts';
import { checkedMessage, checkedText, typeNameOf } from '../../core/message-limits.ts';
import type { Publisher } from '../../core/ports.ts';
import { codeOf, grpcCode, isUnwritable } from './grpc.ts';
import { type PublishingClient, publisherClientOf, publishingClient } from './pubsub-internals.ts';

/** The client's total timeout for a request, including its own retries. Its default is 600 s. */
const publishTimeoutMs = 15_000;

/** The part of Google's `v1.PublisherClient` that sends one request. */
export type RequestClient = {
  publish(
    request: { topic: string; messages: OutgoingMessage[] },
    options: { timeout: number },
  ): Promise<readonly [{ readonly messageIds?: string[] | null }, ...unknown[]]>;
};

/**
 * Publishes with a connected client, `pubsubPublisher(new PubSub({ projectId, ...keepalive }))`.
 * Each call is one request, so its messages keep their order. Unlike the client's own methods, it
 * leaves `{{projectId}}` in attributes unchanged.
 */
export function pubsubPublisher(pubsub: PublishingClient): Publisher {
  checkParts('pubsubPublisher', { pubsub }, { pubsub: publishingClient });
  return publisherOver(
    () => pubsub.projectId,
    () => publisherClientOf(pubsub),
  );
}

/**
 * Validates each request, sends it through `client`, and maps errors to the toolkit's codes.
 * @param projectId called after `client` has resolved, because Google's client discovers its
 * project while it connects
 */
export function publisherOver(
  projectId: () => string,
  client: () => Promise<RequestClient>,
): Publisher {
  return {
    async publish(topic, messages) {
      // Copied before the first await: the caller may reuse its buffers.
      const given = checkedRequest(topic, messages);
      try {
        const connected = await client();
        const request = { topic: fullTopicName(topic, projectId()), messages: given };
        const [answer] = await connected.publish(request, { timeout: publishTimeoutMs });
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
  if (!Array.isArray(messages))
    throw malformed(`messages is of type ${typeNameOf(messages)}; it must be a list`);
  return messages.map(checkedMessage);
}

function publishError(error: unknown, topic: string): ToolkitError {
  // A missing topic or permission may be fixed later, so those errors are retryable.
  const isRefused = codeOf(error) === grpcCode.invalidArgument || isUnwritable(error);
  // An error without a code is never about the message, which was already validated. Such an error
  // means that the client is closed or has no credentials.
  return isRefused
    ? new ToolkitError('REFUSED', `topic ${topic} refused the message: ${textOf(error)}`, error)
    : new ToolkitError(
        'SERVICE_UNAVAILABLE',
        `publishing to ${topic}: ${textWithGrant(error, 'pubsub.publisher')}`,
        error,
      );
}
