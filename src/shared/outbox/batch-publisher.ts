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
 * Sends calls as one request, and settles each. A request is rejected as a whole, without naming
 * the bad message, so it is bisected until only that call fails. A retryable error fails all
 * remaining calls, and takes those `behind` from their queue to fail them too.
 */
export const sendInOrder = <Call, Result>(
  calls: readonly (Call & PromiseWithResolvers<Result>)[],
  send: (part: readonly Call[]) => Promise<readonly Result[]>,
  behind: PromiseWithResolvers<Result>[] = [],
) =>
  bisect(calls, async (part) => {
    try {
      for (const [index, result] of (await send(part)).entries()) part[index]?.resolve(result);
    } catch (error) {
      if (!isPermanentPublishError(error)) {
        for (const { reject } of [...calls, ...behind.splice(0)]) reject(error);
        return 'stop';
      }
      if (part.length > 1) return 'split';
      part[0]?.reject(error);
    }
    return 'done';
  });

/**
 * Publishes messages that have no stream, batching those of one event loop turn up to the request
 * limits.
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

  const send = async (request: readonly Queued[]): Promise<Published[]> => {
    const messageIds = await publishRequest(publisher, request);
    return request.map(({ entry: { key } }, index) => ({
      key,
      messageId: messageIds[index] ?? '',
    }));
  };

  /** Empties the queue, which may grow meanwhile. */
  const publishOrdered = async (place: string, queue: Queued[]): Promise<void> => {
    while (queue.length > 0) {
      const count = countThatFits(queue, ({ entry }) => entry.message);
      await sendInOrder(queue.splice(0, count), send, queue);
    }
    queues.delete(place);
  };

  return async (entry) => {
    if (entry.message.orderingKey === undefined) {
      const [messageId = ''] = await shared.publish(entry.topic, [entry.message]);
      return { key: entry.key, messageId };
    }
    const queued = { ...Promise.withResolvers<Published>(), entry };
    const place = destinationOf(entry);
    const queue = queues.get(place) ?? [];
    if (!queues.has(place)) queueMicrotask(() => void publishOrdered(place, queue));
    queues.set(place, queue);
    queue.push(queued);
    return await queued.promise;
  };
}
