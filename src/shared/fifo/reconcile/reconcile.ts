import type { Stored } from '../../core/ports.ts';
import { pause } from '../../core/time.ts';
import type { Arrival } from '../arrival.ts';
import { type Cursor, cursorOf, originOf, resumed } from '../cursor.ts';
import { sweepSoon, writeCursor } from '../cursor-access.ts';
import { type StreamWait, streamLeaseRemainingMs, waitBecause } from '../decide.ts';
import { schemaAttribute, skipRefused } from '../gaps/refused.ts';
import type { FifoLayer } from '../options.ts';
import { park } from '../parking/park.ts';
import { replayStepBeforeRun } from '../replay/decide-replay.ts';
import { confirmsRestore } from '../restore/decide-restore.ts';
import { meetNewEpoch, unfinishedFormerNameOf, warnOfShortRetention } from '../restore/epochs.ts';
import { continueForgotten, createCursor, otherNameOf } from '../restore/origins.ts';
import type { Positioned } from '../stream-item.ts';
import type { Move, TurnDecision } from './decide.ts';

/** A message that asks for its turn, and the cursor as it was last read. */
type Request = Positioned & {
  readonly arrival: Arrival;
  readonly current: Stored<Cursor> | undefined;
  readonly runId: string;
  /** For how long a sweep has found the message waiting. */
  readonly waitingMs: number | undefined;
  /** Previews the second stage, because some cases concern only an early or a runnable message. */
  decide(): TurnDecision;
};

/** A wait, with what was found out on the way. */
export type TurnWait = StreamWait & {
  /** Whether a run holds the stream of an early message. */
  readonly isHeld?: boolean;
  /** The cursor was just moved or unblocked, perhaps up to a parked message. */
  readonly hasMovedCursor?: boolean;
  /** The missing sequence number may be skipped later. */
  readonly isUndecided?: boolean;
  /** With `renamed`: the name under which earlier messages are parked. */
  readonly formerName?: string;
};

/** Nothing means that the case does not apply. After `moved`, the cursor is read again too. */
type Reconciled = 'reread' | 'moved' | TurnWait | Move | undefined;
type RareCase = (layer: FifoLayer, request: Request) => Promise<Reconciled>;

/**
 * The first stage of a turn: the rare cases that need reads or writes of their own, in order. The
 * `decide.ts` beside this file has the others, including the rewind after a restore.
 */
export async function reconcile(layer: FifoLayer, request: Request): Promise<Reconciled> {
  for (const rareCase of [
    furtherOrigin,
    confirmedRestore,
    firstSeen,
    newEpoch,
    unreachablePredecessor,
    replay,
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
  const cursor = cursorOf(current.record);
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

/** A replayed stream is still looking for its first replayed message. */
const replay: RareCase = async (layer, { position, arrival, current, runId, decide }) => {
  if (!current?.record.replay || decide().kind !== 'process') return;
  const step = replayStepBeforeRun(current, arrival, layer.directive?.().replay, runId);
  if (step?.kind !== 'rewind') return step && waitBecause('retry', step.retryAfterMs);
  const put = await writeCursor(layer, position.stream, step.write, current);
  return put.kind === 'applied'
    ? { ...waitBecause('early'), delta: position.seq - step.write.last, hasMovedCursor: true }
    : 'reread';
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
