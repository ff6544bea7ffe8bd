import type { Telemetry } from '../core/delivery.ts';
import { fittingKey, hash, logIdsOf } from '../core/message.ts';
import type { Claim } from './decide.ts';
import type { DedupDelivery } from './outcomes.ts';

/**
 * The idempotency key of a duplicate or conflict that shadow mode runs. Under the first run's key,
 * the messages that it sends would be dropped or rejected.
 */
export const shadowKeyOf = ({ key, runId }: Claim): string =>
  fittingKey(`${key}~${hash(runId).slice(0, 16)}`);

export function reportShadowed(
  { count, log }: Telemetry,
  reason: string,
  { claim: { key }, message }: DedupDelivery,
): void {
  count('ptk.dedup.shadowed', { reason });
  log.info({ key, ...logIdsOf(message), reason }, 'would not have run');
}
