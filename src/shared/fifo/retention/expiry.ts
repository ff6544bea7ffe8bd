import {
  type CoordinationStore,
  coordinationIds,
  type RecordAccessor,
  recordAccessor,
} from '../../core/coordination.ts';
import { encodeName } from '../../core/message.ts';
import type { System } from '../../core/ports.ts';
import { refuseUnreadable, versionOrAbsent } from '../../core/records.ts';
import { streamIdOf, streamInId } from '../../core/stream-id.ts';
import { endOfTimeMs, forEachConcurrently, withStoreTimeouts } from '../../core/time.ts';
import { type Counter, isCounterOf } from '../../outbox/decide.ts';
import { withLedger } from '../../outbox/decide-source.ts';
import type { StreamStore } from '../../outbox/store.ts';
import { type Cursor, cursorKeyOf, originOf } from '../cursor.ts';
import { fifoOptions } from '../options.ts';
import type { FifoStore } from '../store.ts';
import { asideNameOf, originPrefixOf, publishedNameOf } from '../stream-names.ts';
import {
  type ExpiryRecord,
  hasNoLateMessage,
  isIdleCounter,
  isIdleCursor,
  nextRoundInMs,
  wasPublishedBy,
} from './decide-expiry.ts';
import type { Listed, ListedRecords, StreamRecords } from './stream-records.ts';

const pageSize = 200;
const recordsAtOnce = 16;
/** An idle stream usually has no outbox entries left, unless the database deletes them late. */
const entriesRead = 100;
const storeTimeoutMs = fifoOptions.storeTimeoutMs.default;

const counterExpiry = recordAccessor<ExpiryRecord>(coordinationIds.counterExpiry, 'forever');
export const cursorExpiryOf = (consumer: string) =>
  recordAccessor<ExpiryRecord>(coordinationIds.cursorExpiry(consumer), 'forever');

type ExpiryStore<Transaction> = {
  readonly streamRecords: StreamRecords<Transaction>;
  readonly streams: StreamStore<Transaction>;
  readonly cursors: FifoStore;
  readonly relayLeases: CoordinationStore;
};

/** The counters, or one consumer's cursors. */
type Collection<R> = {
  readonly progress: RecordAccessor<ExpiryRecord>;
  readonly keepMs: number;
  readonly prefix: string;
  readonly records: ListedRecords<R>;
  hasEnded(stream: string, listed: Listed<R>, untilMs: number): Promise<boolean>;
};

/**
 * Deletes the counters and cursors of idle streams (protocol 4.16). A TTL policy cannot do this,
 * because parking and rescheduling write neither record. The records are read by id, a page at a
 * time, which needs no index. Each function handles one page.
 * @returns functions that resolve to whether more is due
 */
