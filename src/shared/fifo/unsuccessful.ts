import { type Context, type Handler, verdictOf } from '../core/delivery.ts';

/**
 * Remembers the handler calls of one group that threw or did not ack. Their writes are discarded, so a repeated transaction needs only their result.
 * Calling the handler again would ignore its back-off and attempt limit. A successful call is always repeated, because its writes were rolled back.
 */
export function createUnsuccessfulCalls<Given extends Context>(handle: Handler<Given>) {
  const results = new Map<number, () => unknown>();
  return {
    handlerFor:
      (seq: number): Handler<Given> =>
      async (message, context) => {
        const known = results.get(seq);
        if (known) return known();
        try {
          const verdict = verdictOf(await handle(message, context));
          if (verdict.kind !== 'ack') results.set(seq, () => verdict);
          return verdict;
        } catch (error) {
          results.set(seq, () => Promise.reject(error));
          throw error;
        }
      },
    /** For a call whose step was stale or could not be rolled back. */
    forget: (seq: number): void => void results.delete(seq),
    /** After a transaction conflict, any call may have read outdated data. */
    forgetAll: (): void => results.clear(),
  };
}
