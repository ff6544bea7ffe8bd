import { type PullParts, startSharedPull } from '../shared/backends/transports/pull.ts';
import { checkedParts, checkHandler } from '../shared/core/guards.ts';

export type Pull = {
  /**
   * Stops receiving, nacks messages that have not started, and waits for running handlers. After
   * `timeoutMs` (by default the `closeTimeoutMs` option) their signals abort. Handlers still
   * running a second later are abandoned and their messages nacked. Repeated calls return the same
   * promise.
   */
  close(within?: { readonly timeoutMs?: number }): Promise<void>;
};

/**
 * Starts a streaming pull that handles up to `concurrency` messages at a time and acks or nacks
 * each delivery exactly once. On a subscription with message ordering, the messages of an ordering
 * key run one at a time, and none overtakes a nacked message.
 *
 * ```ts
 * const subscription = pubsub.subscription('orders');
 * const pull = startPull({ subscription, handle: dedup(handler), deadLetters, system, log });
 * process.once('SIGTERM', () => pull.close());
 * ```
 *
 * The client extends a delivery's ack deadline while it waits for a slot and while it runs. If the
 * extension ends, Pub/Sub may redeliver the message, so the delivery is never acked. A waiting
 * delivery is then nacked immediately. A running handler's signal aborts, and its slot is released
 * after 60 s even if the handler continues.
 */
export function startPull(parts: PullParts): Pull {
  parts = checkedParts('startPull', parts, {
    subscription: 'subscription',
    deadLetters: 'deadLetters',
  });
  checkHandler('startPull', parts.handle);
  return { close: startSharedPull(parts).close };
}
