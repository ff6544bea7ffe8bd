import { warnOnce } from '../../core/warn-once.ts';
import { stampMs } from '../../outbox/decide-source.ts';
import type { Cursor } from '../cursor.ts';
import { sweepSoon, writeCursor } from '../cursor-access.ts';
import { streamLeaseRemainingMs, waitBecause } from '../decide.ts';
import { type Directive, noDirective, rereadMs } from '../directives/decide.ts';
import type { FifoLayer } from '../options.ts';
import {
  awaitsDirective,
  awaitsNacked,
  type Candidate,
  cancelledRewindOf,
  candidateOf,
  firstCursorOf,
  lastOmittedOf,
  mayRewind,
  rewoundForReplay,
} from '../replay/decide-replay.ts';
import { passedInReplay, rewindOf } from '../replay/rewind.ts';
import type { StreamPosition } from '../store.ts';
import { publishedNameOf } from '../stream-names.ts';
import type { RareCase, Reconciled, TurnRequest } from './rare-case.ts';

/** An operator has requested or cancelled a replay of the subscription (protocol 11.5). */
export const replay: RareCase = async (layer, request) => {
  const { position, message, arrival, current, decide } = request;
  const directive = layer.directive?.() ?? noDirective;
  if (!directive.replay && !current?.record.replay) return;
  const candidate = candidateOf(message, arrival, directive);
  if (!candidate) warnIfLeftOut(layer, request, directive);
  const cursor =
    current?.record ?? (candidate && firstCursorOf(candidate, layer.startAt, layer.clock.nowMs()));
  if (!cursor) return;
  const rewinds = candidate && mayRewind(cursor, candidate);
  // The message must stay unacked, because the run that holds the stream would remove a parked copy.
  if (streamLeaseRemainingMs(current) > 0)
    return rewinds ? waitBecause('copyOfGuard', 1_000) : undefined;

  const cancelled = cancelledRewindOf(cursor, directive);
  if (cancelled)
    return move(
      layer,
      request,
      passedInReplay(cursor, cancelled, cancelled.last, layer.peers.newId()),
    );
  const rewound =
    rewinds &&
    rewoundForReplay(
      cursor,
      await withFirstInOutbox(layer, position, cursor, candidate),
      layer.peers.newId(),
    );
  if (rewound) return move(layer, request, rewound);
  if (current && awaitsDirective(current, directive) && decide().kind === 'process')
    return waitBecause('retry', rereadMs);
  return passOmitted(layer, request, cursor, candidate, directive);
};

/**
 * No sweep is due for a blocked stream. So a rewind that lifts a block makes a sweep due: before its
 * write in case this process dies, and after it in case a sweep has seen the block meanwhile.
 */
async function move(layer: FifoLayer, { position, current }: TurnRequest, write: Cursor) {
  // Protection: a blocked stream that a replay rewinds is swept again.
  const liftsBlock = Boolean(current?.record.blocked && !write.blocked);
  if (liftsBlock) await sweepSoon(layer, position.stream);
  const { kind } = await writeCursor(layer, position.stream, write, current);
  if (liftsBlock) await sweepSoon(layer, position.stream);
  return kind === 'applied' ? 'moved' : 'reread';
}

/** Moves a rewound cursor over the messages that will not come, up to the lowest that has arrived. */
async function passOmitted(
  layer: FifoLayer,
  request: TurnRequest,
  cursor: Cursor,
  candidate: Candidate | undefined,
  directive: Directive,
): Promise<Reconciled> {
  const { position, arrival, current } = request;
  const rewind = rewindOf(cursor);
  const omitted = rewind && lastOmittedOf(cursor, rewind, arrival, candidate, directive);
  if (!rewind || omitted === undefined) return;
  if (layer.early === 'nack' && current && awaitsNacked(current, arrival, directive)) return;
  const from = cursor.last + 1;
  const to =
    position.seq === from
      ? omitted
      : Math.min(omitted, (await lowestArrived(layer, position, from)) - 1);
  if (to < from) return;
  const result = await move(
    layer,
    request,
    passedInReplay(cursor, rewind, to, layer.peers.newId()),
  );
  if (result === 'moved')
    layer.log.warn(
      { stream: position.stream, from, to },
      candidate
        ? 'handled messages not replayed, because they were published before the replayed time'
        : 'handled messages not replayed, because Pub/Sub did not redeliver them',
    );
  return result;
}

async function lowestArrived(
  { store, deliveries }: FifoLayer,
  position: StreamPosition,
  from: number,
) {
  const parked = await store.lowestFrom({ ...position, seq: from });
  return Math.min(
    parked?.epoch === position.epoch ? parked.seq : position.seq,
    deliveries.lowestAfter({ ...position, seq: from - 1 }) ?? position.seq,
  );
}

/**
 * A filter may exclude the predecessor of a message, so the first sequence number of the replayed
 * time is looked up in the publisher's outbox, if that is in this database.
 */
async function withFirstInOutbox(
  { receives, database }: FifoLayer,
  position: StreamPosition,
  cursor: Cursor,
  candidate: Candidate,
): Promise<Candidate> {
  const { epoch, sequence, source } = candidate;
  const { atMs, fromMs } = candidate.replay;
  const isNeeded = cursor.replay?.atMs !== atMs && stampMs(source.previous ?? 0) >= fromMs;
  if (!isNeeded || !receives?.hasFilter || !(await database?.numbers(position, source.origin)))
    return candidate;
  const stream = publishedNameOf(position.stream);
  let [low, high] = [Math.min(cursor.start, sequence), sequence];
  while (low < high) {
    const seq = Math.floor((low + high) / 2);
    const [dated] = await receives.history({ stream, epoch, from: seq, to: seq }, 1);
    if ((dated?.createdAtMs ?? 0) >= fromMs) high = seq;
    else low = seq + 1;
  }
  return { ...candidate, earlier: low };
}

function warnIfLeftOut(
  { log }: FifoLayer,
  { position, message }: TurnRequest,
  { replay }: Directive,
) {
  const { publishTimeMs = 0 } = message;
  if (replay && publishTimeMs >= replay.fromMs && publishTimeMs <= replay.atMs)
    warnOnce(
      log,
      'a replay leaves out streams whose publisher does not send ptk-source; if you did not rewind them before the replay, rewind each with pubsub-toolkit streams replay, and seek again',
      { stream: position.stream },
    );
}
