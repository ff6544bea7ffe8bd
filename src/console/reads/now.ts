import type { QueueState } from '../../shared/core/ports.ts';
import { countOf, type Histogram, hourMs, hourOf, merged, quantileMs } from '../../shared/delay/status.ts';
import type { BlockedRow, DelayRow, EntryRow, FailedRow, ParkedRow, Queries, Some } from '../../shared/store/inspection.ts';
import { graceMs, type HungRow, sweepLateMs } from './decide.ts';
import { readHung } from './hung.ts';
import { endsMessage } from './life.ts';
import type { Answer, Sources } from './sources.ts';

export type NowAnswer = Answer & {
  /** Streams that are blocked or diverted, the longest first. */
  readonly stopped: Some<BlockedRow>;
  /** Other streams with a message that has been parked for a minute or more: a few of each consumer, the longest first. */
  readonly waiting: Some<ParkedRow>;
  /** Messages without a stream that fail on each delivery. */
  readonly failing: Some<FailedRow>;
  /** Runs that do not end. */
  readonly hung: Some<HungRow>;
  readonly unpublished: Some<EntryRow>;
  readonly dead: Some<EntryRow>;
  /** Delayed messages that were due more than a minute ago. */
  readonly overdue: Some<DelayRow>;
  /** Consumers with parked messages that no sweep has checked for two minutes. */
  readonly unswept: readonly string[];
  readonly queues: readonly { readonly queue: string; readonly state: QueueState }[];
  /** How late delayed messages were in this hour and the one before; `undefined` where none was published. */
  readonly lateness: { readonly count: number; readonly p50Ms: number; readonly p99Ms: number; readonly highestMs: number } | undefined;
};

const rowsInList = 25;
/** How many consumers are asked for streams that wait, and for how many messages each. */
const [consumersLookedAt, messagesLookedAt] = [10, 10];
/** Pub/Sub redelivers a nacked message within 10 minutes, so a message that failed before that is no longer being retried. */
const longestBackoffMs = 15 * 60_000;

/** What needs attention: about 10 reads while nothing does, otherwise 26 for each list. @throws STORE_UNAVAILABLE, SERVICE_UNAVAILABLE */
export async function readNow(sources: Sources): Promise<NowAnswer> {
  const queries = sources.store.inspect.begin();
  const stopped = await queries.blocked(rowsInList);
  const nowMs = queries.nowMs();
  const { names = [], stateOf } = sources.queues ?? {};
  const [waiting, failed, hung, unpublished, dead, overdue, histograms, queues] = await Promise.all([
    longestWaiting(queries),
    queries.failedRuns(rowsInList),
    readHung(queries, rowsInList),
    queries.dueEntries(nowMs - graceMs, rowsInList).then(firstRows),
    queries.deadEntries(rowsInList).then(firstRows),
    queries.pendingDelays(rowsInList, { dueByMs: nowMs - graceMs }).then(firstRows),
    queries.lateness(hourOf(nowMs - hourMs), rowsInList),
    Promise.all(names.map(async (queue) => ({ queue, state: (await stateOf?.(queue)) ?? 'missing' }))),
  ]);
  const isStopped = (row: ParkedRow) => stopped.rows.some(({ consumer, stream }) => consumer === row.consumer && stream === row.stream);
  const isRetried = ({ stream, failure }: FailedRow) =>
    stream === undefined && !endsMessage(failure) && nowMs - failure.failedAtMs < longestBackoffMs;
  const unswept = waiting.rows.filter(({ dueAtMs }) => nowMs - dueAtMs >= sweepLateMs).map(({ consumer }) => consumer);
  return {
    stopped,
    waiting: { ...waiting, rows: waiting.rows.filter((row) => nowMs - row.parkedAtMs >= graceMs && !isStopped(row)) },
    failing: { rows: failed.rows.filter(isRetried), isMore: false },
    hung,
    unpublished,
    dead,
    overdue,
    unswept: [...new Set(unswept)],
    queues,
    lateness: latenessOf(histograms),
    ...queries.summary(),
  };
}

const firstRows = <Row>({ rows, isMore }: Some<Row>): Some<Row> => ({
  rows: rows.slice(0, rowsInList),
  isMore: isMore || rows.length > rowsInList,
});

/** For each consumer, the lowest parked message of the streams that a sweep will check first: those have waited longest. */
async function longestWaiting(queries: Queries): Promise<Some<ParkedRow>> {
  const lowest: Promise<readonly ParkedRow[]>[] = [];
  let isMore = false;
  for (let consumer = '', looks = 0; looks < consumersLookedAt; looks++) {
    const found = await queries.parkedByDueTime(consumer, messagesLookedAt);
    if (!found[0]) break;
    consumer = found[0].consumer;
    const streams = found.filter((row) => row.consumer === consumer).map(({ stream }) => stream);
    isMore ||= streams.length === messagesLookedAt;
    for (const stream of new Set(streams)) lowest.push(queries.parkedFrom({ consumer, stream, epoch: 0, seq: 0 }, 1));
  }
  return { rows: (await Promise.all(lowest)).flat().sort((one, other) => one.parkedAtMs - other.parkedAtMs), isMore };
}

function latenessOf(histograms: readonly Histogram[]): NowAnswer['lateness'] {
  const all = merged(histograms);
  const at = (percent: number) => quantileMs(all, percent) ?? 0;
  return histograms.length === 0 ? undefined : { count: countOf(all), p50Ms: at(50), p99Ms: at(99), highestMs: at(100) };
}
