import { type Context, type Handler, verdictOf } from '../core/delivery.ts';
import { type Result, replayed, resultOf } from '../core/result.ts';

/**
 * Remembers the handler calls of one group that threw or did not ack. Their writes are discarded, so a repeated transaction needs only their result.
 * Calling the handler again would ignore its back-off and attempt limit. A successful call is always repeated, because its writes were rolled back.
 */
export function createUnsuccessfulCalls<Given extends Context>(handle: Handler<Given>) {
  const results = new Map<number, Result>();
  return {
    handlerFor:
      (seq: number): Handler<Given> =>
      async (message, context) => {
        const result = results.get(seq) ?? (await resultOf(async () => verdictOf(await handle(message, context))));
        if (result.status === 'rejected' || verdictOf(result.value).kind !== 'ack') results.set(seq, result);
        return replayed(result);
      },
    /** For a call whose step was stale or could not be rolled back. */
    forget: (seq: number): void => void results.delete(seq),
    /** After a transaction conflict, any call may have read outdated data. */
    forgetAll: (): void => results.clear(),
  };
}
