import type { Count, DelayRow } from '../../shared/backends/store/inspection.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import { invalid } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import { histogramTotal, hourOf, mergeHistograms, quantileMs } from '../../shared/delay/status.ts';
import { isSameTopic, streamOfTopic } from '../../shared/outbox/decide.ts';
import { diagnose } from '../diagnosis/decide.ts';
import { beginReading } from '../diagnosis/reading.ts';
import { maxCounted, type Page, type ReadResult, type Sources } from '../diagnosis/sources.ts';

export type DiagnosedDelay = DelayRow & { readonly diagnosis: Diagnosis };

const delaysInPage = 50;

/**
 * 50 delayed messages, by due time. Those of one topic have no further pages, and if `isMore` they
 * need not be its earliest.
 * @throws MALFORMED_MESSAGE for an `after` that no page returned; STORE_UNAVAILABLE
 */
export async function readDelayed(
  sources: Sources,
  after?: string,
  topic?: string,
): Promise<Page<DiagnosedDelay> & Pick<Diagnosis, 'notChecked'>> {
  const { queries, stateOf, listNotChecked, summary } = beginReading(sources);
  const page = topic
    ? { ...(await queries.delaysOfTopic([topic, shortName(topic)], delaysInPage)), next: undefined }
    : await queries.pendingDelays(delaysInPage, { after });
  const diagnosed = async (row: DelayRow) => {
    const delay = { ...row, queueState: await stateOf(row.queue) };
    return { ...row, diagnosis: diagnose({ of: 'message', delay, nowMs: queries.nowMs() }) };
  };
  const rows = await Promise.all(
    page.rows.toSorted((a, b) => a.dueAtMs - b.dueAtMs).map(diagnosed),
  );
  return { ...page, rows, notChecked: listNotChecked(), ...summary() };
}

/** The delayed messages in a state. Each other member that is set must match too. */
export type DelayFilter = {
  readonly state: DelayRow['state'];
  readonly topic?: string | undefined;
  readonly stream?: string | undefined;
};

/** A stream has another name on each further topic. */
const isSelected = ({ topic, stream }: DelayFilter, { target, seqRef }: DelayRow): boolean =>
  (topic === undefined || isSameTopic(topic, target)) &&
  (stream === undefined ||
    (Boolean(seqRef) && [stream, streamOfTopic(stream, target)].includes(seqRef?.stream ?? '')));

const scannedAtOnce = 1_000;

/**
 * The selected delayed messages, earliest first, page by page. No index has both the due time and
 * the topic or stream, so it reads all messages in the state, without their bodies.
 * @returns with each page, how many messages were read, and how many of those a later version wrote
 * @throws INVALID_SETTINGS without the index of due times; STORE_UNAVAILABLE
 */
export async function* scanDelayed(store: Pick<Sources['store'], 'inspect'>, filter: DelayFilter) {
  const queries = store.inspect.begin();
  let after: string | undefined;
  do {
    const page = await queries.delaysInState(filter.state, scannedAtOnce, after);
    if (queries.summary().lacksIndex)
      throw invalid(
        'the index of delayed messages is missing: run pubsub-toolkit migrate --firestore',
      );
    const readable = page.rows.filter((row) => row !== 'later');
    yield {
      rows: readable.filter((row) => isSelected(filter, row)),
      read: page.rows.length,
      unreadable: page.rows.length - readable.length,
    };
    after = page.next;
  } while (after !== undefined);
}

/**
 * One delayed message, with the state of its queue and its task.
 * @throws MALFORMED_MESSAGE, STORE_UNAVAILABLE
 */
export async function readDelay(
  sources: Sources,
  id: string,
): Promise<ReadResult & { readonly found: DiagnosedDelay | undefined }> {
  const { queries, withQueue, withNotChecked, summary } = beginReading(sources);
  const row = await queries.delayById(id);
  const found = row && {
    ...row,
    diagnosis: withNotChecked(
      diagnose({ of: 'message', delay: await withQueue(row), nowMs: queries.nowMs() }),
    ),
  };
  return { found, ...summary() };
}

/**
 * How late delayed messages were published in this hour and the one before. `count` is 0 if there
 * were none.
 * @throws STORE_UNAVAILABLE
 */
export async function readLateness({
  store,
}: Sources): Promise<ReadResult & Readonly<Record<'count' | 'p50Ms' | 'p99Ms', number>>> {
  const queries = store.inspect.begin();
  const all = mergeHistograms(
    await queries.lateness(hourOf((await queries.fetchNowMs()) - hourMs), 25),
  );
  return {
    count: histogramTotal(all),
    p50Ms: quantileMs(all, 50) ?? 0,
    p99Ms: quantileMs(all, 99) ?? 0,
    ...queries.summary(),
  };
}

/**
 * How many messages are due from `fromMs` on and before `untilMs`. The first bar has the overdue
 * messages, the last bar all later ones.
 */
export type Bar = Count & { readonly fromMs: number; readonly untilMs: number };

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];
/**
 * Where each bar but the last ends, counted from now: a minute matters today, but not in a year.
 */
const barEndsMs: readonly number[] = [
  0,
  ...[1, 2, 5, 15, 30].map((minutes) => minutes * minuteMs),
  ...[1, 2, 4, 8, 16].map((hours) => hours * hourMs),
  ...[1, 2, 4, 7, 14, 30, 90, 365].map((days) => days * dayMs),
];

/**
 * 20 bars that widen with their distance from now, each one bounded count.
 * @throws STORE_UNAVAILABLE
 */
export async function readDueTimes(
  { store }: Sources,
  limit = maxCounted,
): Promise<ReadResult & { readonly bars: readonly Bar[] }> {
  const queries = store.inspect.begin();
  const nowMs = await queries.fetchNowMs();
  const ends = [0, ...barEndsMs.map((endMs) => nowMs + endMs), Number.POSITIVE_INFINITY];
  const bars = ends.slice(1).map(async (untilMs, index): Promise<Bar> => {
    const fromMs = ends[index] ?? 0;
    return { fromMs, untilMs, ...(await queries.countDelays(fromMs, untilMs, limit)) };
  });
  return { bars: await Promise.all(bars), ...queries.summary() };
}
