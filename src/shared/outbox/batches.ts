import type { Publisher } from '../core/ports.ts';
import type { Unnumbered } from './decide.ts';
import { halvesOf, isHopeless, publishRequest, requestsOf } from './publishing.ts';

type Published = { readonly key: string; readonly messageId: string };
type Waiting = PromiseWithResolvers<Published> & { readonly entry: Unnumbered };

/**
 * Publishes messages without a stream. Those of one turn of the event loop share requests, as far as they fit. The service refuses a request whole and
 * does not say for which message, so of one that was refused each half is tried, down to the message that is meant.
 */
export function createBatches(publisher: Publisher): (message: Unnumbered) => Promise<Published> {
  let waiting: Waiting[] = [];

  const publish = async (request: readonly Waiting[]): Promise<void> => {
    try {
      const messageIds = await publishRequest(publisher, request);
      request.forEach(({ entry: { key }, resolve }, index) => void resolve({ key, messageId: messageIds[index] ?? '' }));
    } catch (error) {
      if (isHopeless(error) && request.length > 1) await Promise.all(halvesOf(request).map(publish));
      else for (const { reject } of request) reject(error);
    }
  };

  return async (entry) => {
    const one = { ...Promise.withResolvers<Published>(), entry };
    waiting.push(one);
    if (waiting.length === 1)
      queueMicrotask(() => {
        const all = waiting;
        waiting = [];
        for (const request of requestsOf(all)) void publish(request);
      });
    return one.promise;
  };
}
