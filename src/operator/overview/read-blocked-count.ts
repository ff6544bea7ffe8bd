import type { OfConsumer, Queries, Waiting } from '../../shared/backends/store/inspection.ts';
import { blockedStreamsIn } from '../diagnosis/read-blocked.ts';
import { isAny } from './decide.ts';
import { budgetOf } from './decide-budget.ts';

/**
 * Counts the streams that need attention: those that `listBlocked` lists. It costs one read if
 * no stream is stopped.
 *
 * The index also has the streams that continue in a newer epoch by themselves. They are subtracted
 * page by page, until a page has none. So one of them counts only behind a whole page of streams
 * that do need an operator.
 * @returns `undefined` if the index is missing. `sinceMs` covers both kinds of stream
 * @throws STORE_UNAVAILABLE
 */
export async function readBlockedCount(
  queries: Queries,
  reads: number,
  of?: OfConsumer,
): Promise<Waiting | undefined> {
  const { limit, blockedPage, mostBlocked } = budgetOf(reads);
  const stopped = await queries.countBlocked(limit, of);
  if (!isAny(stopped)) return stopped;
  let [blocked, continuing] = [0, 0];
  let after: string | undefined;
  while (blocked + continuing < mostBlocked) {
    const { rows, next } = await queries.blocked(blockedPage, after, of);
    const found = blockedStreamsIn(rows).length;
    blocked += found;
    continuing += rows.length - found;
    if (next === undefined || found === rows.length)
      return { ...stopped, count: Math.max(stopped.count - continuing, blocked) };
    after = next;
  }
  return { ...stopped, count: blocked, isMore: true };
}
