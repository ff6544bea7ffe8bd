import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import type { Stored } from '../../shared/core/ports.ts';
import { isReadable } from '../../shared/core/records.ts';
import { forEachConcurrently } from '../../shared/core/time.ts';
import {
  type Blocked,
  type Cursor,
  failedPublishOf,
  freshCursor,
} from '../../shared/fifo/cursor.ts';
import { readCursor } from '../../shared/fifo/cursor-access.ts';
import { streamLeaseRemainingMs } from '../../shared/fifo/decide.ts';
import { streamRetryAtMs, streamState, triedMs } from '../../shared/fifo/decide-state.ts';
import { decodeCursor } from '../../shared/fifo/decode.ts';
import type { FifoStore, StreamPosition } from '../../shared/fifo/store.ts';
import type { CommandContext } from './context.ts';

/** A consumer's position and state in a stream. */
export type StreamStatus = {
  readonly consumer: string;
  readonly stream: string;
  /**
   * `unknown`: the consumer has no cursor in the stream. `waiting`: for a retry (see `retryAtMs`)
   * or for a missing sequence number.
   */
  readonly state: 'unknown' | 'idle' | 'held' | 'blocked' | 'diverted' | 'waiting';
  /** The last completed sequence number. */
  readonly last: number;
  /** Identifies the publisher's counter. A recreated counter has a newer epoch. */
  readonly epoch: number;
  /** How many times the stream has been replayed. */
  readonly round: number;
  /** The failed or interrupted attempts of the next message. */
  readonly attempts: number;
  /** The time remaining on the stream's lease. */
  readonly heldMs: number;
  /** How long the next message has been running or failing. */
  readonly triedMs: number;
  /**
   * When the next message is retried, if it is waiting for a retry. `resume` runs the message now.
   */
  readonly retryAtMs?: number;
  /** Where and why the stream is blocked or diverted. */
  readonly blocked: Blocked | null;
  /** How many sequence numbers are recorded as skipped. */
  readonly skipped: number;
  /** How many messages are waiting in the database. */
  readonly parked: number;
  /** The first parked message in stream order. */
  readonly lowestParked: {
    readonly epoch: number;
    readonly seq: number;
    readonly parkedAtMs: number;
  } | null;
  /**
   * If several databases publish the stream: the names under which the consumer orders the other
   * origins. Every command accepts them as a stream. `streams.blocked` leaves them out.
   */
  readonly furtherOrigins?: readonly string[];
  /** Why the stream is waiting, and which action is safe. */
  readonly diagnosis?: Diagnosis;
};

/** A stream's parked messages, and its diagnosis if that was read with them. */
type Parked = {
  readonly parked: number;
  readonly lowest: Awaited<ReturnType<FifoStore['lowest']>>;
  readonly diagnosis?: Diagnosis | undefined;
};
type ReadList = (streams: readonly string[]) => Promise<readonly Parked[]>;

/** How many blocked streams `beginListing` reads together. */
const listedAtOnce = 200;
/** How many streams are otherwise read concurrently. */
const streamsAtOnce = 50;
/** A sweep postpones a stream by at most an hour. */
const aheadMs = 3_600_000;

const continuesByItself = ({ blocked, diagnosis }: StreamStatus): boolean =>
  blocked?.untilMs !== undefined && diagnosis !== undefined && diagnosis.level !== 'problem';

