import { unlessUnreadable } from '../../shared/core/errors.ts';
import { diagnose } from '../diagnosis/decide.ts';
import { readHead } from '../diagnosis/read-head.ts';
import { lowestParked } from '../diagnosis/read-parked.ts';
import { beginReading } from '../diagnosis/reading.ts';
import type { Sources } from '../diagnosis/sources.ts';
import { plannedUntilMs } from './decide-wait.ts';

const sampledStreams = 25;

/**
 * Since when a consumer's parked messages have waited, without planned waits. The time is in the
 * future if all sampled streams wait as planned.
 * @throws STORE_UNAVAILABLE
 */
export async function readParkedSinceMs(
  sources: Sources,
  consumer: string,
): Promise<number | undefined> {
  const reading = beginReading(sources);
  const sample = await lowestParked(reading.queries, { consumer, stream: '' }, sampledStreams);
  const planned: number[] = [];
  for (const { stream, parkedAtMs: lastParkedAtMs } of sample.toSorted(
    (a, b) => a.parkedAtMs - b.parkedAtMs,
  )) {
    const head = await readHead(reading, { consumer, stream }).catch(unlessUnreadable);
    const diagnosis = head && diagnose(head);
    const untilMs = diagnosis && plannedUntilMs(diagnosis);
    // Each failed publish parks the message again.
    const stalledAtMs = diagnosis?.cause === 'publish-failed' ? diagnosis.sinceMs : undefined;
    const parkedAtMs = Math.min(lastParkedAtMs, stalledAtMs ?? lastParkedAtMs);
    if (untilMs !== undefined) planned.push(Math.max(untilMs, parkedAtMs));
    else if (planned.length > 0) return Math.min(parkedAtMs, ...planned);
    // Without planned waits, a message outside the sample counts too.
    else
      return Math.min(parkedAtMs, (await reading.queries.firstParkedAtMs(consumer)) ?? parkedAtMs);
  }
  return planned.length > 0 ? Math.min(...planned) : undefined;
}
