import { ack, type Verdict } from '../core/delivery.ts';
import type { Action } from './decide-action.ts';

const ackReasons = {
  store: 'scheduled',
  park: 'parked',
  block: 'parked',
  deadLetter: 'skipped',
} as const;

/** Each function saves the message durably, and resolves to false if it cannot. */
type Destinations = Partial<Record<keyof typeof ackReasons, () => Promise<boolean>>>;

/**
 * Performs an action. A message that is not done is acked only after it is saved elsewhere.
 * @returns the verdict for the transport, which publishes a dead letter that has no destination here
 */
export async function finish(
  { kind, verdict, isCopy }: Action,
  destinations: Destinations,
): Promise<Verdict> {
  if (kind === 'ack' || kind === 'nack') return verdict;
  const isSaved = await destinations[kind]?.();
  return isSaved && !isCopy ? ack(ackReasons[kind]) : verdict;
}
