import { type DeadLetter, deadLetter } from '../../core/delivery.ts';
import { hash, type Message, streamSourceOf } from '../../core/message.ts';
import { refuseUnreadable, settledGet } from '../../core/records.ts';
import { readOwnRecord } from '../../dedup/accepted.ts';
import { isSameContent } from '../../dedup/decide.ts';
import { validWorkOf } from '../../dedup/identity.ts';
import { dedupIdOf, type KeyedWork } from '../../dedup/run.ts';
import { readKeyOf } from '../../dedup/senders.ts';
import type { Evidence } from '../../dedup/verdicts.ts';
import { arrivalOf, haveOtherSources, isReused } from '../arrival.ts';
import type { Cursor, CursorSource } from '../cursor.ts';
import type { FifoLayer } from '../options.ts';
import type { Passed } from '../reconcile/decide.ts';
import { needsDedupRecord, restoreOfOrigin } from '../restore/decide-restore.ts';
import { cursorOfMessage } from '../restore/origins.ts';
import type { StreamPosition } from '../store.ts';
import type { Positioned, StreamItem } from '../stream-item.ts';
import { compareWithRecent, isConflictBehind } from './decide-conflicts.ts';

// A publisher whose database was restored assigns sequence numbers again, possibly with the same
// keys. Such a message must not pass as a duplicate, even if it has no source that shows this.

type Compared = Positioned & Pick<StreamItem, 'work'>;
type First = { readonly fingerprint: string; readonly firstSeenAtMs: number | undefined };

function conflict(
  { dedup, clock }: FifoLayer,
  { key, fingerprint }: KeyedWork,
  first: First,
  round = 0,
): DeadLetter {
  const evidence: Evidence = {
    consumer: dedup.rules.consumer,
    keyHash: hash(key),
    fingerprint,
    stored: first.fingerprint,
    firstSeenAt: new Date(first.firstSeenAtMs ?? clock.nowMs()).toISOString(),
    round: round || undefined,
  };
  return deadLetter('conflict', JSON.stringify(evidence), key) as DeadLetter;
}

async function readRecord(layer: FifoLayer, { round }: Cursor, message: Message, work: KeyedWork) {
  const { rules, store } = layer.dedup;
  if (!store) return { key: work.key, record: undefined };
  const records = { ...layer, store };
  const key = await readKeyOf(records, rules.consumer, message, work.key);
  const own = await readOwnRecord(records, dedupIdOf({ ...rules, key, round }), work);
  const record = own.current?.record;
  if (record) refuseUnreadable(record, 'the dedup record');
  return { key, record };
}

/** @throws STORE_UNAVAILABLE, RECORD_UNREADABLE */
export async function isRecordedAsDone(
  layer: FifoLayer,
  cursor: Cursor,
  { message, work }: Pick<StreamItem, 'message' | 'work'>,
): Promise<boolean> {
  if (!work) return false;
  const { record } = await readRecord(layer, cursor, message, work);
  return record?.state === 'done' && isSameContent(record, work);
}

/** @throws STORE_UNAVAILABLE, RECORD_UNREADABLE */
export async function hasDedupRecord(
  layer: FifoLayer,
  cursor: Cursor,
  message: Message,
): Promise<boolean> {
  const work = validWorkOf(message, layer.dedup.rules);
  return (
    work !== undefined && (await readRecord(layer, cursor, message, work)).record !== undefined
  );
}

