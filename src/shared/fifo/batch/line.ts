import { ack } from '../../core/delivery.ts';
import { ToolkitError } from '../../core/errors.ts';
import type { BatchOrderGate, Line } from '../../dedup/strategy.ts';
import { notStarted, outcomeOf } from '../../execution/decide.ts';
import type { Outcome } from '../../execution/job.ts';
import { isDiverted } from '../cursor.ts';
import type { FifoLayer } from '../options.ts';
import { longestBatchMs } from '../parking/decide-wait.ts';
import { commitCursor, planCursorMove } from '../run/commit.ts';
import type { SequenceDone } from '../run/failures.ts';
import { type Group, type GroupEnd, isPlaceholder, mayRun, performGroup } from '../run/group.ts';
import { type RunStream, runStream } from '../run/run.ts';
import type { StreamItem } from '../stream-item.ts';
import type { Batches } from './batches.ts';

type LineParts = {
  readonly layer: FifoLayer;
  readonly group: Group;
  /**
   * Starts a message.
   * @returns resolves once the next message may join a batch or must be nacked
   */
  start(item: StreamItem, earlier: Promise<unknown>): Promise<unknown>;
  /** Called once the line is closed and all its messages have joined a batch or ended. */
  onComplete(): void;
};

/** When a line first looks for its next message among those that other workers have parked. */
const firstPollMs = 100;

/**
 * Starts the group's messages in order, as they arrive, until the line is closed or has
 * `group.size` of them. It also closes before a key that it has already: whether that message is a
 * duplicate depends on the result of the first.
 */
function fillLine({ layer, group, start, onComplete }: LineParts): Line['close'] {
  const keys = new Set<string>();
  let isOpen = true;
  let wake: () => void = () => {};
  /** Nothing reports a message that another worker parks. @returns a function that ends the poll */
  const pollLater = (misses: number) =>
    layer.peers.exist() ? layer.clock.after(firstPollMs * (misses + 1), () => wake()) : undefined;
  const fill = async () => {
    let earlier: Promise<unknown> = Promise.resolve();
    for (let count = 0, misses = 0; count === 0 || (isOpen && count < group.size);) {
      const arrival = Promise.withResolvers<void>();
      wake = arrival.resolve;
      const item = await group.item(count);
      if (item?.work && keys.size === keys.add(item.work.key).size) break;
      if (item) earlier = start(item, earlier);
      if (item) count += 1;
      else await arrival.promise.finally(pollLater(misses));
      misses = item ? 0 : misses + 1;
    }
    void earlier.then(onComplete);
  };
  const unwatch = layer.deliveries.watch(group.guard.position.stream, () => wake());
  const filled = fill().finally(unwatch);
  return () => {
    isOpen = false;
    wake();
    return filled;
  };
}

/**
 * Runs a group as a line. Its messages claim their keys concurrently and join batches in order. A
 * message is never batched or handled after one at which the stream might still stop. The cursor
 * advances with each transaction, and otherwise once per line.
 */
