import { ack } from '../core/delivery.ts';
import { getWithRetries, type ReadingParts } from '../core/records.ts';
import { outcomeOf } from '../execution/decide.ts';
import { type DedupRecord, decideClaim } from './decide.ts';
import type { KeyDelivery, RunKey } from './key-delivery.ts';

/**
 * For the low-level inbox, whose transaction reads the dedup record itself. A key without an attempt
 * limit then needs no claim.
 */
export function withoutClaims(run: RunKey, records: ReadingParts<DedupRecord>): RunKey {
  const isDoneByDuplicate = async ({ documentId, claim }: KeyDelivery) =>
    decideClaim(await getWithRetries(records, documentId), claim).kind === 'duplicate';

  const runOptimistic: RunKey = async (delivery, seen) => {
    const end = await run(delivery, seen);
    const { job, claim, isOptimistic, recordInCursor } = delivery;
    if (!isOptimistic) return end;
    if (job?.isOutdated) {
      // The transaction has found a record. If it could not read that record, only a claim decides.
      const { found } = job;
      Object.assign(delivery, { running: undefined, job: undefined, isOptimistic: Boolean(found) });
      if (!recordInCursor) claim.seenAtMs = Math.max(claim.seenAtMs, records.system.clock.nowMs());
      return runOptimistic(delivery, found);
    }
    // A duplicate may have committed while this run failed.
    if (end.kind !== 'ended' || !end.wasTakenOver || !(await isDoneByDuplicate(delivery)))
      return end;
    return { kind: 'ended', ended: { value: outcomeOf(ack('duplicate')), state: 'dropped' } };
  };

  return (delivery, seen) => {
    delivery.isOptimistic = delivery.claim.maxAttempts === 0;
    return runOptimistic(delivery, seen);
  };
}
