import type { Publisher } from '../core/ports.ts';
import type { Unnumbered } from './decide.ts';
import { fitting, halvesOf, isHopeless, placeOf, publishRequest, requestsOf } from './publishing.ts';

type Published = { readonly key: string; readonly messageId: string };
type Queued = PromiseWithResolvers<Published> & { readonly entry: Unnumbered };

/**
 * Publishes messages that have no stream, batching those of one event loop turn up to the request limits. Pub/Sub rejects a request as a whole without naming
 * the bad message, so a rejected request is bisected until that message is isolated.
 *
 * The requests of an ordering key are sent one at a time. When one fails, so do the messages that wait behind it; the next message is sent as usual.
 */
export function createBatches(publisher: Publisher): (message: Unnumbered) => Promise<Published> {
  /** By topic and ordering key. */
  const queues = new Map<string, Queued[]>();

  const send = async (request: readonly Queued[]): Promise<void> => {
    const messageIds = await publishRequest(publisher, request);
    request.forEach(({ entry: { key }, resolve }, index) => void resolve({ key, messageId: messageIds[index] ?? '' }));
  };

  const publishUnordered = (request: readonly Queued[]): Promise<unknown> =>
    send(request).catch(async (error: unknown) => {
      if (isHopeless(error) && request.length > 1) await Promise.all(halvesOf(request).map(publishUnordered));
      else for (const { reject } of request) reject(error);
    });

  /** Empties the queue, which may grow meanwhile. */
  const publishOrdered = async (place: string, queue: Queued[]): Promise<void> => {
    const halves: Queued[][] = [];
    while (halves.length > 0 || queue.length > 0) {
      const count = fitting(queue, ({ entry }) => entry.message);
      const request = halves.shift() ?? queue.splice(0, count);
      try {
        await send(request);
      } catch (error) {
        if (isHopeless(error) && request.length > 1) {
          halves.unshift(...halvesOf(request));
          continue;
        }
        const behind = isHopeless(error) ? [] : [...halves.splice(0).flat(), ...queue.splice(0)];
        for (const { reject } of [...request, ...behind]) reject(error);
      }
    }
    queues.delete(place);
  };

  const open = (place: string, isOrdered: boolean): Queued[] => {
    const queue: Queued[] = [];
    queues.set(place, queue);
    queueMicrotask(() => {
      if (isOrdered) return void publishOrdered(place, queue);
      queues.delete(place);
      for (const request of requestsOf(queue)) void publishUnordered(request);
    });
    return queue;
  };

  return (entry) => {
    const queued = { ...Promise.withResolvers<Published>(), entry };
    const place = placeOf(entry);
    (queues.get(place) ?? open(place, entry.message.orderingKey !== undefined)).push(queued);
    return queued.promise;
  };
}
