import { exponentialBackOff } from '../core/back-off.ts';
import { ToolkitError, textOf } from '../core/errors.ts';
import { forEachConcurrently, pause } from '../core/time.ts';
import { counterOf, type Entry, isAfter, type Position } from './decide.ts';
import {
  createStreamRelay,
  emptyTurn,
  entriesAtOnce,
  publishClaimed,
  type RelayParts,
  type RelayTurn,
  resolveRelayParts,
  streamsAtOnce,
} from './relay-turns.ts';
import type { PendingEntry } from './store.ts';
import { forEachStream } from './turn-slots.ts';

/** The entries that one process wrote and left to a relay. */
export type OwnEntries = {
  isEmpty(): boolean;
  /** Where all of them are, if they are few: the rest of the outbox is then not read. */
  listed?():
    | { readonly streams: readonly string[]; readonly unorderedIds: readonly string[] }
    | undefined;
  /** Whether it has left a group in a counter, as compact streams do. */
  hasCarried(): boolean;
  /** Whether the process may have an entry in a stream; `''` means entries without a stream. */
  mayHave(stream: string): boolean;
  /** The highest sequence number that it wrote in a stream, if it remembers one. */
  lastOf(stream: string): Position | undefined;
  /** Whether a transaction has just committed that entry, which is then almost always pending. */
  isJustCommitted?(stream: string): boolean;
  /** Whether it may have written an entry of a stream that it does not remember. */
  mayBeForgotten(entry: Entry): boolean;
  hasUnordered(pending: PendingEntry): boolean;
};

/** Longer than any hand-off, claim or back-off, so that every pending entry is due by then. */
const horizonMs = 3_600_000;
/**
 * An entry without a stream that is not due may be claimed by a running relay. After this time it
 * is published anyway, at worst as a duplicate.
 */
const claimWaitMs = 5_000;

/**
 * Publishes one process's pending entries, ignoring their back-off. If another relay is publishing
 * them, waits for that relay.
 * @returns `all` resolves once none is pending or the signal aborts, and calls `onProgress` as
 * entries complete; `one` flushes one stream
 * @throws STORE_UNAVAILABLE, SERVICE_UNAVAILABLE; REFUSED if a topic permanently rejected a message
 */
