import type { StreamStart } from '../../shared/backends/store/inspection.ts';
import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { diagnose } from './decide.ts';
import { readHead } from './read-head.ts';
import type { Reading } from './reading.ts';

/** A stream of a list. Its diagnosis leaves out the dead letters and the further origins. */
export type ListedStream = Pick<StreamStart, 'lowest' | 'parked'> & {
  readonly diagnosis: Diagnosis;
};

/**
 * Diagnoses streams of a consumer together. A blocked stream takes no query of its own.
 * @returns in the order asked for
 * @throws MALFORMED_MESSAGE for an invalid name; RECORD_UNREADABLE; STORE_UNAVAILABLE
 */
export async function readStreamList(
  reading: Reading,
  consumer: string,
  streams: readonly string[],
): Promise<ListedStream[]> {
  const starts = await reading.queries.streamStarts(
    streams.map((stream) => ({ consumer, stream, publishedAs: publishedNameOf(stream) })),
  );
  return Promise.all(
    starts.map(async (start) => {
      const head = await readHead(reading, { consumer, stream: start.stream }, 1, start);
      const diagnosis = reading.withNotChecked(diagnose(head));
      return { lowest: start.lowest, parked: start.parked, diagnosis };
    }),
  );
}
