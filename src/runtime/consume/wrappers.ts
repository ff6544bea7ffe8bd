import type { VerdictHandler } from '../../shared/core/delivery.ts';

/** A step that runs before or after the rest of a delivery, or ends it. */
export type Wrapper = (next: VerdictHandler) => VerdictHandler;

export interface Wrappers {
  /** Warns about an ordering key that the consumer cannot honour (`ordering-keys.ts`). */
  readonly orderingKey: Wrapper;
  /** Of a push: schedules a wake-up for the work that a delivery leaves (`transports/push-delivery.ts`). */
  readonly transport: Wrapper | undefined;
  /** Of a pull: keeps the last delivery of a message during an outage (`last-delivery.ts`). */
  readonly lastDelivery: Wrapper | undefined;
  /** Notes that a replay still brings messages (`replays.ts`). */
  readonly replayProgress: Wrapper;
  /** Keeps the order of an ordering key, and stores a nacked message if its plan says so (`delivery.ts`). */
  readonly finishDelivery: Wrapper;
  /** Turns errors into verdicts, and keeps a dead letter that has no topic (`delivery.ts`). */
  readonly finishStored: Wrapper;
  /** Fails while the directives cannot be read (`current-directives.ts`). */
  readonly directives: Wrapper;
  /** Nacks a message that may belong to a replay which this worker has missed (`current-directives.ts`). */
  readonly missedReplay: Wrapper;
  /** Waits for a message that is due soon, and rejects a later one (`early-messages.ts`). */
  readonly dueTime: Wrapper | undefined;
  /** Drops a message that an operator has erased or discarded (`removed-messages.ts`). */
  readonly erasure: Wrapper;
  /** Lets a replayed message without a stream run again (`replays.ts`). */
  readonly replayedKey: Wrapper;
}

/**
 * Lists what a message passes on its way to the layers, in that order.
 *
 * @param layers the stream engine, if the consumer has one, and below it the key layer (`layers.ts`).
 * The engine's own first steps open the database of a program with Redis (`lazy-streams.ts`), store
 * the owner of a sent message's key (`fifo/run/transactional.ts`), and note that the subscription
 * receives messages (`fifo/fifo.ts`)
 */
export function wrapLayers(layers: VerdictHandler, wrappers: Wrappers) {
  const wrap = (outermostFirst: readonly (keyof Wrappers)[]) =>
    outermostFirst.reduceRight((next, name) => wrappers[name]?.(next) ?? next, layers);
  return {
    fromBroker: wrap([
      'orderingKey',
      'transport',
      'lastDelivery',
      'replayProgress',
      'finishDelivery',
      'directives',
      'missedReplay',
      'dueTime',
      'erasure',
      'replayedKey',
    ]),
    fromStore: wrap(['replayProgress', 'finishStored', 'directives', 'erasure', 'replayedKey']),
  };
}
