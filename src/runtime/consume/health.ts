import type { Admission } from '../../shared/execution/admission.ts';

/**
 * What deduplication would have caught, counted by shadow mode in this process since `subscribe`.
 */
export type ShadowCounts = {
  /** Duplicates that would have been acked without running the handler. */
  readonly duplicates: number;
  /** Messages that reused a key with different content, and would have become dead letters. */
  readonly conflicts: number;
  /**
   * Handler runs for messages whose `key` or `fingerprint` failed, and that would have become dead
   * letters.
   */
  readonly malformed: number;
};

/** The state of one subscription in this process. */
export type SubscriptionHealth = {
  readonly name: string;
  /** True while the state is `running`, `paused` or `stalled`. */
  readonly ok: boolean;
  /**
   * `stalled` and `hung`: every slot has a slow or a hung handler (`docs/reference/diagnoses.md`). `gone`: the
   * subscription was deleted. `refused`: Pub/Sub does not let this account pull it, or a late
   * look-up found incompatible settings. `disconnected`: Pub/Sub cannot be reached.
   */
  readonly state: 'running' | 'paused' | 'stalled' | 'hung' | 'gone' | 'refused' | 'disconnected';
  readonly paused: boolean;
  /** What is wrong, unless the state is `running` or `paused`. */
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

/** `slowMs`: the lease. `hungMs`: the time limit of a call. */
export type HealthLimits = {
  readonly slots: number;
  readonly slowMs: number;
  readonly hungMs: number;
};

/**
 * Slow handlers may be legitimate, and a liveness probe would kill them. So only handlers that
 * should have stopped make a subscription unhealthy.
 */
export function slotStateOf(
  { running, abandoned }: Admission['calls'],
  { slots, slowMs, hungMs }: HealthLimits,
  nowMs: number,
): Pick<SubscriptionHealth, 'ok' | 'state' | 'reason'> {
  const calls = running.size + abandoned.size >= slots ? [...running] : [];
  const overdue = calls.filter(
    ({ sinceMs, isAborted }) => nowMs - sinceMs >= hungMs || isAborted(),
  );
  // The attempts of one message count once.
  const hung = new Set([...abandoned, ...overdue].map(({ messageId }) => messageId)).size;
  if (hung >= slots)
    return {
      ok: false,
      state: 'hung',
      reason: `handler calls that should have stopped: ${hung}; pass the signal to what they await`,
    };
  if (calls.filter(({ sinceMs }) => nowMs - sinceMs >= slowMs).length < slots)
    return { ok: true, state: 'running' };
  return {
    ok: true,
    state: 'stalled',
    reason: `every slot has been busy with one call for over ${slowMs} ms; set timeoutMs if handlers can hang`,
  };
}

/** Uses in-memory state only, and calls no service. */
export function healthOf(
  running: Iterable<{ readonly controls: { health(): SubscriptionHealth | undefined } }>,
  isClosing: boolean,
): Health {
  const subscriptions = [...running].flatMap(({ controls }) => controls.health() ?? []);
  return { ok: !isClosing && subscriptions.every(({ ok }) => ok), subscriptions };
}
