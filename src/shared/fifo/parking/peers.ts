import { BoundedCache } from '../../core/bounded-cache.ts';
import { hash, type Message } from '../../core/message.ts';
import type { Stored, System } from '../../core/ports.ts';
import type { CursorProgress, StreamPosition } from '../store.ts';
import { type Backlog, expectedDeltaOf, isWrittenByPeer } from './decide-peers.ts';

/** After this many messages without a sign of another worker, a worker counts as alone again. */
const aloneAfterMessages = 1_000;
const rememberedBacklogs = 2_000;

export type Peers = ReturnType<typeof createPeers>;

/**
 * Detects whether other workers receive messages of this consumer's streams, from what this worker
 * reads anyway. The result decides only how soon an early message is parked, so a wrong result
 * costs a write or a poll and never affects the order (protocol 4.6).
 * @param canPark false if early messages are nacked; the worker then always counts as alone
 * @param onFound called when a worker that counted as alone finds another worker
 */
export function createPeers(system: System, canPark: boolean, onFound: () => void) {
  const { clock } = system;
  const startedAtMs = clock.monotonicMs();
  const uptimeMs = () => clock.monotonicMs() - startedAtMs;
  let workerId: string | undefined;
  let messagesLeft = 0;
  const backlogs = new BoundedCache<string, Backlog>(rememberedBacklogs);

  const watchers = new Set<() => void>();

  const found = (): void => {
    if (!canPark) return;
    const wasAlone = messagesLeft <= 0;
    messagesLeft = aloneAfterMessages;
    if (wasAlone) onFound();
  };

  return {
    exist: (): boolean => messagesLeft > 0,
    /** A unique id for a run or a cursor write, which this worker recognizes by its prefix. */
    newId(): string {
      const id = system.randomId();
      workerId ??= hash(id).slice(0, 8);
      return `${workerId}.${id}`;
    },
    /** An older message may have been parked by the process that this worker replaced. */
    onForeignParked({ publishTimeMs = 0 }: Message): void {
      if (clock.nowMs() - publishTimeMs <= uptimeMs()) found();
    },
    onCursor(cursor: Stored<CursorProgress> | undefined): void {
      if (cursor && isWrittenByPeer(cursor, workerId, uptimeMs())) found();
    },
    /** Called after parking a message that is `delta` ahead of a held stream. */
    onBacklog({ stream, epoch, seq }: StreamPosition, delta: number): void {
      if (messagesLeft > 0) backlogs.set(stream, { epoch, seq, delta, atMs: clock.monotonicMs() });
    },
    /** Called after this worker has parked a message of a backlog, or has run a backlog. */
    noteShared(): void {
      if (messagesLeft > 0) for (const watcher of watchers) watcher();
    },
    /**
     * Calls back whenever this worker shares a backlog with other workers.
     * @returns a function that stops watching
     */
    watchBacklogs(onShared: () => void): () => void {
      watchers.add(onShared);
      return () => void watchers.delete(onShared);
    },
    forgetBacklog: (stream: string): void => void backlogs.delete(stream),
    /**
     * How far ahead a message is, if it is so likely early that it can be parked without a read.
     */
    expectedDelta: (position: StreamPosition): number | undefined =>
      expectedDeltaOf(backlogs.get(position.stream), position, clock.monotonicMs()),
    /**
     * The first message of a stream has no predecessor, and so says nothing about other workers.
     */
    onMessage(seq: number): void {
      if (seq > 1) messagesLeft -= 1;
    },
  };
}
