import type { CursorTurn } from '../../dedup/strategy.ts';
import type { FifoLayer } from '../options.ts';
import type { StreamItem } from '../stream-item.ts';
import type { Turn } from './claim.ts';

/**
 * Lets the first attempt at each message use the cursor instead of a dedup record (protocol 6.5).
 */
export function createCursorCompletions(
  { commitEvery, consumer, dedup }: FifoLayer,
  { lease, before }: Turn,
  touched: number,
) {
  let begun = touched;
  let unrecorded: { readonly record: (() => Promise<unknown>) | undefined } | undefined;
  const recordInCursor: CursorTurn['recordInCursor'] = (record) => {
    unrecorded = { record };
  };
  return {
    turnOf({ arrival, position }: StreamItem): CursorTurn | undefined {
      const { seq } = position;
      // Protection: the cursor replaces the dedup record only for the first run.
      const isFirst = seq > begun;
      begun = Math.max(begun, seq);
      unrecorded = undefined;
      const { tried, ousted } = lease.record();
      if (
        commitEvery > 1 ||
        dedup.executor.isBatched ||
        dedup.rules.consumer !== consumer ||
        tried?.seq !== seq
      )
        return undefined;
      const other = ousted?.findLast(({ key }) => key === arrival.key);
      return {
        sinceMs: tried.sinceMs,
        recordInCursor: isFirst ? recordInCursor : undefined,
        busyMs: other ? other.untilMs - (before?.nowMs ?? 0) : 0,
      };
    },
    isUnrecorded: () => unrecorded !== undefined,
    /**
     * Writes the dedup record if the cursor did not move. Otherwise the message would run again.
     */
    record: async () => void (await unrecorded?.record?.()),
  };
}
