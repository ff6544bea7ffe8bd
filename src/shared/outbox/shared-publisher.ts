import type { OutgoingMessage } from '../core/message.ts';
import { sizeOf } from '../core/message-limits.ts';
import type { Publisher } from '../core/ports.ts';
import { type SharingClock, shareCalls } from '../core/shared-calls.ts';
import { isPermanentPublishError, requestLimits } from './publishing.ts';

type Messages = readonly OutgoingMessage[];

/**
 * Lets the requests for one topic that are made at the same moment share a call. Each is still
 * published whole and in its order. A refused call is bisected, so only the request at fault fails.
 * Requests with an ordering key go alone, because Pub/Sub refuses two keys in one call.
 */
export function sharedPublisher(publisher: Publisher, clock: SharingClock): Publisher {
  /** The topics that have a request in flight. */
  const byTopic = new Map<
    string,
    { readonly publish: (messages: Messages) => Promise<readonly string[]>; pending: number }
  >();

  const sharingFor = (topic: string) =>
    shareCalls({
      clock,
      limits: requestLimits,
      isDueToOne: isPermanentPublishError,
      sizeOf: (messages: Messages) => ({
        items: messages.length,
        bytes: messages.reduce((sum, one) => sum + sizeOf(one), 0),
      }),
      sendAlone: (messages) => publisher.publish(topic, messages),
      async sendTogether(requests) {
        const messageIds = [...(await publisher.publish(topic, requests.flat()))];
        return requests.map(({ length }) => ({ response: messageIds.splice(0, length) }));
      },
    });

  return {
    async publish(topic, messages) {
      if (messages.some(({ orderingKey }) => orderingKey))
        return await publisher.publish(topic, messages);
      const shared = byTopic.getOrInsertComputed(topic, () => ({
        publish: sharingFor(topic),
        pending: 0,
      }));
      shared.pending += 1;
      try {
        return await shared.publish(messages);
      } finally {
        shared.pending -= 1;
        if (shared.pending === 0) byTopic.delete(topic);
      }
    },
  };
}
