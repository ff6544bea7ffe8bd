import type { PullFault } from '../shared/transports/pull-connection.ts';

/** What shadow mode would have caught in this process since `subscribe`. */
export type ShadowCounts = {
  /** Copies that would have been acked without a run. */
  readonly duplicates: number;
  /** Messages with a used key and other content, which would have been dead letters. */
  readonly conflicts: number;
  /** Runs of messages for which `key` or `fingerprint` failed, which would have been dead letters. */
  readonly malformed: number;
};

/** The state of one subscription in this process. */
export type SubscriptionHealth = {
  readonly name: string;
  /** True while it is `running` or `paused`. */
  readonly ok: boolean;
  /** `gone`: deleted. `refused`: Pub/Sub does not let this account pull it. `disconnected`: Pub/Sub cannot be reached. */
  readonly state: 'running' | 'paused' | 'gone' | 'refused' | 'disconnected';
  readonly paused: boolean;
  /** The last error, if it is not `ok`. */
  readonly reason?: string;
  /** Only with `shadow: true`. */
  readonly shadow?: ShadowCounts;
};

/** The result of `ptk.health()`. */
export type Health = {
  /** True while the connection is open and every subscription is `ok`. */
  readonly ok: boolean;
  /** Those that are not closed. */
  readonly subscriptions: SubscriptionHealth[];
};

export const subscriptionHealthOf = (
  name: string,
  paused: boolean,
  fault: PullFault | undefined,
  shadow: ShadowCounts | undefined,
): SubscriptionHealth => ({ name, ok: !fault, state: paused ? 'paused' : 'running', paused, ...fault, ...(shadow && { shadow }) });

/** Reads what the pulls know already, and calls no service. */
export function healthOf(
  running: Iterable<{ readonly controls: { health(): SubscriptionHealth | undefined } }>,
  isClosing: boolean,
): Health {
  const subscriptions = [...running].flatMap(({ controls }) => controls.health() ?? []);
  return { ok: !isClosing && subscriptions.every(({ ok }) => ok), subscriptions };
}
