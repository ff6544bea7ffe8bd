import type { Telemetry } from '../core/delivery.ts';
import { nackRunningDuplicate } from '../core/delivery.ts';
import { fittingKey, hash, logIdsOf } from '../core/message.ts';
import { outcomeOf } from '../execution/decide.ts';
import { type Claim, isDuplicateOrConflict } from './decide.ts';
import { waitForRun } from './join.ts';
import type { KeyMode, RunUnclaimed } from './key-delivery.ts';
import type { KeySteps } from './key-layer-parts.ts';
import type { DedupDelivery } from './verdicts.ts';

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

/**
 * Runs the messages that deduplication would have stopped, and counts them.
 * @param compares see `KeyLayerOptions.comparesInShadow`
 */
export function shadowMode(
  enforcing: KeyMode,
  { strategy: { commitsRecord }, telemetry, parts }: KeySteps,
  run: RunUnclaimed,
  compares: boolean,
): KeyMode {
  return {
    ...enforcing,
    onLocalDuplicate({ turn, context }, first, { claim, startOver }) {
      if (turn || !compares) return claim();
      return waitForRun(parts.system.clock, context, first.outcome).then((ended) =>
        ended ? startOver() : outcomeOf(nackRunningDuplicate()),
      );
    },
    async onRefusal(delivery, refusal) {
      const mayRun = commitsRecord ? isDuplicateOrConflict(refusal) : refusal.kind !== 'waiting';
      if (!mayRun) return enforcing.onRefusal(delivery, refusal);
      reportShadowed(telemetry, refusal.kind, delivery);
      const { claim } = delivery;
      return (await run(delivery, commitsRecord ? shadowKeyOf(claim) : claim.key)).value;
    },
    onTakenOver: (outcome) => outcome,
  };
}
