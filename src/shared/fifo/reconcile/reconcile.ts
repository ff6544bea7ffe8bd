import { pause } from '../../core/time.ts';
import { originOf, resumed } from '../cursor.ts';
import { sweepSoon, writeCursor } from '../cursor-access.ts';
import { streamLeaseRemainingMs, waitBecause } from '../decide.ts';
import { schemaAttribute, skipRefused } from '../gaps/refused.ts';
import type { FifoLayer } from '../options.ts';
import { park } from '../parking/park.ts';
import { confirmsRestore } from '../restore/decide-restore.ts';
import { meetNewEpoch, unfinishedFormerNameOf, warnOfShortRetention } from '../restore/epochs.ts';
import { continueForgotten, createCursor, otherNameOf } from '../restore/origins.ts';
import type { RareCase, Reconciled, TurnRequest } from './rare-case.ts';
import { replay } from './replay.ts';

/**
 * The first stage of a turn: the rare cases that need reads or writes of their own, in order. The
 * `decide.ts` beside this file has the others, including the rewind after a restore.
 */
export async function reconcile(layer: FifoLayer, request: TurnRequest): Promise<Reconciled> {
  for (const rareCase of [
    furtherOrigin,
    replay,
    confirmedRestore,
    firstSeen,
    newEpoch,
    unreachablePredecessor,
    formerName,
  ]) {
    const result = await rareCase(layer, request);
    if (result) return result;
  }
  return undefined;
}

/** Another database numbers a stream of the same name (protocol 4.14). */
const furtherOrigin: RareCase = async (
  layer,
  { position, message, arrival: { epoch, source }, current },
) => {
  if (!current) return;
  const cursor = current.record;
  // Protection: a cursor without an origin takes the first origin of its epoch.
  if (cursor.epoch === epoch && (!source || (originOf(cursor) ?? source.origin) === source.origin))
    return;
  const stream = await otherNameOf(layer, position, message, cursor);
  return stream === undefined ? undefined : { kind: 'move', reason: 'origin', stream };
};

/** The message shows that an operator has confirmed the restore that blocks the stream. */
const confirmedRestore: RareCase = async (layer, { position: { stream }, arrival, current }) => {
  if (!current?.record.blocked) return;
  const cursor = current.record;
  if (!confirmsRestore(cursor, arrival.source) || streamLeaseRemainingMs(current) > 0) return;
  await sweepSoon(layer, stream);
  await writeCursor(layer, stream, resumed(cursor, layer.peers.newId()), current);
  return 'moved';
};

/**
 * With `startAt: 'firstSeen'`, waits briefly and starts at the lowest sequence number received,
 * because messages may arrive out of order. Each message is parked first, so that other deliveries
 * can see it. A message that is too large to park still sees the others.
 */
const firstSeen: RareCase = async (layer, request) => {
  if (request.decide().reason !== 'start') return;
  const { position } = request;
  await park(layer, request, 'start');
  await pause(layer.clock, layer.startSettleMs);
  const parked = await layer.store.lowest(layer.consumer, position.stream);
  const lowest =
    parked && (parked.epoch - position.epoch || parked.seq - position.seq) < 0 ? parked : position;
  // The first write wins.
  await createCursor(layer, lowest);
  const { stream, epoch, seq } = lowest;
  layer.log.info({ stream, epoch, seq }, 'stream starts at the first sequence number seen');
  return 'reread';
};

/** The publisher's counter was recreated (protocol 4.8). */
const newEpoch: RareCase = async (layer, { position, arrival, current, waitingMs, decide }) => {
  if (!current || decide().reason !== 'epoch') return;
  return (await meetNewEpoch(layer, position, arrival, current, waitingMs)) === 'changed'
    ? 'reread'
    : undefined;
};

/**
 * An early message waits for a predecessor that cannot arrive: a schema rejected it, its cursor has
 * expired, a filter excludes it, or it was published before the subscription joined the stream.
 */
const unreachablePredecessor: RareCase = async (
  layer,
  { position, message, arrival, current, waitingMs, decide },
) => {
  const decision = decide();
  if (decision.reason !== 'early') return;
  if (
    schemaAttribute in message.attributes &&
    (await skipRefused(layer, position, current, arrival.source?.origin))
  )
    return 'reread';
  if (!current && (await continueForgotten(layer, position, message))) return 'reread';
  const result = await layer.passOver?.attempt(position, current, waitingMs);
  if (result === 'undecided') return { ...decision, isUndecided: true };
  return result === 'changed' ? 'moved' : undefined;
};

/** A stream that has expired may continue under another name (protocol 4.16). */
const formerName: RareCase = async (layer, { message, arrival, decide }) => {
  const decision = decide();
  const isFirst = decision.kind === 'process' && decision.cursor.last < decision.cursor.start;
  if (!isFirst || !arrival.source?.retentionDays) return;
  warnOfShortRetention(layer, arrival);
  const name = await unfinishedFormerNameOf(layer, arrival, message);
  // Protection: a stream that changes its name waits for its earlier messages.
  return name ? { ...waitBecause('renamed'), formerName: name } : undefined;
};
