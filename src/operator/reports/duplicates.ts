import type { DuplicatesRow, LimitedRows } from '../../shared/backends/store/inspection.ts';
import { consumerIn } from '../../shared/core/message.ts';
import { isReadable } from '../../shared/core/records.ts';
import { hourMs, hourOf } from '../../shared/delay/status.ts';
import type { ReadResult, Sources } from '../diagnosis/sources.ts';

/**
 * The duplicates of the hour that begins at `hourAtMs`, by the kinds of the metric
 * `ptk.dedup.duplicates`.
 */
export type DuplicatesHour = {
  readonly hourAtMs: number;
  readonly consumer: string;
  readonly counts: Readonly<Record<string, number>>;
};

const mostCounters = 200;

/**
 * The duplicates that were dropped in the last 24 hours, latest first. `isMore`: too many processes
 * have counted, so the earlier hours are left out.
 * @throws STORE_UNAVAILABLE
 */
export async function readDuplicates({
  store,
  redis,
}: Sources): Promise<ReadResult & LimitedRows<DuplicatesHour>> {
  const queries = store.inspect.begin();
  const nowMs = await queries.fetchNowMs();
  const { rows, isMore } = await queries.duplicates(nowMs - 24 * hourMs, mostCounters);
  const hours = Array.from({ length: 24 }, (_, ago) => hourOf(nowMs) - ago * hourMs);
  const inRedis = redis
    ? (await Promise.all(hours.map((hourAtMs) => redis.duplicatesIn(hourAtMs)))).flat()
    : [];
  // In a list that was cut, the last hour lacks some processes.
  const whole = isMore ? rows.filter(({ hourAtMs }) => hourAtMs !== rows.at(-1)?.hourAtMs) : rows;
  return { rows: addedUp([...inRedis, ...whole]), isMore, ...queries.summary() };
}

/**
 * The counts of all processes, by hour and consumer. Values that are not counts, as in a row edited
 * by hand, are left out.
 */
function addedUp(rows: readonly DuplicatesRow[]): readonly DuplicatesHour[] {
  const hours = new Map<
    string,
    { hourAtMs: number; consumer: string; counts: Record<string, number> }
  >();
  for (const { hourAtMs, counts } of rows.filter(isReadable))
    for (const [label, count] of Object.entries(Object(counts))) {
      const [consumer, kind] = [consumerIn(label), label.slice(label.indexOf('~') + 1)];
      if (consumer === undefined || !Number.isSafeInteger(count) || Number(count) <= 0) continue;
      const hour = hours.getOrInsertComputed(`${hourAtMs} ${consumer}`, () => ({
        hourAtMs,
        consumer,
        counts: {},
      }));
      hour.counts[kind] = (hour.counts[kind] ?? 0) + Number(count);
    }
  return [...hours.values()];
}
