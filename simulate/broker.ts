import { basename } from 'node:path';
import { nack, type Verdict, type VerdictHandler } from '../src/shared/core/delivery.ts';
import { attribute, type Message, type OutgoingMessage } from '../src/shared/core/message.ts';
import type { DeadLetters, Publisher } from '../src/shared/core/ports.ts';
import type { Dice } from './chance.ts';
import type { Machine } from './machine.ts';
import type { VirtualTime } from './time.ts';

/** What takes the messages of a subscription: one of several processes with the same program. */
export type Worker = { readonly machine: Machine; readonly handle: VerdictHandler; readonly deadLetters: DeadLetters };

export type BrokerTrouble = {
  /** Of a message: that it is delivered twice at the same time. */
  readonly duplicate: number;
  /** Of a delivery: that it comes seconds later than others. */
  readonly detour: number;
  /** Of an ack: that it does not reach the broker. */
  readonly lostAck: number;
};

export type BrokerParts = {
  readonly time: VirtualTime;
  readonly dice: Dice;
  readonly trouble: () => BrokerTrouble;
  /** Told of each ack that reaches the broker. */
  readonly onAck: (subscription: string, key: string, reason: Verdict['reason']) => void;
  readonly tell: (text: () => string) => void;
};

export type Subscription = { readonly topic: string; readonly name: string; readonly workers: () => readonly Worker[] };

/** A subscription's deadline: whoever gives no answer until then loses the delivery. */
const ackDeadlineMs = 60_000;

/** After so many deliveries a message that is given back waits longer. */
const quickAttempts = 6;

export type Broker = {
  readonly publisher: Publisher;
  subscribe(subscription: Subscription): void;
  /** Has a subscription deliver everything again. */
  seek(subscription: string): void;
  keyOf(stream: string, seq: number): string;
  waiting(): number;
};

type Published = { readonly topic: string; readonly outgoing: OutgoingMessage; readonly messageId: string; readonly publishTimeMs: number };

/** As a transport does it: a dead letter is published before its delivery is acked. */
async function verdictOf({ handle, deadLetters }: Worker, message: Message): Promise<Verdict> {
  const verdict = await handle(message, { signal: new AbortController().signal });
  if (verdict.kind !== 'deadLetter') return verdict;
  return deadLetters.publish(message, verdict).then(
    () => verdict,
    () => nack('failed'),
  );
}

/** Topics and subscriptions that deliver at least once, in any order. */
export function createBroker({ time, dice, trouble, onAck, tell }: BrokerParts): Broker {
  const subscriptions: Subscription[] = [];
  const log: Published[] = [];
  let waiting = 0;

  const take = (subscription: Subscription, { topic, outgoing, messageId, publishTimeMs }: Published) => {
    if (topic !== subscription.topic) return;
    const key = outgoing.attributes[attribute.key] ?? '';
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
          tell(() => `${worker.machine.name}: ${key} from ${basename(subscription.name)} ends with ${verdict.kind} (${verdict.reason})`);
          if (dice.strikes('ack lost', trouble().lostAck)) return;
          cancel();
          if (verdict.kind === 'nack') return deliver(100 + dice.below(attempts > quickAttempts ? ackDeadlineMs : 5_000));
          if (isOver) return;
          isOver = true;
          waiting -= 1;
          onAck(subscription.name, key, verdict.reason);
        };
        worker.machine.here(() => void verdictOf(worker, message).then(answered));
      });
    const onItsWay = () => (dice.strikes('detour', trouble().detour) ? dice.below(20_000) : dice.below(50));
    deliver(onItsWay());
    if (dice.strikes('duplicate', trouble().duplicate)) deliver(onItsWay());
  };

  return {
    publisher: {
      publish: async (topic, messages) =>
        messages.map((outgoing) => {
          const published = { topic, outgoing, messageId: String(log.length + 1), publishTimeMs: time.nowMs() };
          log.push(published);
          for (const subscription of subscriptions) take(subscription, published);
          return published.messageId;
        }),
    },
    seek(name) {
      tell(() => `an operator seeks ${basename(name)} to its beginning`);
      for (const subscription of subscriptions) if (subscription.name === name) for (const published of log) take(subscription, published);
    },
    keyOf: (stream, seq) =>
      log
        .map(({ outgoing }) => outgoing.attributes)
        .find((one) => one[attribute.stream] === stream && one[attribute.sequence] === String(seq))?.[attribute.key] ?? '',
    subscribe: (subscription) => void subscriptions.push(subscription),
    waiting: () => waiting,
  };
}
