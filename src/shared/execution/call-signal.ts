import { recheckOnRead } from '../core/delivery.ts';

/**
 * Makes the signal of a handler call follow the signal of its deliveries and leases.
 *
 * The handler must not get a signal from `AbortSignal.any`. Node keeps such a signal in memory for
 * as long as it has a listener, and many client libraries never remove their listeners.
 * @returns a function that unlinks the signals
 */
export function forwardAborts(source: AbortSignal, target: AbortController): () => void {
  const link: { source?: AbortSignal | undefined } = { source };
  const forward = () => {
    const { source: linked } = link;
    if (!linked?.aborted) return;
    // `abort` may read the signal, which would call this function again.
    unlink();
    target.abort(linked.reason);
  };
  const unlink = () => {
    link.source?.removeEventListener('abort', forward);
    link.source = undefined;
  };
  source.addEventListener('abort', forward);
  recheckOnRead(target.signal, forward);
  forward();
  return unlink;
}
