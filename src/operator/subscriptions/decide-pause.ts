import { formatInstant } from '../../shared/core/diagnosis.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';

/** A subscription that receives no messages because somebody has paused it. */
export type Pause = Pick<RegisteredSubscription, 'consumer' | 'topic'> & {
  readonly subscription: string;
  /** `undefined` if only a worker has called its own `pause()`. */
  readonly sinceMs: number | undefined;
};

/** A worker's own pause ends with its process. */
export function pauseOf(registered: RegisteredSubscription): Pause | undefined {
  const { consumer, name, topic, pausedSinceMs: sinceMs, isWorkerPaused, status } = registered;
  const isPaused = sinceMs !== undefined || (isWorkerPaused && status === 'up');
  return isPaused ? { consumer, subscription: name || consumer, topic, sinceMs } : undefined;
}

/** Pub/Sub's default, which is assumed for a subscription that cannot be read. */
const defaultRetentionMs = 7 * 86_400_000;

export type PauseVerdict = Pause & {
  readonly level: 'warning' | 'error';
  /** What is wrong, as a clause about the subscription. */
  readonly summary: string;
  readonly advice: readonly string[];
};

/**
 * A pause becomes an error at half of the retention, which also leaves time for a backlog that is
 * older than the pause.
 */
export function decidePause(
  registered: RegisteredSubscription,
  retentionMs: number | undefined,
  nowMs: number,
): PauseVerdict | undefined {
  const pause = pauseOf(registered);
  if (!pause) return undefined;
  const keptMs = retentionMs ?? defaultRetentionMs;
  const stoppedAtMs = pause.sinceMs ?? registered.activity?.lastHandledAtMs;
  const isUrgent = stoppedAtMs !== undefined && nowMs - stoppedAtMs >= keptMs / 2;
  const assumed = retentionMs === undefined ? ', if it has the default retention of 7 days' : '';
  const expiry =
    stoppedAtMs === undefined
      ? []
      : [
          `Pub/Sub ${nowMs < stoppedAtMs + keptMs ? 'starts to delete' : 'has been deleting'} its backlog ${nowMs < stoppedAtMs + keptMs ? 'by' : 'since'} ${formatInstant(stoppedAtMs + keptMs)}${assumed}.`,
        ];
  const level = isUrgent ? 'error' : 'warning';
  if (pause.sinceMs === undefined)
    return {
      ...pause,
      level,
      summary: `a worker has paused it with subscription.pause()${isUrgent ? `, and no worker has handled a message since ${formatInstant(stoppedAtMs)}` : ''}`,
      advice: [
        ...(isUrgent ? expiry : []),
        'Call subscription.resume() in that worker, or restart it. Other workers are not affected.',
      ],
    };
  const paused = `it has been paused since ${formatInstant(pause.sinceMs)}`;
  return {
    ...pause,
    level,
    summary: isUrgent ? `${paused}, for more than half of its retention` : paused,
    advice: [...expiry, 'Its messages wait until you resume it.'],
  };
}
