import type { Firestore } from '@google-cloud/firestore';
import type { Publisher } from '../../../src/shared/core/ports.ts';
import { firestoreRecordStore } from '../../../src/shared/firestore/records.ts';
import { firestoreStreamStore } from '../../../src/shared/firestore/streams.ts';
import type { RelayLease } from '../../../src/shared/outbox/decide.ts';
import { createRelay } from '../../../src/shared/outbox/relay.ts';
import {
  createSequencer,
  type Sequenced,
  type Sequencer,
} from '../../../src/shared/outbox/sequencer.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import type { Walk } from '../steps.ts';
import { unprotectedLeases, unprotectedStreams } from './controls.ts';
import { attributesOf, keyOf, leaseMs, type Outbox, plainPart, type SenderCell } from './plan.ts';
import type { ProcessTime } from './time.ts';

export type SendingParts = {
  readonly db: Firestore;
  readonly publisher: Publisher;
  readonly time: ProcessTime;
};

const storeTimeoutMs = 60_000;
/** So soon a relay takes what a publisher has left. */
export const handoffMs = 15_000;

const streamsOf = ({ db, time }: SendingParts) =>
  time.tracked(firestoreStreamStore(db, time.system.clock));

export function sequencerOf(
  parts: SendingParts,
  outbox: Outbox,
  through: Walk['through'] = (port) => port,
): Sequencer {
  const streams = unprotectedStreams(through(streamsOf(parts)), outbox.without);
  const { system } = parts.time;
  const options = { handoffMs, storeTimeoutMs };
  return createSequencer({
    streams,
    publisher: through(parts.publisher),
    system,
    log: silentLog,
    options,
    mode: outbox.mode ?? 'outbox',
  });
}

export function relayOf(
  parts: SendingParts,
  outbox: Outbox,
  streams = streamsOf(parts),
  through: Walk['through'] = (port) => port,
): ReturnType<typeof createRelay> {
  const { system, tracked } = parts.time;
  const leases = tracked(firestoreRecordStore<RelayLease>(parts.db, system.clock, 'ptk-relays'));
  return createRelay({
    streams: through(streams),
    leases: unprotectedLeases(through(leases), outbox.without),
    publisher: through(parts.publisher),
    system,
    log: silentLog,
    options: { relayLeaseMs: leaseMs, storeTimeoutMs },
  });
}

/** One pass of a relay that sees no other stream. */
export async function relayCell(parts: SendingParts, cell: SenderCell, walk?: Walk): Promise<void> {
  const streams = streamsOf(parts);
  async function* alone(due: AsyncIterable<string> | undefined) {
    for await (const stream of due ?? []) if (stream === cell.cell) yield stream;
  }
  const own: typeof streams = {
    ...streams,
    dueStreams: (nowMs) => alone(streams.dueStreams(nowMs)),
    dueCounters: (nowMs) => alone(streams.dueCounters?.(nowMs)),
  };
  await relayOf(parts, cell, own, walk?.through)();
}

/**
 * What the consumer gets of a sequenced message: `name` is all of it, and its number is not known
 * yet.
 */
export function draftOf({ cell, topic, consumer, without }: SenderCell, name: string) {
  const task = { cell, stop: 'nowhere', consumer, without, count: 0, isTogether: true };
  const attributes = attributesOf(task, plainPart(0));
  const { 'ptk-key': _, 'ptk-stream': __, 'ptk-seq': ___, 'ptk-epoch': ____, ...own } = attributes;
  return { stream: cell, topic, key: name, data: Buffer.from(name), attributes: own };
}

/** Of one cell: a message alone, whose counter is not known, then three at once. */
export const groups = [[1], [2, 3, 4]] as const;

export async function publishGroups(
  parts: SendingParts,
  cell: SenderCell,
  walk: Walk,
  numbered: (answer: Sequenced) => void,
): Promise<void> {
  const sequencer = sequencerOf(parts, cell, walk.through);
  for (const group of groups) {
    const told = group.map(async (index) =>
      numbered(await sequencer.publish(draftOf(cell, keyOf(cell.cell, index)))),
    );
    await Promise.all(told);
    await walk.step('answered');
    // In compact mode the second group takes the place of the first in the counter.
    if (cell.mode !== 'compact' || group === groups.at(-1)) await sequencer.flush();
  }
}
