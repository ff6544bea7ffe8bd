import { coordinationIds } from '../../shared/core/coordination.ts';
import type { Stored } from '../../shared/core/ports.ts';
import { publishClockMarginMs, type Removed } from '../../shared/failures/removed/decide.ts';
import { announceMarks, writeMark } from '../../shared/failures/removed/marks.ts';
import type { Cursor } from '../../shared/fifo/cursor.ts';
import { allSubscriptions } from '../../shared/fifo/directives/decide.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import type { EraseTarget, Selection } from './decide-selection.ts';
import { partsFor, type RemovalParts, timed } from './pass.ts';

export type ErasureMarks = Awaited<ReturnType<typeof openErasureMarks>>;

/**
 * Collects what keeps Pub/Sub from bringing erased messages back. Clocks differ, so the marks cover
 * the messages of the last moments by their ids and stamps, and not by their time.
 * @throws STORE_UNAVAILABLE
 */
export async function openErasureMarks(
  parts: RemovalParts,
  target: EraseTarget,
  selection: Selection,
) {
  const { store, system } = parts;
  const localMs = system.clock.nowMs();
  const storeMs = await timed(parts, store.streams).readClock();
  const beforeMs = Math.floor(Math.min(localMs, storeMs)) - publishClockMarginMs;
  let latestMs = Math.max(localMs, storeMs);
  const messageIds = new Set<string>();
  const stamps = new Map<string, NonNullable<Removed['stamps']>[number]>();
  const streams = new Set(
    'stream' in target ? [target.stream, publishedNameOf(target.stream)] : [],
  );

  const isRecent = ({ writtenAtMs }: Stored<unknown>): boolean => {
    latestMs = Math.max(latestMs, writtenAtMs);
    return writtenAtMs >= beforeMs - publishClockMarginMs;
  };

  return {
    /** Call this for each selected record that names a message. */
    noteMessage(stored: Stored<unknown>, messageId: string | undefined): void {
      if (isRecent(stored) && messageId) messageIds.add(messageId);
    },
    noteCursor(stored: Stored<Cursor>, name: string): void {
      const stream = [name, publishedNameOf(name)].findLast(selection.isStream);
      if (stream === undefined) return;
      streams.add(stream);
      const { origin, stamp = 0 } = stored.record.source ?? {};
      if (isRecent(stored) && origin)
        stamps.set(`${origin} ${stamp} ${stream}`, { stream, origin, stamp });
    },
    /** Stores what is known so far. @throws STORE_UNAVAILABLE, RECORD_UNREADABLE */
    async write(): Promise<void> {
      const marks = partsFor(system, store.relayLeases);
      const names = [...new Set([...streams, ...selection.streams])].filter(selection.isStream);
      const ids =
        'key' in target
          ? [coordinationIds.removalMark('key', target.key)]
          : names.map((name) => coordinationIds.removalMark('stream', name));
      for (const id of ids)
        await writeMark(marks, id, {
          beforeMs,
          messageIds: [...messageIds],
          stamps: [...stamps.values()],
        });
      // Protection: a seek does not bring an erased message back.
      await announceMarks(marks, allSubscriptions, latestMs + publishClockMarginMs);
    },
  };
}
