import { getWithRetries, type ReadingParts } from '../core/records.ts';
import type { Executor } from '../execution/executor.ts';
import type { Outcome } from '../execution/job.ts';
import type { DedupRecord } from './decide.ts';
import { isDeferrable } from './decide-deferral.ts';
import type { RunKey } from './key-delivery.ts';
import type { KeyRunEnd } from './run.ts';
import type { OwnLease } from './worker-lease.ts';

/** A duplicate costs a transaction, so keys are read first for this long after each duplicate. */
const readFirstMs = 10_000;

/** Whether another run had the key, so that this run has no outcome of its own. */
const hasMissed = (end: KeyRunEnd<Outcome>): boolean =>
  end.kind === 'ended' && end.wasTakenOver === true && !end.ended.value.job;

/** Runs new keys without writing their claims first, while the worker's lease covers them. */
export function deferringClaims(
  run: RunKey,
  records: ReadingParts<DedupRecord>,
  lease: OwnLease,
  { isBatched, readsFence }: Executor,
): RunKey {
  const { clock } = records.system;
  let readsUntilMs = 0;

  const runDeferred: RunKey = async (delivery) => {
    // One duplicate would split a batch.
    const readsFirst = isBatched || clock.monotonicMs() < readsUntilMs;
    const found = readsFirst ? await getWithRetries(records, delivery.documentId) : undefined;
    delivery.isDeferred = !found;
    const end = await run(delivery, found);
    if (found || hasMissed(end)) readsUntilMs = clock.monotonicMs() + readFirstMs;
    // The message of a stream has already lost its place in its batch.
    if (found || !hasMissed(end) || delivery.turn) return end;
    return run(Object.assign(delivery, { isDeferred: false, running: undefined, job: undefined }));
  };

  return async (delivery, seen) => {
    const { claim, message, context } = delivery;
    // Without a claim, only the clock would make a fence grow after a crash.
    if (readsFence() || !isDeferrable(claim, message, context)) return run(delivery, seen);
    const isCovered = lease.covers(message);
    if (isCovered) lease.beginRun();
    try {
      const end = await (isCovered ? runDeferred : run)(delivery, seen);
      if (end.kind === 'ended' && end.ended.value.kind === 'done') lease.countCommit();
      return end;
    } finally {
      if (isCovered) lease.endRun();
    }
  };
}
