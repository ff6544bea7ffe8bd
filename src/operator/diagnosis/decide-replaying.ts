import { type Cause, missingCauses } from '../../shared/core/diagnosis.ts';
import { hasHeadArrived } from '../../shared/fifo/cursor.ts';
import { rewindOf } from '../../shared/fifo/replay/rewind.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import type { Finding } from './describe.ts';
import type { StreamFacts } from './facts.ts';

/** @param subscriptions those of one consumer; a running replay comes first */
export function replayFactsOf(
  subscriptions: readonly RegisteredSubscription[],
): StreamFacts['replay'] {
  const own =
    subscriptions.find((one) => one.replay) ?? subscriptions.find((one) => one.endedReplay);
  return own && { subscription: own.name || own.consumer, isRunning: own.replay !== undefined };
}

/** A rewound stream looks like each of these until Pub/Sub redelivers its next message. */
const explainedByReplay: readonly Cause[] = [...missingCauses, 'undelivered', 'filtered'];

/** Corrects a stream's finding that was made without regard to a replay. */
export function withReplay(finding: Finding, { cursor, replay }: StreamFacts): Finding {
  const { cause, sequence, epoch } = finding;
  if (!cursor || !replay || !explainedByReplay.includes(cause)) return finding;
  const sinceMs = rewindOf(cursor.record)?.replayMs;
  if (sinceMs === undefined || hasHeadArrived(cursor.record)) return finding;
  return { cause: 'replaying', level: 'waiting', sequence, epoch, sinceMs, replay };
}