/** Reads the status of a consumer's streams, and changes nothing. */
export function createStatusReader(context: CommandContext) {
  const { consumer, store, log, gapTimeoutMs, parts } = context;
  const { clock } = context.system;

  const readParked = async (stream: string): Promise<Parked> => {
    const [parked, lowest] = await Promise.all([
      store.waiting(consumer, stream),
      store.lowest(consumer, stream),
    ]);
    return { parked, lowest };
  };

  const readDiagnosed = async (stream: string): Promise<Parked> => ({
    ...(await readParked(stream)),
    diagnosis: await parts.diagnose?.(stream),
  });

  const statusOf = (
    stream: string,
    current: Stored<Cursor> | undefined,
    { parked, lowest, diagnosis }: Parked,
  ): StreamStatus => {
    const cursor = current?.record ?? freshCursor(0, 1);
    const { last, epoch, round, attempts, blocked } = cursor;
    const retryAtMs = current && streamRetryAtMs(current);
    const lowestParked = lowest
      ? { epoch: lowest.epoch, seq: lowest.seq, parkedAtMs: lowest.parkedAtMs }
      : null;
    return {
      consumer,
      stream,
      state: current ? streamState(current, lowest) : 'unknown',
      last,
      epoch,
      round,
      attempts,
      heldMs: streamLeaseRemainingMs(current),
      triedMs: current ? triedMs(current) : 0,
      ...(retryAtMs !== undefined && { retryAtMs }),
      blocked,
      skipped: cursor.skipped.length,
      parked,
      lowestParked,
      ...(diagnosis?.furtherOrigins && { furtherOrigins: diagnosis.furtherOrigins }),
      ...(diagnosis && { diagnosis }),
    };
  };

  const statusNow = async (stream: string) =>
    statusOf(stream, await readCursor(context, stream), await readDiagnosed(stream));

  /**
   * Unblocked streams that have parked messages, and whose next message has been missing or
   * unfinished for too long, or cannot be published to its dead-letter or diversion topic.
   */
  const stuck = async (
    blocked: ReadonlySet<string>,
    readList: ReadList,
  ): Promise<StreamStatus[]> => {
    const found: StreamStatus[] = [];
    const addIfStuck = async ({ stream }: Pick<StreamPosition, 'stream'>): Promise<void> => {
      if (blocked.has(stream)) return;
      const current = await readCursor(context, stream);
      const parked = await readParked(stream);
      const status = statusOf(stream, current, parked);
      const waitsMs = status.lowestParked ? clock.nowMs() - status.lowestParked.parkedAtMs : 0;
      // A stream whose first message is missing has no cursor yet.
      // Protection: a stream whose first message is missing is listed.
      const isMissing =
        status.retryAtMs === undefined &&
        (status.state === 'waiting' || status.state === 'unknown') &&
        waitsMs >= gapTimeoutMs;
      const isFailing = waitsMs > 0 && status.triedMs >= gapTimeoutMs;
      const cannotPublish = current && failedPublishOf(current.record);
      if (status.blocked || !(isFailing || isMissing || cannotPublish)) return;
      const diagnosis = (await readList([stream]))[0]?.diagnosis;
      if ((diagnosis?.level ?? 'problem') === 'problem')
        found.push(statusOf(stream, current, { ...parked, diagnosis }));
    };
    // Look ahead to include streams that a sweep has just postponed.
    await forEachConcurrently(
      streamsAtOnce,
      store.due(consumer, clock.nowMs() + aheadMs),
      addIfStuck,
    );
    return found;
  };

  const statusesOf = async (
    all: Awaited<ReturnType<FifoStore['blockedStreams']>>,
    readList: ReadList,
  ): Promise<StreamStatus[]> => {
    const statuses: StreamStatus[] = [];
    const size = parts.beginListing ? listedAtOnce : streamsAtOnce;
    for (let from = 0; from < all.length; from += size) {
      const some = all.slice(from, from + size);
      const names = some.map(({ stream }) => stream);
      const listed = await readList(names);
      for (const [index, { stream, cursor }] of some.entries()) {
        const current = decodeCursor(cursor, `of stream ${stream}`);
        statuses.push(statusOf(stream, current, listed[index] as Parked));
      }
    }
    return statuses;
  };

  return {
    statusNow,
    async blocked() {
      const all = await store.blockedStreams(consumer);
      const found = all.filter(({ cursor }) => isReadable(cursor.record));
      if (found.length < all.length)
        log.warn(
          { consumer, left: all.length - found.length },
          'cursors of a later version are not listed',
        );
      const readList: ReadList =
        parts.beginListing?.() ?? ((names) => Promise.all(names.map(readDiagnosed)));
      const [streams, others] = await Promise.all([
        statusesOf(found, readList),
        stuck(new Set(all.map(({ stream }) => stream)), readList),
      ]);
      return [...streams.filter((status) => !continuesByItself(status)), ...others];
    },
  };
}
