import type { Count, DelayRow } from '../../shared/store/inspection.ts';
import { type Answer, mostCounted, type Page, type Sources } from './sources.ts';

const delaysInPage = 50;

/** 50 delayed messages, by due time. @throws MALFORMED_MESSAGE for an `after` that no page returned; STORE_UNAVAILABLE */
export async function readDelayed({ store }: Sources, after?: string): Promise<Page<DelayRow>> {
  const queries = store.inspect.begin();
  return { ...(await queries.pendingDelays(delaysInPage, { after })), ...queries.summary() };
}

/** How many messages are due from `fromMs` on and before `untilMs`. The first bar has the overdue messages, the last bar all later ones. */
export type Bar = Count & { readonly fromMs: number; readonly untilMs: number };

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];
/** Where each bar but the last ends, counted from now: a minute matters today, but not in a year. */
const barEndsMs: readonly number[] = [
  0,
  ...[1, 2, 5, 15, 30].map((minutes) => minutes * minuteMs),
  ...[1, 2, 4, 8, 16].map((hours) => hours * hourMs),
  ...[1, 2, 4, 7, 14, 30, 90, 365].map((days) => days * dayMs),
];

/** 20 bars that widen with their distance from now, each one bounded count. @throws STORE_UNAVAILABLE */
export async function readDueTimes({ store }: Sources): Promise<Answer & { readonly bars: readonly Bar[] }> {
  const queries = store.inspect.begin();
  const nowMs = await queries.fetchNowMs();
  const ends = [0, ...barEndsMs.map((endMs) => nowMs + endMs), Number.POSITIVE_INFINITY];
  const bars = ends.slice(1).map(async (untilMs, index): Promise<Bar> => {
    const fromMs = ends[index] ?? 0;
    return { fromMs, untilMs, ...(await queries.countDelays(fromMs, untilMs, mostCounted)) };
  });
  return { bars: await Promise.all(bars), ...queries.summary() };
}
