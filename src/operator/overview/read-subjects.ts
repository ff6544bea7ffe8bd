import type { Queries } from '../../shared/backends/store/inspection.ts';
import type { Registry } from '../../shared/registry/registry.ts';
import type { Sources } from '../diagnosis/sources.ts';
import { isOwnConsumer } from '../names/read-consumers.ts';
import { consumerOfPage, type OverviewSubject, subjectsOf } from './decide.ts';

export const mostSubjectsInPage = 50;

/**
 * One page of the registered subscriptions, and of the other consumers in the database. Each takes
 * two reads.
 * @param after the `next` of the previous page
 * @throws STORE_UNAVAILABLE; MALFORMED_MESSAGE for an `after` that no page returned
 */
export async function readSubjects(
  { consumers = [] }: Sources,
  queries: Queries,
  { subscriptions }: Registry,
  size: number,
  after?: string,
): Promise<{ readonly subjects: readonly OverviewSubject[]; readonly next: string | undefined }> {
  const afterConsumer = after === undefined ? undefined : consumerOfPage(after);
  const found = await Promise.all([
    queries.cursorConsumers(size + 1, afterConsumer),
    queries.recordConsumers(size + 1, afterConsumer),
  ]);
  const all = subjectsOf(subscriptions, [...found.flat(), ...consumers], after);
  const page = all.slice(0, size);
  return {
    subjects: page.filter(({ consumer, registered }) => registered || !isOwnConsumer(consumer)),
    next: all.length > size ? page.at(-1)?.id : undefined,
  };
}
