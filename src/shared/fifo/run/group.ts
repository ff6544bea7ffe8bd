import { ack, type DeliveryContext, type Verdict } from '../../core/delivery.ts';
import type { Lease } from '../../core/lease.ts';
import { attribute, type Message } from '../../core/message.ts';
import type { Wait } from '../../core/wait.ts';
import type { StreamTurn } from '../../dedup/strategy.ts';
import { outcomeOf } from '../../execution/decide.ts';
import { hasExhaustedAttempts } from '../../execution/decide-retry.ts';
import type { Hold, Outcome } from '../../execution/job.ts';
import { type Cursor, isDiverted } from '../cursor.ts';
import type { FifoLayer } from '../options.ts';
import { isRedrivenForOther } from '../reconcile/decide-redriven.ts';
import type { StreamPosition } from '../store.ts';
import type { PendingDelivery, StreamItem } from '../stream-item.ts';
import {
  checkLease,
  endUnsuccessful,
  endWithoutHandler,
  type HeadState,
  type SequenceDone,
  type SequenceEnd,
  type SequenceStopped,
} from './failures.ts';

/** Consecutive messages that are committed together. */
export type Group = HeadState & {
  readonly lease: Lease<Cursor>;
  readonly size: number;
  readonly guard: PendingDelivery;
  /**
   * The message at this index of the group; `undefined` if it is not available.
   * @param isInTransaction with row locks, it then uses only what `readAhead` has read
   */
  item(index: number, isInTransaction?: boolean): Promise<StreamItem | undefined>;
  /**
   * Reads the parked messages that a commit needs. A read inside its transaction would wait for a
   * second connection, which a pooler may never grant.
   */
  readAhead(): Promise<unknown>;
  /** Called before a commit. Once the run has had its turn, `item` takes no further message. */
  checkTurn(): void;
  peek(position: StreamPosition): Message | undefined;
  /** The stream's lease, as the first message holds it. */
  readonly hold: Hold;
  /** Marks a message as started, and returns the arguments for `runInStream`. */
  begin(item: StreamItem): readonly [DeliveryContext, StreamTurn];
  /** Whether the message completed without a dedup record. */
  isUnrecorded(): boolean;
};

export type Performed = {
  readonly passed: readonly (SequenceDone & { readonly item: StreamItem })[];
  readonly stops?: SequenceStopped | undefined;
};

export type GroupEnd = Pick<Performed, 'passed'> & {
  readonly guard: PendingDelivery;
  /** Whether the lease is kept, because the next message is available. */
  readonly isHeld: boolean;
  /** The verdict on the message that stopped the stream, and the delay before its retry. */
  readonly stops?: { readonly verdict: Verdict; readonly wait: Wait | undefined } | undefined;
};

/**
 * Whether a message only takes up its sequence number: a tombstone, or a message that this consumer
 * has handled under another number.
 */
export const isPlaceholder = ({ lease }: Group, { message }: StreamItem): boolean =>
  message.attributes[attribute.tombstone] !== undefined ||
  isRedrivenForOther(lease.record(), message);

/** False if the stream is diverted, or the message has no attempt left. */
export const mayRun = ({ plan }: FifoLayer, head: HeadState): boolean =>
  !isDiverted(head) && !hasExhaustedAttempts(head.attempts, plan.streamAttempts);

/**
 * Takes a group's messages in order until one stops the stream.
 * @param run may return `undefined` to leave its message to the next group
 * @param onEnd called once the stream has passed a message or stopped at it
 */
export async function performGroup(
  layer: FifoLayer,
  group: Group,
  run: (item: StreamItem) => Promise<Outcome | undefined>,
  onEnd?: (item: StreamItem, end: SequenceEnd) => void,
): Promise<Performed> {
  const perform = async (item: StreamItem, state: HeadState): Promise<SequenceEnd | undefined> => {
    const isEmpty = isPlaceholder(group, item);
    const head = { ...(isEmpty ? asTombstone(item) : item), ...state, lease: group.lease };
    // A placeholder needs no attempt, so it passes even if the message that it replaces has none left.
    if (isEmpty ? isDiverted(state) : !mayRun(layer, state)) return endWithoutHandler(layer, head);
    const outcome = isEmpty ? outcomeOf(ack('tombstone')) : await run(item);
    return outcome?.kind === 'done'
      ? { kind: 'passes', verdict: outcome.verdict, blocked: state.blocked }
      : outcome && endUnsuccessful(layer, head, outcome);
  };
  const passed: Performed['passed'][number][] = [];
  let { attempts, blocked } = group;
  while (passed.length < group.size) {
    const item = await group.item(passed.length);
    if (item) await checkLease(group.lease);
    const end = item && (await perform(item, { attempts, blocked }));
    if (!end) break;
    onEnd?.(item, end);
    if (end.kind === 'stops') return { passed, stops: end };
    passed.push({ ...end, item });
    ({ blocked } = end);
    attempts = 0;
    if (passed.length < group.size && group.lease.isAborted()) break;
  }
  return { passed };
}

const asTombstone = ({ message, ...item }: StreamItem): StreamItem => ({
  ...item,
  message: {
    ...message,
    attributes: { [attribute.tombstone]: 'duplicate', ...message.attributes },
  },
});
