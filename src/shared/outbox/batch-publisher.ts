import { bisect } from '../core/bisect.ts';
import type { Publisher } from '../core/ports.ts';
import type { SharingClock } from '../core/shared-calls.ts';
import type { Unnumbered } from './decide.ts';
import {
  countThatFits,
  destinationOf,
  isPermanentPublishError,
  publishRequest,
} from './publishing.ts';
import { sharedPublisher } from './shared-publisher.ts';

type Published = { readonly key: string; readonly messageId: string };
type Queued = PromiseWithResolvers<Published> & { readonly entry: Unnumbered };

/**
 * Publishes messages that have no stream, batching those of one event loop turn up to the request
 * limits. Pub/Sub rejects a request as a whole without naming the bad message, so a rejected
 * request is bisected until that message is isolated.
 *
 * The requests of an ordering key are sent one at a time. When one fails, so do the messages that
 * wait behind it; the next message is sent as usual.
 */
export function createBatchPublisher(
  publisher: Publisher,
  clock: SharingClock,
): (message: Unnumbered) => Promise<Published> {
  const shared = sharedPublisher(publisher, clock);
  /** By topic and ordering key. */
  const queues = new Map<string, Queued[]>();

  const send = async (request: readonly Queued[]): Promise<void> => {
    const messageIds = await publishRequest(publisher, request);
    request.forEach(
      ({ entry: { key }, resolve }, index) =>
        void resolve({ key, messageId: messageIds[index] ?? '' }),
    );
  };

  /** Empties the queue, which may grow meanwhile. */
  const publishOrdered = async (place: string, queue: Queued[]): Promise<void> => {
    while (queue.length > 0) {
      const count = countThatFits(queue, ({ entry }) => entry.message);
      const request = queue.splice(0, count);
      await bisect(request, async (part) => {
        try {
          await send(part);
        } catch (error) {
          if (!isPermanentPublishError(error)) {
            for (const { reject } of [...request, ...queue.splice(0)]) reject(error);
            return 'stop';
          }
          if (part.length > 1) return 'split';
          part[0]?.reject(error);
        }
        return 'done';
      });
    }
    queues.delete(place);
  };

  const open = (place: string): Queued[] => {
    const queue: Queued[] = [];
    queues.set(place, queue);
    queueMicrotask(() => void publishOrdered(place, queue));
    return queue;
  };

  return async (entry) => {
    if (entry.message.orderingKey === undefined) {
      const [messageId = ''] = await shared.publish(entry.topic, [entry.message]);
      return { key: entry.key, messageId };
    }
    const queued = { ...Promise.withResolvers<Published>(), entry };
    const place = destinationOf(entry);
    (queues.get(place) ?? open(place)).push(queued);
    return await queued.promise;
  };
}
