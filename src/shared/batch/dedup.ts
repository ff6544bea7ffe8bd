import { ack, type Context, type Handler, nack, type Verdict, type VerdictHandler } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import { type Result, replayed } from '../core/result.ts';
import { createDedup, type DedupParts } from '../dedup/dedup.ts';
import { type FifoHandler, fifoWith } from '../fifo/fifo.ts';
import type { FifoLayer, FifoParts } from '../fifo/options.ts';
import { commitCursor, createPerform, type Group, type GroupEnd, performGroup } from '../fifo/run.ts';
import type { Item } from '../fifo/waiting.ts';
import type { ClaimedEntry } from './calls.ts';
import type { Collector } from './collector.ts';
import { decideResult } from './decide.ts';
import { createLineRun, fillLine, isPlaceholder, keyIn, type Line } from './line.ts';
import { givenBack, joining } from './member.ts';

// Batches without a transaction. Each message claims its key and records its own result, as it does without batches.

/** A message's position in its line. */
type Seat = {
  readonly line: Line;
  /** Resolves once each earlier message has joined a batch, or the stream has passed it or stopped. */
  readonly earlier: Promise<unknown>;
  /** Resolves once the stream has passed this message, or stopped. */
  readonly decided: Promise<void>;
  onJoined(): void;
};

/** Runs the per-message steps, and adds the message to the collector when they reach their end. */
const collecting =
  (collector: Collector<ClaimedEntry>, steps: Handler, seatOf?: (message: Message) => Seat | undefined): Handler =>
  async (message, context) => {
    const seat = seatOf?.(message);
    // Protection: a batch has the messages of a stream in order.
    await seat?.earlier;
    if (seat?.line.isStopped) return nack('inProgress');
    return steps(
      message,
      joining(context, async (member) => {
        if (seat?.line.isStopped) return nack('inProgress');
        const own = Promise.withResolvers<Result>();
        const end = (result: Result) => {
          own.resolve(result);
          return decideResult(result) === 'done' ? undefined : seat?.decided;
        };
        collector.add({ ...member, isAlone: (context.attempt ?? 1) > 1, line: seat?.line, end });
        seat?.onJoined();
        return replayed(await own.promise);
      }),
    );
  };

/** Wraps `collect` in a dedup layer and reports claims in flight to the collector. */
function claiming(parts: DedupParts, collector: Collector<ClaimedEntry>, collect: Handler): VerdictHandler {
  const claims = new WeakMap<Message, () => void>();
  const keysInProgress = new Set<string | undefined>();
  const once = createDedup(parts)((message, context) => {
    claims.get(message)?.();
    return collect(message, context);
  });
  return async (message, context) => {
    const key = keyIn(message, parts.keyOf);
    // A copy waits for the result of the first, so the batch must not wait for it.
    if (keysInProgress.has(key)) return once(message, context);
    const claimed = collector.expect();
    claims.set(message, claimed);
    keysInProgress.add(key);
    try {
      return await once(message, context);
    } finally {
      keysInProgress.delete(key);
      claimed();
    }
  };
}

/** `createDedup` for a handler of batches. @returns takes the per-message steps, which end in `joinBatch` */
export const createBatchDedup =
  (parts: DedupParts, collector: Collector<ClaimedEntry>) =>
  (steps: Handler): VerdictHandler =>
    claiming(parts, collector, collecting(collector, steps));

/**
 * `createDedupFifo` for a batch handler. The messages of a line claim their keys concurrently and join batches in order. A message is never
 * batched or handled after one at which the stream might still stop. The cursor advances once per line.
 */
export function createBatchDedupFifo(
  fifoParts: FifoParts,
  dedupParts: DedupParts,
  collector: Collector<ClaimedEntry>,
): (steps: Handler) => FifoHandler {
  const seats = new WeakMap<Message, Seat>();

  const commit = async (layer: FifoLayer, once: VerdictHandler, group: Group): Promise<GroupEnd> => {
    const perform = createPerform(layer);
    const started = new Map<Item, { readonly context: Context; readonly verdict: Promise<Verdict>; decide(): void }>();
    const line: Line = { isStopped: false, close: async () => {} };

    const start = (item: Item, context: Context, earlier: Promise<unknown>): Promise<unknown> => {
      const [joined, decided] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const message = { ...item.message };
      seats.set(message, { line, earlier, decided: decided.promise, onJoined: joined.resolve });
      const verdict = isPlaceholder(group, item) ? Promise.resolve(ack('tombstone')) : once(message, context);
      started.set(item, { context, verdict, decide: decided.resolve });
      return earlier.then(async () => {
        const early = await Promise.race([joined.promise, verdict]);
        if (!early || early.kind === 'ack') return;
        // It did not reach the handler. Whether the stream passes it is decided after the messages before it.
        collector.hurry(line);
        await decided.promise;
      });
    };

    // The line opens only when its first message is about to run, because that message may be out of attempts or need diverting.
    const open = (head: Item, context: Context): Promise<Verdict> => {
      const first = Promise.withResolvers<Verdict>();
      const begin = (item: Item, earlier: Promise<unknown>) => {
        const next = start(item, item === head ? context : group.begin(item), earlier);
        if (item === head) first.resolve(started.get(item)?.verdict ?? nack('inProgress'));
        return next;
      };
      line.close = fillLine({ layer, group, keyOf: dedupParts.keyOf, start: begin, onComplete: () => collector.hurry(line) });
      return first.promise;
    };

    const stop = async () => {
      line.isStopped = true;
      await line.close();
      for (const entry of collector.withdraw(line)) void entry.end(givenBack);
      for (const { decide } of started.values()) decide();
      // The stream must stay held while any of its messages is with the handler.
      await Promise.all([...started.values()].map(({ verdict }) => verdict));
    };

    const item: Group['item'] = async (index) => {
      if (index >= started.size) await line.close();
      return index === 0 || index < started.size ? group.item(index) : undefined;
    };
    const performing = performGroup({ ...group, item }, async (one, head) => {
      if (started.size > 0 && head.blocked?.lane !== undefined) return undefined;
      const own = started.get(one);
      const end = await perform((_, context) => own?.verdict ?? open(one, context), one, head, own?.context ?? group.begin(one));
      if (end.kind === 'stops' || end.blocked?.lane !== undefined) line.isStopped = true;
      started.get(one)?.decide();
      return end;
    });
    await Promise.allSettled([performing]);
    await stop();
    return commitCursor(layer, group, await performing);
  };

  return (steps) => {
    const once = claiming(
      dedupParts,
      collector,
      collecting(collector, steps, (message) => seats.get(message)),
    );
    return fifoWith(fifoParts)((layer) => createLineRun(layer, collector.size, (group) => commit(layer, once, group)), once, {
      rules: dedupParts,
      store: dedupParts.store,
    });
  };
}
