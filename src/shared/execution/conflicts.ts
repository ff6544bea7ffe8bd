import type { LayerParts } from '../core/delivery.ts';
import { jittered } from '../core/time.ts';
import type { Permit } from './admission.ts';
import {
  type ContentionCount,
  conflictPauseMs,
  contentionCountMs,
  contentionWarningGapMs,
  isContentionLasting,
  mostConflicts,
} from './decide-contention.ts';

/**
 * @returns a function that repeats a handler's transaction after a conflict, and resolves to
 * `contended` if every try conflicts. It warns if contention lasts.
 */
export function createConflictRetries({ consumer, system, log }: LayerParts) {
  let count: ContentionCount | undefined;
  let warnedAtMs = Number.NEGATIVE_INFINITY;

  const note = (hasConflicted: boolean, hasWaited: boolean) => {
    if (!count && !hasConflicted) return;
    const nowMs = system.clock.monotonicMs();
    count = {
      sinceMs: count?.sinceMs ?? nowMs,
      transactions: (count?.transactions ?? 0) + 1,
      conflicts: (count?.conflicts ?? 0) + Number(hasConflicted),
      delayed: (count?.delayed ?? 0) + Number(hasConflicted || hasWaited),
    };
    if (nowMs - count.sinceMs < contentionCountMs) return;
    const ended = count;
    count = undefined;
    // After an idle period the count is about an earlier burst.
    const isCurrent = hasConflicted || hasWaited;
    if (!isCurrent || !isContentionLasting(ended) || nowMs - warnedAtMs < contentionWarningGapMs)
      return;
    warnedAtMs = nowMs;
    log.warn(
      { consumer, transactions: ended.transactions, conflicts: ended.conflicts },
      'transactions keep conflicting, which limits throughput: spread the writes over more documents or rows, or handle the messages in batches',
    );
  };

  return async <T>(permit: Permit, transact: () => Promise<T | 'contended'>) => {
    for (let tries = 1; ; tries++) {
      const result = await transact();
      note(result === 'contended', permit.hasWaitedForTurn);
      if (result !== 'contended') return result;
      permit.conflicted();
      if (tries === mostConflicts) return result;
      await permit.waitToRepeat(jittered(system, conflictPauseMs(tries)));
    }
  };
}