export function createOutboxFlush(given: RelayParts, own: OwnEntries) {
  const parts = resolveRelayParts(given);
  const { streams, relayLeaseMs } = parts;
  const { clock } = parts.system;
  const relayStream = createStreamRelay(parts, true);
  const backOff = (waits: number) => pause(clock, exponentialBackOff(waits, 20, 500));

  /** The last entry of a stream that must be published, given its lowest pending one. */
  const targetOf = async (stream: string, lowest: Entry) => {
    const last = own.lastOf(stream);
    if (last || !own.mayBeForgotten(lowest)) return last;
    // A new entry that is not due belongs to a publisher that is publishing it now.
    const isHandedOff = lowest.attempts > 0 || lowest.nextAttemptAtMs <= clock.nowMs();
    return isHandedOff ? (await streams.pending(stream, entriesAtOnce)).at(-1)?.entry : undefined;
  };

  /**
   * A transaction that would have started the stream, and did not commit, leaves a target in an
   * epoch that the stream never reaches.
   */
  const reachable = async (stream: string, last: Position) => {
    const counter = counterOf((await streams.look(stream, [])).state);
    return counter && counter.epoch < last.epoch
      ? { epoch: counter.epoch, seq: counter.next - 1 }
      : last;
  };

  const flushStream = async (
    stream: string,
    { signal, turns, onProgress }: Flush,
  ): Promise<void> => {
    const lowestPending = async () => (await streams.pending(stream, 1))[0]?.entry;
    const committed = own.isJustCommitted?.(stream) ? own.lastOf(stream) : undefined;
    let lowest = committed ? undefined : await lowestPending();
    let last = committed ?? (lowest && (await targetOf(stream, lowest)));
    for (let waits = 0; last && !(lowest && isAfter(lowest, last)) && !signal.aborted;) {
      const turn = await relayStream(stream, signal, last);
      if (turn) turns.push(turn);
      else await backOff(waits++);
      if (turn?.failed) return;
      const before: Entry | undefined = lowest;
      lowest = turn?.last && !isAfter(last, turn.last) ? undefined : await lowestPending();
      if (lowest && before && !isAfter(lowest, before)) continue;
      onProgress();
      if (!lowest) return;
      if (lowest.epoch < last.epoch) last = await reachable(stream, last);
    }
  };

  const flushUnordered = async ({ signal, turns, onProgress }: Flush): Promise<void> => {
    const startMs = clock.monotonicMs();
    const listed = own.listed?.()?.unorderedIds;
    const pendingOf = (accepts: (pending: PendingEntry) => boolean) =>
      listed
        ? streams.pendingUnordered([...ids].slice(0, entriesAtOnce))
        : streams.dueUnordered(clock.nowMs() + horizonMs, entriesAtOnce, accepts);
    // Entries that are written from now on are left out, or a busy process would never finish.
    const ids = new Set<string>(listed);
    const collectId = (pending: PendingEntry) => {
      if (own.hasUnordered(pending)) ids.add(pending.id);
      // Accepting none reads all pages, and keeps no body in memory.
      return false;
    };
    if (!listed) await pendingOf(collectId);
    for (let waits = 0; ids.size > 0 && !signal.aborted;) {
      const pending = await pendingOf(({ id }) => ids.has(id));
      if (pending.length === 0 && listed) {
        for (const id of [...ids].slice(0, entriesAtOnce)) ids.delete(id);
        continue;
      }
      if (pending.length === 0) return;
      const isWaitOver = clock.monotonicMs() - startMs >= claimWaitMs;
      const due = pending.filter(
        ({ entry }) => isWaitOver || entry.attempts === 0 || entry.nextAttemptAtMs <= clock.nowMs(),
      );
      const claimed =
        due.length > 0 && (await streams.claimUnordered(due, clock.nowMs() + relayLeaseMs));
      if (!claimed || claimed.length === 0) await backOff(waits++);
      else {
        const turn = emptyTurn();
        await publishClaimed(parts, claimed, due, turn);
        turns.push(turn);
        for (const { id } of claimed) ids.delete(id);
        if (turn.failed === 0) onProgress();
      }
    }
  };

  const one = async (stream: string, signal: AbortSignal): Promise<void> => {
    const turns: RelayTurn[] = [];
    await flushStream(stream, { signal, turns, onProgress: () => {} });
    throwFirstFailure(turns);
  };

  const all = async (signal: AbortSignal, onProgress: () => void): Promise<void> => {
    const turns: RelayTurn[] = [];
    const mayContinue = () => !signal.aborted;
    const flush = async (stream: string) => {
      if (!own.mayHave(stream)) return;
      const run = { signal, turns, onProgress };
      await (stream === '' ? flushUnordered(run) : flushStream(stream, run));
    };
    const unload = async (stream: string) => {
      if (own.lastOf(stream))
        await streams.unload?.(stream, clock.nowMs() + horizonMs).then(onProgress);
    };
    const carrying = own.hasCarried() && streams.dueCounters?.(clock.nowMs() + horizonMs);
    if (carrying) await forEachConcurrently(streamsAtOnce, carrying, unload, mayContinue);
    const listed = own.listed?.()?.streams;
    const names = listed ? ['', ...listed] : streams.dueStreams(clock.nowMs() + horizonMs);
    await forEachStream(parts, names, flush, signal);
    throwFirstFailure(turns);
  };
  return { one, all };
}

/** What the parts of one flush share. */
type Flush = {
  readonly signal: AbortSignal;
  readonly turns: RelayTurn[];
  readonly onProgress: () => void;
};

/** Every entry is tried before the first failure is thrown. */
function throwFirstFailure(turns: readonly RelayTurn[]): void {
  // An error that asks for a retry comes first: after REFUSED the caller may assume that the rest
  // was published.
  const turn = turns.find(({ failed }) => failed > 0) ?? turns.find(({ dead }) => dead > 0);
  if (!turn) return;
  const { failed, error } = turn;
  const reason = error instanceof Error ? textOf(error) : 'see the log';
  throw failed > 0
    ? new ToolkitError(
        'SERVICE_UNAVAILABLE',
        `a message stays in the outbox, for a relay: ${reason}`,
        error,
      )
    : new ToolkitError('REFUSED', `an outbox message can never be published: ${reason}`, error);
}