/**
 * A serial key may recur in a stream that the restore did not roll back. Then only the stream in
 * which the key first ran shows the restore (protocol 4.15).
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function restoreInStreamOfKey(
  layer: FifoLayer,
  cursor: Cursor,
  { message, work, arrival: { source } }: StreamItem,
): Promise<CursorSource['restore']> {
  if (!work || !source) return undefined;
  const stream = (await readRecord(layer, cursor, message, work)).record?.seqRef?.stream;
  if (stream === undefined || stream === work.seqRef?.stream) return undefined;
  const first = await cursorOfMessage(
    (key) => settledGet(layer, key),
    layer.consumer,
    stream,
    message,
  );
  return first && restoreOfOrigin(first.record, source);
}

/**
 * The dead letter for a message behind the cursor, unless the message is a duplicate.
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function deadLetterOfPassed(
  layer: FifoLayer,
  { position, message }: Positioned,
  { letter }: Passed,
  cursor: Cursor | undefined,
): Promise<DeadLetter | undefined> {
  const work = validWorkOf(message, layer.dedup.rules);
  if (!cursor || !work) return letter;
  if (letter) {
    // A restore also rolls back messages that were handled, and their duplicates are only acked.
    const isRolledBack =
      ['sequenceReused', 'oldEpoch'].includes(letter.reason) && streamSourceOf(message);
    return isRolledBack && (await isRecordedAsDone(layer, cursor, { message, work }))
      ? undefined
      : letter;
  }
  // The dedup record is read only if the cursor cannot confirm a duplicate.
  const byCursor = compareWithRecent(cursor, position, work);
  const ttlMs = layer.dedup.store ? layer.dedup.ttlMs : 0;
  const needsRecord = needsDedupRecord(cursor, position, message, ttlMs, layer.clock.nowMs());
  if (byCursor === 'same' && !needsRecord) return undefined;
  const { key, record } = await readRecord(layer, cursor, message, work);
  if (!record && needsRecord)
    return deadLetter(
      'sequenceReused',
      `number ${position.seq} is done, but this delayed message has no dedup record: it was cancelled before a restore, or it ran and its key has since changed or been lost`,
    ) as DeadLetter;
  if (byCursor === 'same' || !isConflictBehind(byCursor, record, work)) return undefined;
  if (record) return conflict(layer, { ...work, key }, record, cursor.round);
  return deadLetter(
    'conflict',
    `sequence number ${position.seq} was handled with other data`,
    key,
  ) as DeadLetter;
}

/** The dead letter for a message whose sequence number belongs to a different parked message. */
export function conflictWithParked(
  layer: FifoLayer,
  parked: Message,
  { position, message, work: known }: Compared,
): DeadLetter | undefined {
  if (isReused(arrivalOf(parked, position), arrivalOf(message, position)))
    return deadLetter(
      'sequenceReused',
      `another message waits under number ${position.seq}`,
    ) as DeadLetter;
  const first = validWorkOf(parked, layer.dedup.rules);
  const work = known ?? validWorkOf(message, layer.dedup.rules);
  if (!first || !work || isSameContent(first, work)) return undefined;
  return conflict(layer, work, { ...first, firstSeenAtMs: parked.publishTimeMs });
}

/** Whether a different message is parked at a message's position. */
export const differsFromParked = (layer: FifoLayer, parked: Message, item: Compared): boolean =>
  haveOtherSources(arrivalOf(parked, item.position), arrivalOf(item.message, item.position)) ||
  conflictWithParked(layer, parked, item) !== undefined;

/** Whether parking a delivered message would replace another message. @throws STORE_UNAVAILABLE */
export async function isPositionTaken(layer: FifoLayer, item: StreamItem): Promise<boolean> {
  const [parked] = item.delivery ? await layer.store.ahead(item.position, 1) : [];
  return parked !== undefined && differsFromParked(layer, parked, item);
}

/** Whether a delivered message is parked too. False if the read fails. */
export const hasParkedCopy = (layer: FifoLayer, item: StreamItem): Promise<boolean> =>
  layer.store
    .ahead(item.position, 1)
    .then(([parked]) => parked !== undefined && !differsFromParked(layer, parked, item))
    .catch(() => false);

/**
 * The positions whose parked message a commit may delete. A parked message that differs from the
 * delivered one is left for the sweep, as is one that is parked after this read.
 */
export async function withoutConflicts(
  layer: FifoLayer,
  items: readonly StreamItem[],
  mayRead: boolean,
): Promise<StreamPosition[]> {
  const mayDelete = async (item: StreamItem) =>
    !item.delivery || (mayRead ? hasParkedCopy(layer, item) : item.isParkedCopy);
  const allowed = await Promise.all(items.map(mayDelete));
  return items.flatMap(({ position }, index) => (allowed[index] ? [position] : []));
}
