import type { Clock } from '../../core/ports.ts';

const longestWaitMs = 100;

/**
 * Units end one at a time, so each would check for a parked successor alone, and the next delivery in
 * its slot would read its cursor alone. While other units wait for a connection, those that have
 * ended therefore wait for each other.
 * @param queued how many units wait for a connection. The wait ends once as many have ended
 */
export function gatheringChecks(clock: Clock, queued: () => number): () => Promise<void> {
  const waiting: (() => void)[] = [];
  let cancel = () => {};
  const endWait = () => {
    cancel();
    for (const resolve of waiting.splice(0)) resolve();
  };
  return () =>
    new Promise((resolve) => {
      if (waiting.push(resolve) >= queued()) endWait();
      else if (waiting.length === 1) cancel = clock.after(longestWaitMs, endWait);
    });
}
