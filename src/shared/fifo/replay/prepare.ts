import { BoundedCache } from '../../core/bounded-cache.ts';
import { nack, type Verdict } from '../../core/delivery.ts';
import {
  type Message,
  type SequenceRef,
  streamSourceOf,
  validSequenceRefOf,
} from '../../core/message.ts';
import type { Log, System } from '../../core/ports.ts';
import { settledGet, settledPut } from '../../core/records.ts';
import { warnOnce } from '../../core/warn-once.ts';
import { validWorkOf } from '../../dedup/identity.ts';
import type { KeyLayer } from '../../dedup/key-layer.ts';
import { dedupIdOf } from '../../dedup/run.ts';
import { readKeyOf } from '../../dedup/senders.ts';
import { stampMs } from '../../outbox/decide-source.ts';
import { cursorIn, originOf, type StartAt } from '../cursor.ts';
import { readCursor, writeCursor } from '../cursor-access.ts';
import { streamLeaseRemainingMs } from '../decide.ts';
import type { Replay } from '../directives/decide.ts';
import type { FifoStore } from '../store.ts';
import { cursorNamesOf } from '../stream-names.ts';
import { reopenedForReplay } from './decide.ts';
import {
  firstCursorOf,
  mayRewind,
  needsNoRewind,
  rewoundForReplay,
  type SourcedRef,
} from './decide-replay.ts';

type ReplayParts = {
  readonly consumer: string;
  readonly system: System;
  readonly log: Log;
  readonly storeTimeoutMs: number;
  readonly keys: Pick<KeyLayer, 'rules' | 'store'>;
  /** Absent if the consumer ignores sequence numbers. */
  readonly streams:
    | {
        readonly startAt: StartAt;
        cursors(): Promise<FifoStore>;
        /**
         * Set for a subscription with a filter, which may exclude the first replayed message.
         * @returns when a sequence number was numbered; `unknown` if another database numbered it
         */
        readonly numberedAtMs?: (ref: SequenceRef, origin: string) => Promise<number | 'unknown'>;
      }
    | undefined;
};

/**
 * Makes a consumer forget that it has handled a message of a replay (protocol 11.4).
 * @returns a function that resolves to a nack if the message must be redelivered first
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export function createReplayPreparation(parts: ReplayParts) {
  const { consumer, system, log, storeTimeoutMs, keys, streams } = parts;
  /** The streams that need no further read, with the replay that they are ready for. */
  const ready = new BoundedCache<string, number>(10_000);

  const reopenKey = async (message: Message, replay: Replay): Promise<void> => {
    const { publishTimeMs = 0 } = message;
    const work = validWorkOf(message, keys.rules);
    if (!keys.store || !work || publishTimeMs < replay.fromMs || publishTimeMs > replay.untilMs)
      return;
    const records = { store: keys.store, system, storeTimeoutMs };
    const id = dedupIdOf({ consumer, key: await readKeyOf(records, consumer, message, work.key) });
    for (let current = await settledGet(records, id); current; ) {
      const write = reopenedForReplay(current, work, replay, system.randomId());
      if (!write) return;
      const put = await settledPut(records, id, write, current.version, write.ttlMs);
      current = put.kind === 'outdated' ? put.current : undefined;
    }
  };

  /** The first sequence number from `start` on that was numbered in the replayed time. */
  const firstInOutbox = async (ref: SequenceRef, origin: string, start: number, fromMs: number) => {
    if (!streams?.numberedAtMs) return undefined;
    let [low, high] = [Math.min(start, ref.sequence), ref.sequence];
    while (low < high) {
      const sequence = Math.floor((low + high) / 2);
      const atMs = await streams.numberedAtMs({ ...ref, sequence }, origin);
      if (atMs === 'unknown') return undefined;
      if (atMs >= fromMs) high = sequence;
      else low = sequence + 1;
    }
    return low;
  };

  /**
   * Rewinds the cursor under one name, as far as the message requires.
   * @returns `unrelated` for a cursor of another epoch or origin; `ready` if no further message of
   * the replay can rewind the cursor
   */
  const rewindCursor = async (
    store: FifoStore,
    name: string,
    ref: SourcedRef,
    replay: Replay,
    startAt: StartAt,
  ) => {
    const { epoch, source } = ref;
    const access = { ...parts, store };
    let current = await readCursor(access, name);
    while (!current || mayRewind(source, replay)) {
      const cursor = current
        ? cursorIn(current, name)
        : firstCursorOf(ref, startAt, system.clock.nowMs());
      if (!cursor) break;
      if (cursor.epoch !== epoch || (originOf(cursor) ?? source.origin) !== source.origin)
        return 'unrelated';
      if (needsNoRewind(cursor, replay)) return 'ready';
      // A replay does not rewind a stream that is held.
      if (streamLeaseRemainingMs(current) > 0) return 'held';
      const first = await firstInOutbox(ref, source.origin, cursor.start, replay.fromMs);
      const write = rewoundForReplay(cursor, ref, replay, system.randomId(), first);
      if (!write) break;
      const put = await writeCursor(access, name, write, current);
      if (put.kind === 'applied') break;
      ({ current } = put);
    }
    return 'done';
  };

  /** Rewinds a message's stream, under whichever name the consumer keeps its cursor. */
  const rewind = async (message: Message, ref: SourcedRef, replay: Replay) => {
    const { stream, epoch, source } = ref;
    const id = `${source.origin} ${epoch} ${stream}`;
    if (!streams || ready.get(id) === replay.atMs) return undefined;
    const store = await streams.cursors();
    for (const name of cursorNamesOf(message, stream)) {
      const result = await rewindCursor(store, name, ref, replay, streams.startAt);
      if (result === 'held') return nack('inProgress', 1_000);
      if (result === 'ready') ready.set(id, replay.atMs);
      if (result !== 'unrelated') break;
    }
    return undefined;
  };

  return async (message: Message, replay: Replay): Promise<Verdict | undefined> => {
    const ref = streams && validSequenceRefOf(message);
    if (!ref) return void (await reopenKey(message, replay));
    const source = streamSourceOf(message);
    // Replayed messages may be parked behind a first message that is older than the replay.
    const isFirst =
      ref.sequence === streams.startAt && stampMs(source?.stamp ?? 0) <= replay.untilMs;
    if (source)
      return isFirst || mayRewind(source, replay)
        ? rewind(message, { ...ref, source }, replay)
        : undefined;
    const { publishTimeMs = 0 } = message;
    if (publishTimeMs >= replay.fromMs && publishTimeMs <= replay.atMs)
      warnOnce(
        log,
        'a replay leaves out streams whose publisher does not send ptk-source; rewind each with pubsub-toolkit streams replay, and seek again',
        { stream: ref.stream },
      );
    return undefined;
  };
}
