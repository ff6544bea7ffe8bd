import type { Stored } from '../../core/ports.ts';
import { withTimeout } from '../../core/time.ts';
import { type Cursor, freshCursor, hasHeadArrived, skippedNext } from '../cursor.ts';
import { writeCursor } from '../cursor-access.ts';
import { streamLeaseRemainingMs } from '../decide.ts';
import type { FifoLayer } from '../options.ts';
import type { StreamPosition } from '../store.ts';
import { publishedNameOf } from '../stream-names.ts';
import { warnOfFailedLookUp } from './gaps.ts';

/** Pub/Sub adds this attribute to every message of a topic with a schema. */
export const schemaAttribute = 'googclient_schemaname';

/**
 * Skips the next sequence number if the topic rejected its message. A topic with a schema also
 * rejects the tombstone, so only the outbox entry records this.
 * @param early a later message of the stream, which has arrived
 * @returns whether the cursor must be read again
 */
export async function skipRefused(
  layer: FifoLayer,
  early: StreamPosition,
  current: Stored<Cursor> | undefined,
  origin: string | undefined,
): Promise<boolean> {
  const { gaps, clock, storeTimeoutMs, telemetry } = layer;
  const { stream, epoch } = early;
  const cursor = current?.record ?? freshCursor(epoch, Number(layer.startAt));
  const seq = cursor.last + 1;
  if (!gaps || hasHeadArrived(cursor) || streamLeaseRemainingMs(current) > 0) return false;
  const lookUp = withTimeout(
    clock,
    storeTimeoutMs,
    'the outbox',
    gaps.ledger.find(publishedNameOf(stream), epoch, seq),
  );
  const entry = await lookUp.catch((error: unknown) =>
    warnOfFailedLookUp(telemetry.log, stream, seq, error),
  );
  if (entry?.state !== 'dead') return false;
  if (origin && (await layer.database?.numbers(early, origin)) === false) return false;
  const write = skippedNext(cursor, layer.peers.newId());
  const put = await writeCursor(layer, stream, write, current);
  if (put.kind === 'applied') {
    telemetry.count('ptk.fifo.skipped');
    telemetry.log.info(
      { stream, epoch, seq },
      'skipped a sequence number whose message the topic has refused',
    );
  }
  return true;
}
