import { exponentialBackOff } from '../core/back-off.ts';
import { logFailure } from '../core/log-failure.ts';
import { pause, waitAtMost } from '../core/time.ts';
import { isAfter, type Position } from './decide.ts';
import { slowMs } from './publishing.ts';
import {
  createStreamRelay,
  emptyTurn,
  entriesAtOnce,
  publishClaimed,
  type RelayTurn,
  type TurnParts,
} from './relay-turns.ts';
import { createTurnSlots } from './turn-slots.ts';

/** Where a transaction has written an entry: in a stream, or else under an id. */
export type EntryRef = (Position & { readonly stream: string }) | { readonly id: string };

/** The waits for a stream add up to about 3 s. After that, its entries are left to a sweep. */
const mostWaits = 10;
/** An entry is due from its commit, which may be ahead of the local estimate of the store's clock. */
const clockErrorMs = 500;
/** While turns overlap, new ones start together at this interval, and so share store calls. */
const gatherMs = 25;

/** `turn` ends with the stream's current or next turn. */
type QueuedStream = { last: Position; hasNew: boolean; turn?: Promise<unknown> };

/**
 * Publishes the entries that this process has just committed, without searching the outbox. Commits
 * during a stream's turn share its next turn. What fails here is found by a sweep.
 */
export function createCommittedEntries(parts: TurnParts, onTurn: (turn: RelayTurn) => void) {
  const { streams, denials, log } = parts;
  const { clock } = parts.system;
  const relayStream = createStreamRelay({ ...parts, earlyMs: clockErrorMs });
  const stopping = new AbortController();
  const { signal } = stopping;
  const admitted = createTurnSlots(parts, signal);
  const running = new Set<Promise<void>>();
  const endsOfWaits = new Set<() => void>();

  const run = (stream: string, work: Promise<void>): Promise<void> => {
    const ended: Promise<void> = work
      .catch(logFailure(log, 'warn', 'stream not relayed', { stream }))
      .finally(() => running.delete(ended));
    running.add(ended);
    return ended;
  };

  const backOff = async (waits: number) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    endsOfWaits.add(resolve);
    if (!signal.aborted) await waitAtMost(clock, exponentialBackOff(waits, 20, 500), promise);
    endsOfWaits.delete(resolve);
  };

  let gathering: Promise<void> | undefined;
  const gathered = () =>
    (gathering ??= pause(clock, gatherMs).then(() => {
      gathering = undefined;
    }));

  const queued = new Map<string, QueuedStream>();

  const takeTurn = async (stream: string, state: QueuedStream, isRepeat: boolean) => {
    state.hasNew = false;
    if (signal.aborted) return emptyTurn();
    if (isRepeat) {
      // The relay that held the stream has usually published these entries too.
      const [lowest] = await streams.pending(stream, 1);
      if (!lowest || isAfter(lowest.entry, state.last)) return emptyTurn();
    }
    return relayStream(stream, signal);
  };

  const publishStream = async (stream: string, state: QueuedStream, isBusy: boolean) => {
    let start = isBusy ? gathered() : undefined;
    try {
      for (let waits = 0; waits <= mostWaits && !signal.aborted;) {
        // A slow turn continues, but gives up its slot.
        const started = admitted(stream, async () => {
          await start;
          const result = takeTurn(stream, state, waits > 0);
          await waitAtMost(clock, slowMs, result);
          return { result };
        });
        state.turn = started;
        const turn = await (await started).result;
        if (turn) onTurn(turn);
        if (!turn || turn.isWaiting) await backOff(waits++);
        else if (turn.failed === 0 && (turn.isLeft || state.hasNew)) waits = 0;
        else return;
        start = waits === 0 ? gathered() : undefined;
      }
    } finally {
      queued.delete(stream);
    }
  };

  /** Entries without a stream: those that wait, and those of the batch that is being published. */
  const waitingIds = new Set<string>();
  let batch: { readonly ids: ReadonlySet<string>; readonly turn: Promise<void> } | undefined;
  let isPublishingIds = false;

  const publishBatch = async (ids: readonly string[]) => {
    // A claim fails as a whole if another relay has claimed one of its entries.
    for (let tries = 0; tries < mostWaits && !signal.aborted; tries++) {
      const pending = await streams.pendingUnordered(ids);
      const due = pending.filter(({ entry }) => entry.attempts === 0 && !denials?.has(entry.topic));
      if (due.length === 0) return;
      const claimed = await streams.claimUnordered(due, clock.nowMs() + parts.relayLeaseMs);
      if (!claimed) continue;
      const turn = emptyTurn();
      await publishClaimed(parts, claimed, due, turn);
      return onTurn(turn);
    }
  };

  const publishIds = async () => {
    isPublishingIds = true;
    // Yield, so that all calls of a transaction share a batch.
    await undefined;
    while (waitingIds.size > 0 && !signal.aborted) {
      const ids = [...waitingIds.values().take(entriesAtOnce)];
      for (const id of ids) waitingIds.delete(id);
      batch = { ids: new Set(ids), turn: run('', publishBatch(ids)) };
      await waitAtMost(clock, slowMs, batch.turn);
      if (waitingIds.size > 0 && waitingIds.size < entriesAtOnce) await gathered();
    }
    batch = undefined;
    isPublishingIds = false;
  };

  const addToStream = (stream: string, last: Position, isBusy: boolean) => {
    const known = queued.get(stream);
    const state = known ?? { last, hasNew: true };
    state.hasNew = true;
    if (isAfter(last, state.last)) state.last = last;
    queued.set(stream, state);
    if (!known) void run(stream, publishStream(stream, state, isBusy));
  };

  return {
    add(entries: readonly EntryRef[]): void {
      if (signal.aborted) return;
      const isBusy = queued.size > 0;
      for (const entry of entries)
        if ('id' in entry) waitingIds.add(entry.id);
        else addToStream(entry.stream, entry, isBusy);
      if (waitingIds.size > 0 && !isPublishingIds) void run('', publishIds());
    },
    /** The turn in which a stream is being published; `''` means entries without a stream. */
    turnOf: (stream: string) => (stream === '' ? batch : queued.get(stream))?.turn,
    hasUnordered: (id: string): boolean => waitingIds.has(id) || batch?.ids.has(id) === true,
    hasUnorderedBacklog: (): boolean => waitingIds.size > entriesAtOnce,
    /** Starts no further turn, and waits for those in flight. */
    async stop(): Promise<void> {
      stopping.abort();
      for (const end of endsOfWaits) end();
      await Promise.all(running);
    },
  };
}
