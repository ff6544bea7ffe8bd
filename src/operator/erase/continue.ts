import { logFailure } from '../../shared/core/log-failure.ts';
import { attribute, consumerIn, encodeName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { isLeased, isReadable, settledGet, settledPut } from '../../shared/core/records.ts';
import { streamIdOf, streamInId } from '../../shared/core/stream-id.ts';
import { waitFor } from '../../shared/core/wait.ts';
import type { RetryOwner } from '../../shared/failures/dead-letters/store.ts';
import type { WaitParts } from '../../shared/failures/retries/parts.ts';
import { recordTimer, updateRetry } from '../../shared/failures/retries/record.ts';
import type { Cursor } from '../../shared/fifo/cursor.ts';
import { decodeCursor } from '../../shared/fifo/decode.ts';
import { afterIds, type Listed } from '../../shared/fifo/retention/stream-records.ts';
import { originPrefixOf, publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { erasedCursor } from './decide.ts';
import type { Selection } from './decide-selection.ts';
import type { ErasureMarks } from './erasure-marks.ts';
import {
  callTimeoutMs,
  inUse,
  type Pass,
  type Plan,
  pagesOf,
  partsFor,
  type RemovalParts,
  timed,
} from './pass.ts';

// These steps come last in a pass: a stream or queue that continued earlier would run the messages
// that are still to be erased.

export type ContinueParts = RemovalParts & {
  /** Tells a subscription that its stored work is due. A push service has no timers of its own. */
  wake?(owner: RetryOwner): Promise<unknown>;
};

/** A stream of a consumer in which a tombstone has replaced a parked message. */
export type Unparked = RetryOwner & { readonly stream: string };

export const waitPartsOf = (
  { store, system, log }: RemovalParts,
  owner: RetryOwner,
): WaitParts => ({
  owner: { consumer: owner.consumer, subscription: owner.subscription },
  store: store.retries,
  payloads: store.payloads,
  system,
  log,
  storeTimeoutMs: callTimeoutMs,
  checkEveryMs: 0,
});

/** Removes error details from cursors, and unblocks the streams whose head is a tombstone. */
export async function eraseInCursors(
  parts: ContinueParts,
  pass: Pass,
  selection: Selection,
  marks: ErasureMarks | undefined,
): Promise<void> {
  const { store, system } = parts;
  const records = store.streamRecords.cursors;

  const planOf = async (listed: Listed<Cursor>): Promise<Plan> => {
    const { id, version } = listed;
    const [consumer = '', stream = ''] = [consumerIn(id), streamInId(id)];
    const cursor = decodeCursor(listed, id).record;
    marks?.noteCursor(listed, stream);
    const { epoch } = cursor;
    const isErased = (sequence: number) =>
      [stream, publishedNameOf(stream)].some((name) =>
        selection.hasPosition(consumer, { stream: name, epoch, sequence }),
      );
    const head = { consumer, stream, epoch, seq: cursor.last + 1 };
    const parked = isErased(head.seq)
      ? (await timed(parts, store.cursors).look(id, head)).parked
      : undefined;
    const isHeadErased =
      parked !== undefined && (pass.isPreview || attribute.tombstone in parked.attributes);
    const write = erasedCursor(cursor, isErased, isHeadErased, system.randomId());
    if (!write) return undefined;
    if (isLeased(listed)) return inUse;
    const writing = partsFor(system, store.cursors);
    return async () =>
      (await settledPut(writing, id, write, version, 'forever')).kind === 'applied';
  };

  const names = selection.cursorPrefixes().flatMap((name) => [name, originPrefixOf(name)]);
  // Jumps from consumer to consumer.
  for (let after: string | undefined; names.length > 0;) {
    const [first] = await timed(parts, records).list('', 1, after);
    if (!first) return;
    const scope = `${first.id.split('~')[0]}~`;
    const prefixes = [...new Set(names.map((name) => streamIdOf(name, scope)))];
    for (const prefix of prefixes)
      if (!prefixes.some((other) => other !== prefix && prefix.startsWith(other)))
        await pass.each('cursors', records, planOf, prefix);
    after = scope + afterIds;
  }
}

/** Makes the streams due that have tombstones, and the queues that have lost their first message. */
export async function continueWork(
  parts: ContinueParts,
  unparked: Iterable<Unparked>,
): Promise<void> {
  const { store, system, log } = parts;
  const [cursors, retries] = [timed(parts, store.cursors), timed(parts, store.retries)];
  const owners = new Map<string, RetryOwner>();
  const noteOwner = ({ consumer, subscription }: RetryOwner) =>
    owners.set(JSON.stringify([consumer, subscription]), { consumer, subscription });

  for (const one of unparked) {
    const lowest = await cursors.lowest(one.consumer, one.stream);
    if (!lowest) continue;
    const owner = { consumer: one.consumer, subscription: shortName(one.subscription) };
    // The query also synchronizes `nowMs` with the database's clock.
    await retries.nextDueAtMs(owner);
    await cursors.postpone(
      lowest,
      Math.floor(Math.min(store.retries.nowMs(), system.clock.nowMs())),
    );
    // Only a consumer with a record runs timers. Any other continues at its next sweep.
    const reading = partsFor(system, store.consumers);
    const known = await settledGet(reading, encodeName(one.consumer, 'the consumer'));
    if (!known) continue;
    await recordTimer(waitPartsOf(parts, owner), one.stream, waitFor(0));
    noteOwner(owner);
  }

  // Every queue is checked, because an interrupted run may have deleted its first message.
  for await (const page of pagesOf(parts, store.scans.retries)) {
    const queued = page.filter(({ record }) => isReadable(record) && record.isQueued);
    for (const queue of new Set(queued.map(({ record }) => record.queue))) {
      const first = await retries.endOf(queue, 'first');
      if (!first?.record.isQueued || isLeased(first) || first.record.dueAtMs <= first.nowMs)
        continue;
      const due = { dueAtMs: Math.floor(first.nowMs) };
      await updateRetry(waitPartsOf(parts, first.record), first.id, first, due);
      noteOwner(first.record);
    }
  }

  for (const owner of owners.values())
    await parts.wake?.(owner).catch(logFailure(log, 'warn', 'wake-up not created', owner));
}
