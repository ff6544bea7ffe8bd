import type { Verdict, VerdictHandler } from '../src/shared/core/delivery.ts';
import { attribute, type Message, type OutgoingMessage } from '../src/shared/core/message.ts';
import type { Publisher } from '../src/shared/core/ports.ts';
import type { Dice } from './chance.ts';
import type { Machine } from './machine.ts';
import type { VirtualTime } from './time.ts';

/** What takes the messages of a subscription: one of several processes with the same program. */
export type Worker = { readonly machine: Machine; readonly handle: VerdictHandler };

export type BrokerTrouble = {
  /** Of a message: that it is delivered twice at the same time. */
  readonly duplicate: number;
  /** Of a delivery: that it comes seconds later than others. */
  readonly detour: number;
  /** Of an ack: that it does not reach the broker. */
  readonly lostAck: number;
};

export type Ending = Exclude<Verdict, { kind: 'nack' }>;

export type BrokerParts = {
  readonly time: VirtualTime;
  readonly dice: Dice;
  readonly trouble: () => BrokerTrouble;
  /** Told of each ack and dead letter that reaches the broker. */
  readonly onEnd: (subscription: string, message: Message, verdict: Ending) => void;
  readonly tell: (text: () => string) => void;
};

export type Subscription = { readonly topic: string; readonly name: string; readonly workers: () => readonly Worker[] };

/** A subscription's deadline: whoever gives no answer until then loses the delivery. */
const ackDeadlineMs = 60_000;

export type Broker = { readonly publisher: Publisher; subscribe(subscription: Subscription): void; waiting(): number };

/** Topics and subscriptions that deliver at least once, in any order. */
export function createBroker({ time, dice, trouble, onEnd, tell }: BrokerParts): Broker {
  const subscriptions: Subscription[] = [];
  let ids = 0;
  let waiting = 0;

  const take = (subscription: Subscription, outgoing: OutgoingMessage, messageId: string) => {
    const publishTimeMs = time.nowMs();
    const key = outgoing.attributes[attribute.key];
    let isOver = false;
    let attempts = 0;
    waiting += 1;
    const deliver = (afterMs: number) =>
      void time.at(time.nowMs() + afterMs, () => {
        if (isOver) return;
        const alive = subscription.workers().filter(({ machine }) => machine.isAlive());
        const worker = alive[dice.below(alive.length)];
        if (!worker) return deliver(1_000);
        attempts += 1;
        const about = { deliveryAttempt: attempts, subscription: subscription.name, messageId, publishTimeMs };
        const message: Message = { ...about, data: outgoing.data, attributes: { ...outgoing.attributes }, orderingKey: '' };
        const cancel = time.at(time.nowMs() + ackDeadlineMs, () => deliver(0));
        const answered = (verdict: Verdict) => {
          if (!worker.machine.isAlive()) return;
          tell(() => `${worker.machine.name}: ${key} from ${subscription.name} ends with ${verdict.kind} (${verdict.reason})`);
          if (dice.strikes('ack lost', trouble().lostAck)) return;
          cancel();
          if (verdict.kind === 'nack') return deliver(100 + dice.below(5_000));
          if (isOver) return;
          isOver = true;
          waiting -= 1;
          onEnd(subscription.name, message, verdict);
        };
        worker.machine.here(() => void worker.handle(message, { signal: new AbortController().signal }).then(answered));
      });
    const onItsWay = () => (dice.strikes('detour', trouble().detour) ? dice.below(20_000) : dice.below(50));
    deliver(onItsWay());
    if (dice.strikes('duplicate', trouble().duplicate)) deliver(onItsWay());
  };

  return {
    publisher: {
      publish: async (topic, messages) =>
        messages.map((message) => {
          const messageId = String(++ids);
          for (const subscription of subscriptions) if (topic.endsWith(`/${subscription.topic}`)) take(subscription, message, messageId);
          return messageId;
        }),
    },
    subscribe: (subscription) => void subscriptions.push(subscription),
    waiting: () => waiting,
  };
}
