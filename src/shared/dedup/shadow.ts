import type { Telemetry } from '../core/delivery.ts';
import { fittingKey, hash, logIdsOf } from '../core/message.ts';
import type { Claim } from './decide.ts';
import type { DedupDelivery } from './outcomes.ts';

/** Whether shadow mode runs a message in a transaction despite this decision. */
export const isCaught = ({ kind }: { readonly kind: string }): boolean =>
  kind === 'duplicate' || kind === 'conflict';

/**
 * The idempotency key of such a run. Under the first run's key, what it sends would be dropped or
 * rejected.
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