async function commitLine(
  layer: FifoLayer,
  batches: Batches,
  group: Group,
  onSuspect: () => void,
): Promise<GroupEnd> {
  const started = new Map<StreamItem, { readonly outcome: Promise<Outcome>; decide(): void }>();
  const line: Line = { isStopped: false, close: async () => {} };
  /**
   * The last cursor write that was part of a transaction, and how many messages the cursor has
   * passed with it.
   */
  let moved: { readonly end: GroupEnd; readonly count: number } | undefined;
  let isUnsettled = false;
  const rest = (): Group => {
    const { end = group, count = 0 } = moved ?? {};
    const item: Group['item'] = (index, isInTransaction) =>
      group.item(count + index, isInTransaction);
    return { ...group, guard: end.guard, item };
  };

  const moveCursorPast = async (last: StreamItem): ReturnType<BatchOrderGate['moveCursor']> => {
    await line.close();
    if (isUnsettled) return undefined;
    const items = [...started.keys()];
    const count = items.indexOf(last) + 1;
    const passes: SequenceDone = {
      kind: 'passes',
      verdict: ack('processed'),
      blocked: group.blocked,
    };
    const move = await planCursorMove(
      layer,
      rest(),
      items.slice(moved?.count, count).map((item) => ({ ...passes, item })),
    );
    return (
      move && {
        ...move,
        async settle(isCommitted) {
          isUnsettled = true;
          const state = await move.settle(isCommitted);
          isUnsettled = state === 'lost';
          if (state === 'applied') moved = { end: move.end, count };
          return state;
        },
      }
    );
  };

  const readAhead = async () => {
    await line.close();
    await group.readAhead();
  };

  const first = Promise.withResolvers<void>();
  const start = (item: StreamItem, earlier: Promise<unknown>): Promise<unknown> => {
    const [joined, decided] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const [context, turn] = group.begin(item);
    const onJoined = (isSuspect: boolean) => {
      if (isSuspect) onSuspect();
      joined.resolve();
    };
    const batch = {
      line,
      earlier,
      decided: decided.promise,
      onJoined,
      readAhead,
      moveCursor: () => moveCursorPast(item),
    };
    const outcome = isPlaceholder(group, item)
      ? Promise.resolve(outcomeOf(ack('tombstone')))
      : layer.dedup.runInStream(item.message, context, { ...turn, batch });
    started.set(item, { outcome, decide: decided.resolve });
    first.resolve();
    return earlier.then(async () => {
      const early = await Promise.race([joined.promise, outcome]);
      if (!early || early.kind === 'done') return;
      // It did not reach the handler. Whether the stream passes it is decided after the messages
      // before it.
      batches.hurry(line);
      await decided.promise;
    });
  };

  if (mayRun(layer, group)) {
    line.close = fillLine({ layer, group, start, onComplete: () => batches.hurry(line) });
    await first.promise;
  }
  let hasDiverted = false;
  const item: Group['item'] = async (index) => {
    if (index >= started.size) await line.close();
    return index === 0 || (index < started.size && !hasDiverted) ? group.item(index) : undefined;
  };
  const outcomeFor = async (one: StreamItem) => started.get(one)?.outcome ?? notStarted;
  const performing = performGroup(layer, { ...group, item }, outcomeFor, (one, end) => {
    hasDiverted = end.kind === 'passes' && isDiverted(end);
    if (end.kind === 'stops' || hasDiverted) line.isStopped = true;
    started.get(one)?.decide();
  });
  await Promise.allSettled([performing]);
  line.isStopped = true;
  await line.close();
  batches.withdraw(line);
  for (const { decide } of started.values()) decide();
  // The stream must stay held while any of its messages is with the handler.
  await Promise.all([...started.values()].map(({ outcome }) => outcome));

  const { passed, stops } = await performing;
  const count = moved?.count ?? 0;
  // The cursor may be ahead of what the stream has seen, so it must only be released. The
  // redeliveries are then duplicates.
  if (passed.length < count || isUnsettled)
    throw new ToolkitError('IN_PROGRESS', 'the position of the stream after a batch is unknown');
  if (moved && passed.length === count && !stops) return { ...moved.end, passed };
  return { ...(await commitCursor(layer, rest(), { passed: passed.slice(count), stops })), passed };
}

/**
 * Runs a stream in groups of up to the batch size. A message that has failed or is a suspect is a
 * group of its own, and the groups after it double.
 */
export const runInBatches =
  (batches: Batches): RunStream =>
  (layer, turn, guard) => {
    let size = batches.size;
    /** The next message may have been in the same crash. */
    let followsSuspect = false;
    // The message that closes a gap shares its batch with those that this process has parked behind
    // it.
    const isParked =
      turn.isParked ||
      layer.deliveries.mayHaveParked({ ...turn.position, seq: turn.position.seq + 1 });
    return runStream(layer, { ...turn, isParked }, guard, (group) => {
      const isAlone =
        followsSuspect || group.hold.phase === 'suspect' || group.attempts > 0 || isDiverted(group);
      size = isAlone ? 1 : Math.min(2 * size, batches.size);
      followsSuspect = false;
      const ended = commitLine(layer, batches, { ...group, size }, () => {
        followsSuspect = true;
      });
      return ended.finally(
        layer.deliveries.activityOf(turn.position.stream).moving(longestBatchMs),
      );
    });
  };
