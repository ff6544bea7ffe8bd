import type { Publisher } from '../core/ports.ts';
import type { Unnumbered } from './decide.ts';
import { halvesOf, isHopeless, publishRequest, requestsOf } from './publishing.ts';

type Published = { readonly key: string; readonly messageId: string };
type Queued = PromiseWithResolvers<Published> & { readonly entry: Unnumbered };

/**
 * Publishes messages that have no stream, batching those of one event loop turn up to the request limits. Pub/Sub rejects a request as a whole without naming
 * the bad message, so a rejected request is bisected until that message is isolated.
 */
export function createBatches(publisher: Publisher): (message: Unnumbered) => Promise<Published> {
  let queue: Queued[] = [];

  const publish = async (request: readonly Queued[]): Promise<void> => {
    try {
      const messageIds = await publishRequest(publisher, request);
      request.forEach(({ entry: { key }, resolve }, index) => void resolve({ key, messageId: messageIds[index] ?? '' }));
    } catch (error) {
      if (isHopeless(error) && request.length > 1) await Promise.all(halvesOf(request).map(publish));
      else for (const { reject } of request) reject(error);
    }
  };

  return async (entry) => {
    const queued = { ...Promise.withResolvers<Published>(), entry };
    queue.push(queued);
    if (queue.length === 1)
      queueMicrotask(() => {
        const batch = queue;
        queue = [];
        for (const request of requestsOf(batch)) void publish(request);
      });
    return queued.promise;
  };
}
