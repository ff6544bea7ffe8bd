import type {
  ConsumerStream,
  CounterRow,
  ProgressRow,
  RowPage,
} from '../../shared/backends/store/inspection.ts';
import { streamIdOf } from '../../shared/core/stream-id.ts';
import { originOf } from '../../shared/fifo/cursor.ts';
import { type StreamState, streamState } from '../../shared/fifo/decide-state.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { isCounterRowOf } from '../diagnosis/decide.ts';

/** A consumer's position in one of the listed streams. */
export type Progress = {
  readonly consumer: string;
  readonly last: number;
  /** `following`: it continues in a newer epoch by itself. */
  readonly state: StreamState | 'following';
  /**
   * Sequence numbers that were assigned and are not done; `undefined` if no counter in the list
   * numbers the consumer's epoch.
   */
  readonly behind: number | undefined;
  /** Set if the stream is known to have dead letters of this consumer. */
  readonly hasDeadLetters?: true;
};

/** It has the fields of a counter if this database has one under that name. */
export type StreamRow = Partial<CounterRow> & {
  readonly stream: string;
  /** For each consumer that has a cursor in the stream. */
  readonly progress: readonly Progress[];
};

/** The order of the store's lists. */
const byId = (one: string, other: string): number => (streamIdOf(one) < streamIdOf(other) ? -1 : 1);

/** Joins a page of counters with each consumer's page of cursors, which begin at the same name. */
export function mergedStreams(
  counters: RowPage<CounterRow & { readonly stream: string }>,
  cursors: readonly (RowPage<ProgressRow> & { readonly consumer: string })[],
  limit: number,
  letters: readonly ConsumerStream[] = [],
): RowPage<StreamRow> {
  const pages = [counters, ...cursors];
  // Beyond the end of a truncated page, rows would be incomplete.
  const [end] = pages.flatMap(({ next }) => next ?? []).sort(byId);
  const names = [...new Set(pages.flatMap(({ rows }) => rows.map(({ stream }) => stream)))]
    .filter((name) => end === undefined || streamIdOf(name) <= streamIdOf(end))
    .sort(byId);
  const counterOf = (name: string) => counters.rows.find(({ stream }) => stream === name);
  const rows = names.slice(0, limit).map((stream) => ({
    ...counterOf(stream),
    stream,
    progress: cursors.flatMap(({ consumer, rows }) => {
      const cursor = rows.find((one) => one.stream === stream);
      const counter = counterOf(stream) ?? counterOf(publishedNameOf(stream));
      if (!cursor) return [];
      const hasDeadLetters = letters.some(
        (one) => one.consumer === consumer && one.stream === publishedNameOf(stream),
      );
      return {
        ...progressOf(cursor, consumer, counter),
        ...(hasDeadLetters && { hasDeadLetters }),
      };
    }),
  }));
  const next = names.length > limit ? rows.at(-1)?.stream : end;
  return { rows, next, isMore: next !== undefined };
}

function progressOf(
  cursor: ProgressRow,
  consumer: string,
  counter: CounterRow | undefined,
): Progress {
  const { last, epoch } = cursor.record;
  const isSeen = counter && isCounterRowOf(counter, epoch, originOf(cursor.record));
  const behind = isSeen ? Math.max(counter.next - 1 - last, 0) : undefined;
  return { consumer, last, state: stateOf(cursor), behind };
}

const stateOf = (cursor: ProgressRow): Progress['state'] =>
  cursor.record.blocked?.untilMs === undefined ? streamState(cursor) : 'following';
