import type { Stored } from '../../shared/core/ports.ts';
import { consumersIn, mostConsumers } from '../../shared/diagnosis/read-consumers.ts';
import { lowestParked } from '../../shared/diagnosis/read-parked.ts';
import type { Cursor } from '../../shared/fifo/cursor.ts';
import { heldMs } from '../../shared/fifo/decide.ts';
import type { CounterRow, ParkedRow } from '../../shared/store/inspection.ts';
import type { Answer, Page, Sources } from './sources.ts';

/** Where a consumer stands in a stream of a list. */
export type Progress = {
  readonly consumer: string;
  readonly last: number;
  readonly state: 'idle' | 'held' | 'blocked' | 'diverted';
  /** Sequence numbers that were assigned and are not done; `undefined` if the consumer's epoch is not the publisher's. */
  readonly behind: number | undefined;
};

export type StreamRow = CounterRow & {
  readonly stream: string;
  /** For each consumer that has a cursor in the stream. */
  readonly progress: readonly Progress[];
};

/** `consumers` lists all consumers; the rows show the requested consumer, or else the first four. */
export type StreamsPage = Page<StreamRow> & { readonly consumers: readonly string[] };

const streamsInPage = 50;
const consumersInRow = 4;

/** 50 streams whose names begin with the prefix, by name. @throws MALFORMED_MESSAGE for a prefix with a lone surrogate; STORE_UNAVAILABLE */
export async function readStreams({ store }: Sources, prefix = '', after?: string, consumer?: string): Promise<StreamsPage> {
  const queries = store.inspect.begin();
  const [page, consumers] = await Promise.all([queries.counters(prefix, streamsInPage, after), queries.cursorConsumers(mostConsumers)]);
  const shown = consumer === undefined ? consumers.slice(0, consumersInRow) : [consumer];
  const cursors = await queries.progress(page.rows.flatMap(({ stream }) => shown.map((consumer) => ({ consumer, stream }))));
  const rows = page.rows.map((row, index) => ({
    ...row,
    progress: shown.flatMap((consumer, at) => progressOf(cursors[index * shown.length + at], consumer, row) ?? []),
  }));
  return { ...page, rows, consumers, ...queries.summary() };
}

function progressOf(cursor: Stored<Cursor> | undefined, consumer: string, { next, epoch }: CounterRow): Progress | undefined {
  if (!cursor) return undefined;
  const { blocked, last } = cursor.record;
  const moving = heldMs(cursor) > 0 ? 'held' : 'idle';
  const state = !blocked ? moving : blocked.lane === undefined ? 'blocked' : 'diverted';
  return { consumer, last, state, behind: cursor.record.epoch === epoch ? Math.max(next - 1 - last, 0) : undefined };
}

const waitingInPage = 25;

/** The lowest parked message in each of 25 streams of a consumer, by stream. @throws STORE_UNAVAILABLE */
export async function readWaiting({ store }: Sources, consumer: string, after = ''): Promise<Page<ParkedRow>> {
  const queries = store.inspect.begin();
  const found = await lowestParked(queries, { consumer, stream: after }, waitingInPage + 1);
  const [rows, isMore] = [found.slice(0, waitingInPage), found.length > waitingInPage];
  return { rows, isMore, next: isMore ? rows.at(-1)?.stream : undefined, ...queries.summary() };
}

/** The consumers that the caller knows, then those with a cursor, a parked message or a dedup record; 40 at most. @throws STORE_UNAVAILABLE */
export async function readConsumers({ store, consumers }: Sources): Promise<Answer & { readonly consumers: readonly string[] }> {
  const queries = store.inspect.begin();
  return { consumers: await consumersIn(queries, consumers), ...queries.summary() };
}
