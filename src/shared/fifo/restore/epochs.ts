import { attribute, type Message, streamSourceOf } from '../../core/message.ts';
import type { Stored } from '../../core/ports.ts';
import { type StoreParts, settledGet } from '../../core/records.ts';
import { warnOnce } from '../../core/warn-once.ts';
import type { Arrival } from '../arrival.ts';
import { type Cursor, type CursorSource, originOf } from '../cursor.ts';
import { readParked, sweepSoon, writeCursor } from '../cursor-access.ts';
import { streamLeaseRemainingMs } from '../decide.ts';
import type { FifoLayer } from '../options.ts';
import { decideNewEpoch } from '../reconcile/decide.ts';
import type { FifoStore, StreamPosition } from '../store.ts';
import { alternateNameOf, cursorNamesOf } from '../stream-names.ts';
import {
  decideConfirmedEpoch,
  decideOwnNewEpoch,
  isBeforeExpiry,
  restoreSince,
} from './decide-restore.ts';
import { cursorOfMessage } from './origins.ts';

const dayMs = 86_400_000;
/** The message retention that is assumed if the subscription is not known. */
const longestRetentionMs = 31 * dayMs;

type ConsumerStream = Pick<StreamPosition, 'consumer' | 'stream'>;

/** The lowest sequence number that is parked ahead of a cursor, in the cursor's epoch. */
async function lowestParkedAhead(
  store: FifoStore,
  { consumer, stream }: ConsumerStream,
  { epoch, last }: Cursor,
) {
  const parked = await store.lowestFrom({ consumer, stream, epoch, seq: last + 1 });
  return parked?.epoch === epoch ? parked.seq : undefined;
}

/**
 * Handles a message of a newer epoch than its cursor's: the stream continues there, or is blocked
 * (protocol 4.8).
 * @param waitingMs for how long a sweep has found the message parked
 * @returns `changed` if the cursor must be read again
 */
export async function meetNewEpoch(
  layer: FifoLayer,
  { stream, epoch }: StreamPosition,
  arrival: Arrival,
  current: Stored<Cursor>,
  waitingMs = 0,
): Promise<'changed' | 'waits'> {
  const { consumer, store, clock, log, gapTimeoutMs, onNewEpoch, startAt } = layer;
  if (streamLeaseRemainingMs(current) > 0) return 'waits';
  const cursor = current.record;
  const { source } = arrival;
  const follows = onNewEpoch === 'follow';
  const decideOwn = async () => {
    if (!source || originOf(cursor) !== source.origin) return undefined;
    return decideOwnNewEpoch(
      cursor,
      { ...arrival, source },
      {
        onNewEpoch,
        retentionMs: layer.receives?.retentionMs ?? longestRetentionMs,
        parkedSeq: await lowestParkedAhead(store, { consumer, stream }, cursor),
        waitingMs,
        gapTimeoutMs: follows ? 0 : gapTimeoutMs,
      },
    );
  };
  const own = await decideOwn();
  const [writeId, nowMs] = [layer.peers.newId(), clock.nowMs()];
  const untilMs = own && nowMs + gapTimeoutMs;
  const write =
    typeof own === 'object'
      ? own.write(writeId)
      : decideNewEpoch(current, arrival, {
          writeId,
          follows: follows && !own,
          startAt,
          nowMs,
          untilMs,
        });
  if (!write) return 'waits';
  if ((await writeCursor(layer, stream, write, current)).kind === 'outdated') return 'changed';
  const fields = { stream, epoch, before: cursor.epoch, last: cursor.last };
  if (write.epoch === epoch) {
    const hasExpired = own !== undefined && !write.source?.restore;
    log[hasExpired ? 'debug' : 'warn'](fields, 'stream continues in a newer epoch');
    return 'changed';
  }
  if (own) {
    log.warn(fields, 'stream waits for the rest of its epoch, and then continues in a newer one');
    return 'waits';
  }
  layer.telemetry.count('ptk.fifo.blocked', { reason: 'epoch' });
  log.error(fields, 'stream blocked: its publisher numbers in a newer epoch');
  return 'waits';
}

