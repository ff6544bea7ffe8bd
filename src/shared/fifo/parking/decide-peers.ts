import type { Stored } from '../../core/ports.ts';
import type { Arrival } from '../arrival.ts';
import { streamLeaseRemainingMs } from '../decide.ts';
import { decodeCursor } from '../decode.ts';
import { decideTurn } from '../reconcile/decide.ts';
import type { CursorProgress, StreamPosition } from '../store.ts';

/**
 * Whether another worker holds a stream, or has written its cursor since this worker started. An
 * older write may come from the process that this worker replaced.
 * @param workerId the prefix of this worker's run and write ids, if it has created any
 */
export function isWrittenByPeer(
  cursor: Stored<CursorProgress>,
  workerId: string | undefined,
  uptimeMs: number,
): boolean {
  const [writer] = String(cursor.record.runId || cursor.record.opId).split('.');
  if (writer === workerId) return false;
  return streamLeaseRemainingMs(cursor) > 0 || cursor.nowMs - cursor.writtenAtMs <= uptimeMs;
}

/** A message that this worker parked at `atMs`, when it was `delta` ahead of a held stream. */
export type Backlog = Pick<StreamPosition, 'epoch' | 'seq'> & {
  readonly delta: number;
  readonly atMs: number;
};

/**
 * The delta of a later message, if the stream was several messages behind within the last second.
 * A wrong guess parks one message needlessly: the read after parking decides what runs.
 */
export function expectedDeltaOf(
  backlog: Backlog | undefined,
  { epoch, seq }: Pick<StreamPosition, 'epoch' | 'seq'>,
  nowMs: number,
): number | undefined {
  if (backlog?.epoch !== epoch || seq <= backlog.seq) return undefined;
  return backlog.delta > 2 && nowMs - backlog.atMs < 1_000
    ? backlog.delta + seq - backlog.seq
    : undefined;
}

/** The delta of a message that is early in a stream which a run holds; otherwise `undefined`. */
export function deltaBehindRun(
  progress: Stored<CursorProgress>,
  arrival: Arrival,
): number | undefined {
  const decision = decideTurn(decodeCursor(progress, 'of the stream'), arrival);
  const isHeld = !progress.record.blocked && streamLeaseRemainingMs(progress) > 0;
  return isHeld && decision.reason === 'early' ? decision.delta : undefined;
}
