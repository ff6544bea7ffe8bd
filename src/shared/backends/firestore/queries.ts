import type { Query, QuerySnapshot } from '@google-cloud/firestore';
import { recordsRead } from '../records-read.ts';
import { limitOf, observingResume, withOrderFields } from './internals.ts';

export type QueryResult = Pick<QuerySnapshot, 'docs' | 'readTime'>;

/**
 * Runs a query. Use it instead of `query.get()`, because the client resumes a broken response stream
 * with two faults:
 *
 * - If the query does not select a field that it is ordered by, the client throws an error that no
 *   caller can catch, and the process ends.
 * - The client miscalculates the remaining limit. It counts progress reports as documents, so a
 *   caller would take a short page for the last page. Version 7 also treats a limit of 0 as no limit.
 */
export async function runQuery(query: Query): Promise<QueryResult> {
  const resumable = withOrderFields(query);
  const limit = limitOf(query);
  const result = await (limit === undefined ? resumable.get() : runLimited(resumable, limit));
  recordsRead.publish(result.docs.length);
  return result;
}

async function runLimited(query: Query, limit: number): Promise<QueryResult> {
  let wasResumed = false;
  const { docs, readTime } = await observingResume(query, () => {
    wasResumed = true;
  }).get();
  const [last, missing] = [docs.at(-1), limit - docs.length];
  if (!wasResumed || !last) return { docs, readTime };
  if (missing <= 0) return { docs: docs.slice(0, limit), readTime };
  const rest = await runLimited(query.startAfter(last).limit(missing), missing);
  // The rest is read later, so a document that has changed its position may appear again.
  const ids = new Set(docs.map(({ id }) => id));
  if (rest.docs.some(({ id }) => ids.has(id))) return runLimited(query, limit);
  return { docs: [...docs, ...rest.docs], readTime };
}
