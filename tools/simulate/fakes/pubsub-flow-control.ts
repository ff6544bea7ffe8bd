import type { Dice } from '../engine/random.ts';
import type { VirtualTime } from '../engine/virtual-time.ts';
import type { Receiver, Subscription, Taken } from './pubsub.ts';

export interface FlowParts {
  readonly time: VirtualTime;
  readonly dice: Dice;
  receiversOf(subscription: Subscription): readonly Receiver[];
  /** See `OrderedParts`. */
  lease(taken: Taken, receiver: Receiver, onEnd: (isAcked: boolean) => void): () => void;
  backOffMs(taken: Taken): number;
}

export interface FlowControl {
  add(taken: Taken): void;
  /** Call this when a receiver has been attached. */
  send(): void;
}

/**
 * Delivers the oldest messages first, and only to receivers that hold less than their limit. A
 * message behind a backlog therefore waits until the receivers have acked that backlog.
 */
export function createFlowControl({ time, dice, ...parts }: FlowParts): FlowControl {
  const backlog: Taken[] = [];
  const outstanding = new Map<Receiver, number>();
  const heldBy = (receiver: Receiver) => outstanding.get(receiver) ?? 0;
  const hasRoom = (receiver: Receiver) => heldBy(receiver) < (receiver.maxMessages ?? Infinity);

  const send = (): void => {
    for (let taken = backlog[0]; taken; taken = backlog[0]) {
      const free = parts.receiversOf(taken.subscription).filter(hasRoom);
      const receiver = free[dice.below(free.length)];
      if (!receiver) return;
      backlog.shift();
      if (!taken.isAcked) sendTo(receiver, taken);
    }
  };

  const sendTo = (receiver: Receiver, taken: Taken): void => {
    outstanding.set(receiver, heldBy(receiver) + 1);
    const onEnd = (isAcked: boolean) => {
      outstanding.set(receiver, heldBy(receiver) - 1);
      if (!isAcked) time.at(time.nowMs() + parts.backOffMs(taken), () => add(taken));
      send();
    };
    receiver.machine.here(parts.lease(taken, receiver, onEnd));
  };

  const add = (taken: Taken): void => {
    const id = Number(taken.published.messageId);
    const before = backlog.findLastIndex(({ published }) => Number(published.messageId) < id);
    backlog.splice(before + 1, 0, taken);
    send();
  };

  return { add, send };
}
