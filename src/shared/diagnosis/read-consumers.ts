import type { Queries } from '../store/inspection.ts';

export const mostConsumers = 40;

/** The toolkit's own consumers, which hold no user's keys. */
export const isOwnConsumer = (consumer: string): boolean => /^ptk-(check|delay|release)$/.test(consumer);

/** The known consumers, then those with a cursor, a parked message or a dedup record; 40 at most. */
export async function consumersIn(queries: Queries, known: readonly string[] = []): Promise<readonly string[]> {
  const found = await Promise.all([
    queries.cursorConsumers(mostConsumers),
    parkedConsumers(queries),
    queries.recordConsumers(mostConsumers),
  ]);
  const others = found.flat().filter((consumer) => !isOwnConsumer(consumer));
  return [...new Set([...known, ...others.sort()])].slice(0, mostConsumers);
}

/** A consumer may have parked messages before it has a cursor. */
export async function parkedConsumers(queries: Queries): Promise<readonly string[]> {
  const consumers: string[] = [];
  while (consumers.length < mostConsumers) {
    const [first] = await queries.parkedByDueTime(consumers.at(-1) ?? '', 1);
    if (!first) break;
    consumers.push(first.consumer);
  }
  return consumers;
}
