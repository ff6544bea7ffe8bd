import type { PullFault } from '../../shared/transports/pull-connection.ts';

/** What deduplication would have caught, counted by shadow mode in this process since `subscribe`. */
export type ShadowCounts = {
  /** Duplicates that would have been acked without running the handler. */
  readonly duplicates: number;
  /** Messages that reused a key with different content, and would have become dead letters. */
  readonly conflicts: number;
  /** Handler runs for messages whose `key` or `fingerprint` failed, and that would have become dead letters. */
  readonly malformed: number;
};

/** The state of one subscription in this process. */
export type SubscriptionHealth = {
  readonly name: string;
  /** True while the state is `running` or `paused`. */
  readonly ok: boolean;
  /** `gone`: the subscription was deleted. `refused`: Pub/Sub does not let this account pull it. `disconnected`: Pub/Sub cannot be reached. */
  readonly state: 'running' | 'paused' | 'gone' | 'refused' | 'disconnected';
  readonly paused: boolean;
  /** The last error, if `ok` is false. */
  readonly reason?: string;
  /** Present only with `shadow: true`. */
  readonly shadow?: ShadowCounts;
};

/** The result of `ptk.health()`. */
export type Health = {
  /** True while the connection is open and every subscription is `ok`. */
  readonly ok: boolean;
  /** The health of each open subscription. */
  readonly subscriptions: SubscriptionHealth[];
};

export const subscriptionHealthOf = (
  name: string,
  paused: boolean,
  fault: PullFault | undefined,
  shadow: ShadowCounts | undefined,
): SubscriptionHealth => ({ name, ok: !fault, state: paused ? 'paused' : 'running', paused, ...fault, ...(shadow && { shadow }) });

/** Uses in-memory state only, and calls no service. */
export function healthOf(
  running: Iterable<{ readonly controls: { health(): SubscriptionHealth | undefined } }>,
  isClosing: boolean,
): Health {
  const subscriptions = [...running].flatMap(({ controls }) => controls.health() ?? []);
  return { ok: !isClosing && subscriptions.every(({ ok }) => ok), subscriptions };
}
