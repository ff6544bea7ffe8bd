import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import type { Stored } from '../../shared/core/ports.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { diagnose } from './decide.ts';
import { limitsOf, readableCursor } from './read-head.ts';
import { type ConsumerPosition, positionOf } from './read-stream.ts';
import type { Reading } from './reading.ts';

export type StreamRetry = { readonly diagnosis: Diagnosis; readonly position: ConsumerPosition };

/**
 * The diagnoses of the streams in which these runs are retried, at two reads each. Only the cursor
 * has the time of the next attempt, and only a parked message can be retried by a command.
 * @returns by run; without those that are not the retrying next message of a stream's first origin
 * @throws STORE_UNAVAILABLE
 */
export async function readStreamRetries(
  reading: Reading,
  runs: readonly { readonly consumer: string; readonly run: Stored<DedupRecord> | undefined }[],
): Promise<ReadonlyMap<Stored<DedupRecord>, StreamRetry>> {
  const asked = runs.flatMap(({ consumer, run }) => {
    const seqRef = run?.record.seqRef;
    return run && seqRef ? [{ ...seqRef, seq: seqRef.sequence, consumer, run }] : [];
  });
  const found = asked.length > 0 ? await reading.queries.places(asked) : [];
  const pausesOf = await reading.pauses();
  const retries = new Map<Stored<DedupRecord>, StreamRetry>();
  for (const [index, { consumer, stream, epoch, seq, run }] of asked.entries()) {
    const cursor = readableCursor(found[index]?.cursor, { consumer, stream });
    if (cursor?.record.epoch !== epoch || cursor.record.last + 1 !== seq) continue;
    const diagnosis = diagnose({
      of: 'stream',
      limits: limitsOf(reading.sources, consumer),
      cursor,
      lowest: found[index]?.parked,
      run,
      ...pausesOf(consumer),
      nowMs: cursor.nowMs,
    });
    if (diagnosis.state === 'retrying')
      retries.set(run, { diagnosis, position: positionOf(cursor) });
  }
  return retries;
}
