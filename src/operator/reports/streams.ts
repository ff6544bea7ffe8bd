import type {
  BlockedRow,
  ConsumerStream,
  Count,
  LimitedRows,
  ParkedRow,
} from '../../shared/backends/store/inspection.ts';
import { continueScan } from '../../shared/core/continued-scan.ts';
import type { Problem } from '../../shared/core/diagnosis.ts';
import { unlessUnreadable } from '../../shared/core/errors.ts';
import {
  type BlockedGroup,
  type BlockedStream,
  groupBlocked,
} from '../diagnosis/decide-blocked.ts';
import { blockedStreamsIn } from '../diagnosis/read-blocked.ts';
import { problemOfHead, readHead } from '../diagnosis/read-head.ts';
import { lowestParked } from '../diagnosis/read-parked.ts';
import { beginReading, type Reading } from '../diagnosis/reading.ts';
import { maxCounted, type Page, type ReadResult, type Sources } from '../diagnosis/sources.ts';
import { consumersIn } from '../names/read-consumers.ts';
import { countedInOneRead } from '../overview/decide.ts';
import { mergedStreams } from './decide-streams.ts';
import { scansByStore } from './scans.ts';

const streamsInPage = 50;
const lettersInPage = 15;

/**
 * 50 streams whose names begin with the prefix, by name: those that this database numbers, and
 * those in which a shown consumer has a cursor.
 * @param of the consumer to show, or how many of the first ones
 * @throws MALFORMED_MESSAGE for a prefix with a lone surrogate; STORE_UNAVAILABLE
 */
export async function readStreams(
  { store }: Sources,
  prefix = '',
  after?: string,
  of: string | number = 3,
) {
  const queries = store.inspect.begin();
  const [counters, consumers, letters] = await Promise.all([
    queries.counters(prefix, streamsInPage, after),
    typeof of === 'string' ? [of] : queries.cursorConsumers(of + 1),
    queries.deadLetters(
      { state: 'dead', ...(typeof of === 'string' && { consumer: of }) },
      lettersInPage,
    ),
  ]);
  const shown = typeof of === 'string' ? consumers : consumers.slice(0, of);
  const cursors = await Promise.all(
    shown.map(async (consumer) => ({
      consumer,
      ...(await queries.cursors(consumer, prefix, streamsInPage, after)),
    })),
  );
  return {
    ...mergedStreams(counters, cursors, streamsInPage, letters.rows),
    /** There are more dead letters than were read, so the rows may miss some. */
    hasMoreLetters: letters.isMore,
    /** The rows leave some consumers out. */
    hasMoreConsumers: consumers.length > shown.length,
    ...queries.summary(),
  };
}

const blockedInPage = 20;

/**
 * The blocked and diverted streams of all consumers, the longest blocked first.
 * @throws STORE_UNAVAILABLE
 */
export async function readBlocked(sources: Sources): Promise<ReadResult & LimitedRows<Problem>> {
  const reading = beginReading(sources);
  const { rows, isMore } = await reading.queries.blocked(blockedInPage);
  const problems = await Promise.all(rows.map((row) => streamProblemOf(reading, row)));
  return {
    rows: problems.filter((problem) => problem !== undefined),
    isMore,
    ...reading.summary(),
  };
}

export type BlockedGroups = {
  readonly groups: readonly BlockedGroup[];
  /** Set if the groups cover only the `compared` streams that have been blocked longest. */
  readonly partial?: { readonly all: Count; readonly compared: number } | undefined;
  readonly nowMs: number;
};

const scansOf = scansByStore<readonly BlockedStream[]>();
/** A stream that retries may change its cause and keep its place, which no count shows. */
const rescanEveryMs = 900_000;

/**
 * The blocked streams by cause. No index has the cause, so each call compares as many more streams
 * as fit into `reads`.
 * @throws STORE_UNAVAILABLE
 */
export async function readBlockedGroups(
  sources: Sources,
  reads: number,
): Promise<ReadResult & BlockedGroups & { readonly streams: readonly BlockedStream[] }> {
  const queries = sources.store.inspect.begin();
  const count = () => queries.countBlocked(maxCounted);
  const all = await count();
  if (!all?.count) return { groups: [], streams: [], ...queries.summary() };
  const { summary, rows, isWhole } = await continueScan<BlockedRow, readonly BlockedStream[]>(
    scansOf(sources),
    {
      id: String(Math.floor(queries.nowMs() / rescanEveryMs)),
      total: all,
      empty: [],
      read: (limit, after) => queries.blocked(limit, after),
      add: (streams, page) => [...streams, ...blockedStreamsIn(page)],
      recount: async () => (await count())?.count,
    },
    reads - Math.floor(all.count / countedInOneRead),
  );
  const partial = isWhole ? undefined : { all, compared: Math.min(rows, all.count) };
  return { groups: groupBlocked(summary), streams: summary, partial, ...queries.summary() };
}

/** @returns `undefined` if a later version wrote the cursor */
export async function streamProblemOf(
  reading: Reading,
  { consumer, stream }: ConsumerStream,
): Promise<Problem | undefined> {
  const head = await readHead(reading, { consumer, stream }).catch(unlessUnreadable);
  return head && problemOfHead({ consumer, stream }, head);
}

const waitingInPage = 25;

/**
 * The lowest parked message in each of 25 streams of a consumer, by stream.
 * @throws STORE_UNAVAILABLE
 */
export async function readWaiting(
  { store }: Sources,
  consumer: string,
  after = '',
): Promise<Page<ParkedRow>> {
  const queries = store.inspect.begin();
  const found = await lowestParked(queries, { consumer, stream: after }, waitingInPage + 1);
  const [rows, isMore] = [found.slice(0, waitingInPage), found.length > waitingInPage];
  return { rows, isMore, next: isMore ? rows.at(-1)?.stream : undefined, ...queries.summary() };
}

/**
 * The consumers that the caller knows, then those with a cursor, a parked message or a dedup
 * record; 40 at most.
 * @throws STORE_UNAVAILABLE
 */
export async function readConsumers({
  store,
  consumers,
}: Sources): Promise<ReadResult & { readonly consumers: readonly string[] }> {
  const queries = store.inspect.begin();
  return { consumers: await consumersIn(queries, consumers), ...queries.summary() };
}
