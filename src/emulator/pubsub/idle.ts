import type { Time } from '../core/time.ts';

export type IdleParts = {
  readonly time: Time;
  /** The time to live; undefined if the resource never expires. */
  readonly ttlMs: () => number | undefined;
  /** Whether the resource is in continuous use, such as by an open stream. */
  readonly isInUse: () => boolean;
  readonly expired: () => void;
};

/**
 * Calls `expired` once a resource has been unused for its time to live. A use does not reset the
 * timer; the timer re-arms itself on firing if there was a use.
 */
export function idleTimer({ time, ttlMs, isInUse, expired }: IdleParts) {
  let usedAtMs = time.nowMs();
  let cancel = () => {};
  /** Records a use, which restarts the idle period. */
  const touch = () => {
    usedAtMs = time.nowMs();
  };
  const checkIdle = () => {
    const ttl = ttlMs();
    if (ttl === undefined) return;
    if (isInUse()) touch();
    if (usedAtMs + ttl <= time.nowMs()) expired();
    else cancel = time.at(usedAtMs + ttl, checkIdle);
  };
  /** Applies a changed time to live. */
  const follow = () => {
    cancel();
    checkIdle();
  };
  follow();
  return { touch, follow, stop: () => cancel() };
}
