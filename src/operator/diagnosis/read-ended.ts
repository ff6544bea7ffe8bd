import type { DelayRow, EntryRow } from '../../shared/backends/store/inspection.ts';
import { coordinationIds } from '../../shared/core/coordination.ts';
import { lazy, memoized } from '../../shared/core/lazy.ts';
import type { SequenceRef } from '../../shared/core/message.ts';
import { isActive } from '../../shared/delay/decide.ts';
import { tombstoneKeyOf } from '../../shared/delay/transactional.ts';
import { erasableKeysOf } from '../../shared/failures/removed/decide.ts';
import { allSubscriptions, directivesIn } from '../../shared/fifo/directives/decide.ts';
import { directivesRecord } from '../../shared/fifo/directives/store.ts';
import { isErasedEntry } from '../../shared/outbox/decide.ts';
import type { MessageFacts } from './facts.ts';
import type { Reading } from './reading.ts';

type Traces = Pick<MessageFacts, 'run' | 'letter' | 'parked'> & {
  readonly key: string;
  readonly place: SequenceRef | undefined;
  readonly entry: EntryRow | undefined;
  readonly delay: DelayRow | undefined;
};

export type ReadEnds = ReturnType<typeof endsReader>;

/**
 * @returns a function that reads whether a message was erased, or has lost its delay id. All calls
 * together take one read if nothing was ever erased, besides one for each lost id.
 */
export function endsReader(reading: Reading) {
  const { store } = reading.sources;
  const counted = <T>(read: Promise<T>) => {
    reading.countReads(1);
    return read;
  };
  const hasErasures = lazy(async () => {
    const directives = directivesIn(
      (await counted(directivesRecord.get(store.relayLeases)))?.record,
    );
    return new Map(directives).get(allSubscriptions)?.removedUntilMs !== undefined;
  });
  const markedAtMs = memoized(
    async (id: string) => (await counted(store.relayLeases.get(id)))?.writtenAtMs ?? 0,
  );

  async function erasedAtMs({ key, place, entry, delay, run, parked }: Traces) {
    // The last trace of the message's way. A key or stream can be used again after its erasure.
    const tracedAtMs = Math.max(
      entry?.createdAtMs ?? parked?.parkedAtMs ?? 0,
      delay?.writtenAtMs ?? 0,
      run?.record.startedAtMs ?? run?.record.firstSeenAtMs ?? 0,
    );
    if (entry && isErasedEntry(entry) && entry.writtenAtMs >= tracedAtMs) return entry.writtenAtMs;
    if (tracedAtMs === 0 || !(await hasErasures())) return undefined;
    const orderedBy = place?.stream ?? run?.record.orderingKey;
    const ids = [
      ...erasableKeysOf(key).map((one) => coordinationIds.removalMark('key', one)),
      ...(orderedBy ? [coordinationIds.removalMark('stream', orderedBy)] : []),
    ];
    return (await Promise.all(ids.map(markedAtMs))).find((atMs) => atMs >= tracedAtMs);
  }

  /** The ledger has only the latest message of an id, but the outbox keeps each tombstone. */
  async function withdrawnAtMs({ place, entry, delay }: Traces) {
    if (!place || entry?.dueAtMs === undefined || delay) return undefined;
    const key = tombstoneKeyOf({ target: entry.topic, seqRef: place });
    return (await reading.queries.entriesOfKeys([key], 1))[0]?.createdAtMs;
  }

  return async (traces: Traces): Promise<Pick<MessageFacts, 'erasedAtMs' | 'withdrawnAtMs'>> => {
    const { run, letter, delay } = traces;
    if (letter || isActive(delay) || run?.record.state === 'done') return {};
    return { erasedAtMs: await erasedAtMs(traces), withdrawnAtMs: await withdrawnAtMs(traces) };
  };
}