/**
 * Ends a stream's wait for messages of its old epoch, which a restore has erased (protocol 4.15).
 * Messages that are parked behind a gap in that epoch become `oldEpoch` dead letters.
 * @returns the first message of the newer epoch; `later` if the old epoch still has a message to
 * run; `undefined` if no restore holds up the stream
 * @throws STORE_UNAVAILABLE
 */
export async function confirmNewEpoch(
  parts: StoreParts<Cursor> & { readonly store: FifoStore },
  name: ConsumerStream,
  epoch: number,
): Promise<Message | 'later' | undefined> {
  const { store, system } = parts;
  const access = { ...parts, consumer: name.consumer };
  const first = await store.lowestFrom({ ...name, epoch, seq: 1 });
  if (first?.epoch !== epoch) return undefined;
  const { cursor: current, parked } = await readParked(parts, first);
  const source = parked && streamSourceOf(parked);
  if (!current || !source) return undefined;
  const cursor = current.record;
  const parkedSeq = await lowestParkedAhead(store, name, cursor);
  const arrival = { epoch, sequence: first.seq, source };
  const write = decideConfirmedEpoch(cursor, arrival, parkedSeq, system.randomId());
  if (typeof write !== 'object') return write;
  if (streamLeaseRemainingMs(current) > 0) return 'later';
  const put = await writeCursor(access, name.stream, write, current);
  if (put.kind === 'outdated') return 'later';
  // A sweep finds a stream by its lowest message, which may have been postponed for the gap.
  await sweepSoon(access, name.stream);
  return parked;
}

/**
 * A restore that erases the counters of a name on several topics may exchange their names. Only the
 * cursor under the former name shows that restore (protocol 4.15).
 * @throws STORE_UNAVAILABLE
 */
export async function restoreUnderFormerName(
  layer: FifoLayer,
  { epoch, source }: Arrival,
  message: Message,
): Promise<CursorSource['restore']> {
  const { consumer, receives } = layer;
  // With several topics, a consumer has both names without any restore.
  if (!source || !receives?.topic || receives.membership.hasOtherTopics()) return undefined;
  const name = alternateNameOf(message.attributes[attribute.stream] ?? '', receives.topic);
  const former = await cursorOfMessage((key) => settledGet(layer, key), consumer, name, message);
  return former && restoreSince(former.record, { epoch, source });
}

/** A backlog or a seek can hold messages from before an expiry, which the next epoch overtakes. */
export function warnOfShortRetention({ log, receives }: FifoLayer, { source }: Arrival): void {
  const days = receives?.topic ? Math.ceil(receives.retentionMs / dayMs) : 0;
  if (source?.retentionDays && source.retentionDays < days)
    warnOnce(
      log,
      `the subscription retains messages for longer than the publisher keeps idle streams, so new messages may overtake an old backlog or a seek; set the publisher's streamRetentionDays to at least ${days}`,
      { streamRetentionDays: source.retentionDays },
    );
}

/**
 * Once its counters have expired, a stream that is used on several topics may continue under its
 * other name. Its first message must then wait for those of the former name (protocol 4.16).
 * @returns the name under which such messages are parked, if there are any
 * @throws STORE_UNAVAILABLE
 */
export async function unfinishedFormerNameOf(
  { consumer, store, receives, owns }: FifoLayer,
  { epoch, source }: Arrival,
  message: Message,
): Promise<string | undefined> {
  if (!source || !receives?.topic) return undefined;
  const isUnfinished = async (name: string) => {
    const lowest = await store.lowest(consumer, name);
    const [parked] = lowest ? await store.ahead(lowest, 1) : [];
    // If the message has just been handled, more may follow.
    if (!lowest || !parked) return lowest !== undefined && lowest.epoch < epoch;
    return (
      isBeforeExpiry(streamSourceOf(parked), { epoch, source }) &&
      (await owns?.(lowest, parked)) !== false
    );
  };
  const former = alternateNameOf(message.attributes[attribute.stream] ?? '', receives.topic);
  const names = cursorNamesOf(message, former);
  return names[(await Promise.all(names.map(isUnfinished))).indexOf(true)];
}