export function createStreamExpiry<Transaction>(store: ExpiryStore<Transaction>, system: System) {
  const { clock } = system;
  const timed = <S extends object>(part: S) => withStoreTimeouts(part, clock, storeTimeoutMs);
  const [counters, cursors] = [
    timed(store.streamRecords.counters),
    timed(store.streamRecords.cursors),
  ];
  const [records, streams, parked] = [
    timed(store.streamRecords),
    timed(store.streams),
    timed(store.cursors),
  ];
  const coordination = { store: store.relayLeases, system, storeTimeoutMs };
  const restsUntilMs = new Map<string, number>();

  async function expirePage<R>(collection: Collection<R>): Promise<boolean> {
    const { progress, keepMs, prefix } = collection;
    if (clock.nowMs() < (restsUntilMs.get(progress.id) ?? 0)) return false;
    const current = await progress.settledGet(coordination);
    if (current) refuseUnreadable(current.record, 'the progress of the stream expiry');
    const inMs = nextRoundInMs(current, keepMs);
    restsUntilMs.set(progress.id, clock.nowMs() + inMs);
    if (inMs > 0) return false;
    const { rev = 0, after = '', count = 0, untilMs: beforeMs = 0 } = current?.record ?? {};
    const page = await collection.records.list(prefix, pageSize, after);
    const untilMs = (page[0]?.nowMs ?? keepMs) - keepMs;
    const record: ExpiryRecord = {
      v: 1,
      rev: rev + 1,
      runId: '',
      opId: system.randomId(),
      leaseMs: 0,
      after: page.length < pageSize ? '' : (page.at(-1)?.id ?? ''),
      count: (after ? count : 0) + page.length,
      untilMs: Math.max(beforeMs, untilMs),
    };
    // The progress is written first, which assigns the page to this process and lets deleted
    // streams continue. After a crash, the page waits for the next round.
    const put = await progress.settledPut(coordination, record, versionOrAbsent(current));
    if (put.kind === 'outdated') return false;
    const expire = async (listed: Listed<R>) => {
      const stream = streamInId(listed.id);
      if (stream && (await collection.hasEnded(stream, listed, untilMs)))
        await collection.records.remove(listed.id, listed.version);
    };
    // A record stays while there are others whose names were derived from its name.
    const { derived = [], plain = [] } = Object.groupBy(page, ({ id }) =>
      /%23|%40/.test(id.slice(prefix.length)) ? 'derived' : 'plain',
    );
    for (const some of [derived, plain]) await forEachConcurrently(recordsAtOnce, some, expire);
    return record.after !== '';
  }

  const hasCounterEnded = async (stream: string, listed: Listed<Counter>, untilMs: number) => {
    const { epoch, next, source } = listed.record;
    if (!source || !isIdleCounter(listed, untilMs)) return false;
    const keys = source.delayed?.map(({ key }) => key) ?? [];
    const entries = keys.length > 0 ? await records.delays(keys) : [];
    // Protection: a counter with delayed messages does not expire.
    if (!hasNoLateMessage(withLedger(source, { stream, epoch }, entries, listed.nowMs), untilMs))
      return false;
    const [hasPending, kept, onOtherTopics] = await Promise.all([
      records.hasPending(stream),
      streams.history({ stream, epoch, from: 1, to: next }, entriesRead),
      counters.list(streamIdOf(`${stream}@`), 1),
    ]);
    // Protection: a counter with unpublished messages does not expire.
    const isPublished = !hasPending && kept.every((one) => wasPublishedBy(one, untilMs));
    return isPublished && onOtherTopics.length === 0;
  };

  /** A further origin has no cursor until its first message runs. */
  const hasParkedOrigin = async (consumer: string, stream: string): Promise<boolean> => {
    const prefix = originPrefixOf(stream);
    for await (const next of parked.due(consumer, endOfTimeMs, prefix))
      return next.stream.startsWith(prefix);
    return false;
  };

  /** A sweep moves a further origin's messages from the stream's own name, and needs the cursor then. */
  const hasMisplaced = async (consumer: string, name: string, epoch: number): Promise<boolean> => {
    const stream = publishedNameOf(name);
    if (stream === name) return false;
    return (await parked.lowestFrom({ consumer, stream, epoch, seq: 0 }))?.epoch === epoch;
  };

  const hasCursorEnded = async (
    consumer: string,
    stream: string,
    listed: Listed<Cursor>,
    untilMs: number,
  ) => {
    if (!isIdleCursor(listed, untilMs)) return false;
    // A counter of this database knows of delayed messages that the cursor has not heard of.
    const { state } = await streams.look(publishedNameOf(stream), []);
    const { record } = listed;
    if ('counter' in state && isCounterOf(state.counter, record.epoch, originOf(record)))
      return false;
    const [lowest, aside, furtherOrigins] = await Promise.all([
      // Protection: the expiry finds the parked message of a blocked stream.
      parked.lowest(consumer, stream),
      parked.lowest(consumer, asideNameOf(stream)),
      cursors.list(cursorKeyOf(consumer, originPrefixOf(stream)), 1),
    ]);
    // Protection: a cursor does not expire while a further origin has parked messages.
    if (await hasParkedOrigin(consumer, stream)) return false;
    if (await hasMisplaced(consumer, stream, record.epoch)) return false;
    // Protection: a cursor with parked messages does not expire.
    return !lowest && !aside && furtherOrigins.length === 0;
  };

  return {
    counters: (keepMs: number) =>
      expirePage({
        progress: counterExpiry,
        keepMs,
        prefix: '',
        records: counters,
        hasEnded: hasCounterEnded,
      }),
    cursors: (consumer: string, keepMs: number) =>
      expirePage({
        progress: cursorExpiryOf(consumer),
        keepMs,
        prefix: `${encodeName(consumer, 'the consumer')}~`,
        records: cursors,
        hasEnded: (...call) => hasCursorEnded(consumer, ...call),
      }),
  };
}
