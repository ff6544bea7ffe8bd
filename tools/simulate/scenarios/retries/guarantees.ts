import { byDelivery, nameOf, oncePromises } from '../../checks/exactly-once.ts';
import { each, pairsOf, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { hazardPromises } from './handler-fault-guarantees.ts';
import {
  type Delivery,
  deliveriesIn,
  finishedAtMs,
  isOf,
  type Outcome,
  type Run,
} from './outcome.ts';
import { faultOfLetter, waitingPromises } from './waiting-guarantees.ts';

/**
 * Every pair of messages with the same ordering key, in the order of their first copies in the
 * topic.
 */
export function keyPairsIn(outcome: Outcome): (readonly [Delivery, Delivery])[] {
  const ordered = deliveriesIn(outcome)
    .filter(({ subscriber, item }) => subscriber.isOrdered && item.orderingKey !== undefined)
    .toSorted((a, b) => outcome.published.indexOf(a.id) - outcome.published.indexOf(b.id));
  const keys = Map.groupBy(
    ordered,
    ({ subscriber, item }) => `${subscriber.name} ${item.orderingKey}`,
  );
  return [...keys.values()].flatMap((same) =>
    same.flatMap((later, index) => same.slice(0, index).map((one) => [one, later] as const)),
  );
}

export const callsIn = ({ runs }: Outcome): (readonly Run[])[] => [
  ...new Set(runs.map(({ call }) => call)),
];

export const orderPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'A stream waits for the retry of its message',
    check(outcome) {
      const firsts = outcome.effects.filter(
        (effect) => effect.stream !== undefined && outcome.effects.find(isOf(effect)) === effect,
      );
      return together(
        each(
          [
            ...Map.groupBy(
              firsts,
              ({ subscriber, stream }) => `${subscriber.name} ${stream}`,
            ).values(),
          ].flatMap(pairsOf),
          ([before, run]) =>
            run.seq <= before.seq &&
            `${nameOf(run)}, number ${run.seq}, was handled after number ${before.seq}`,
        ),
        each(
          outcome.runs.filter(
            ({ end, stream }) => stream !== undefined && (end === 'waits' || end === 'failed'),
          ),
          (run) => {
            const isLater = (other: Run) =>
              other.subscriber === run.subscriber &&
              other.stream === run.stream &&
              other.seq > run.seq;
            const passing = firsts.find(
              (effect) => isLater(effect) && effect.atMs < finishedAtMs(outcome, run),
            );
            return (
              passing !== undefined &&
              `${nameOf(passing)} passed ${run.id}, which was to be retried`
            );
          },
        ),
      );
    },
  },
  {
    row: 'The messages of one ordering key run one at a time',
    check: (outcome) =>
      each(keyPairsIn(outcome), ([earlier, later]) => {
        const [first] = outcome.runs.filter(isOf(later));
        if (!first) return false;
        if (first.beganAtMs < finishedAtMs(outcome, earlier))
          return `${nameOf(later)} began before ${earlier.id} was finished`;

        const effects = outcome.effects.filter(isOf(earlier));
        return (
          effects.some(({ atMs }) => atMs > first.beganAtMs) &&
          `${nameOf(earlier)} was handled again after ${later.id} had begun`
        );
      }),
  },
];

export const batchPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'A batch has at most `size` messages',
    check: (outcome) =>
      each(
        callsIn(outcome).filter(([first]) => first?.subscriber.batch),
        (call) => {
          const ids = call.map(({ id }) => id).join(', ');
          if (call.length > (call[0]?.subscriber.batch?.size ?? 0))
            return `the batch ${ids} is too large`;
          if (byDelivery(call).length < call.length) return `the batch ${ids} has a duplicate`;
          const streams = Map.groupBy(call, ({ stream }) => stream);
          streams.delete(undefined);
          const isApart = ([one, next]: readonly [Run, Run]) =>
            next.seq <= one.seq || call.indexOf(next) !== call.indexOf(one) + 1;
          return (
            [...streams.values()].flatMap(pairsOf).some(isApart) &&
            `the batch ${ids} has a stream out of order`
          );
        },
      ),
  },
  {
    row: 'With `transaction: true` a batch commits as one',
    check: (outcome) =>
      each(
        callsIn(outcome).filter(
          ({ 0: first, length }) => length > 1 && first?.subscriber.transaction,
        ),
        (call) => {
          const effects = outcome.effects.filter((effect) => effect.call === call);
          const torn = effects.find(
            (effect) =>
              effects.length < call.length ||
              effect.atMs !== effects[0]?.atMs ||
              outcome.unrecorded.some(isOf(effect)),
          );
          return torn !== undefined && `the batch of ${nameOf(torn)} did not commit as one`;
        },
      ),
  },
  {
    row: 'One bad message does not dead-letter the rest of its batch',
    check: (outcome) =>
      each(
        deliveriesIn(outcome).filter((delivery) =>
          outcome.runs.some((run) => run.end === 'split' && isOf(delivery)(run)),
        ),
        (delivery) => faultOfLetter(outcome, delivery),
      ),
  },
];

export const closePromise: SimulatedPromise<Outcome> = {
  row: 'After `close()` a process pulls nothing and runs no handler',
  check: ({ closing, runs }) =>
    each(closing, ({ machine, atMs }) => {
      const late = runs.filter((run) => run.machine === machine && run.beganAtMs > atMs);
      // `close` starts the batch that was being collected.
      const run = late.find(
        ({ subscriber, call }) =>
          !subscriber.batch || call !== late.find((one) => one.subscriber === subscriber)?.call,
      );
      return (
        run !== undefined &&
        `${nameOf(run)} began ${run.beganAtMs - atMs} ms after ${machine.name} had called close`
      );
    }),
};

const controlPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'After `pause()` a process starts no handler',
    check: ({ paused, runs }) =>
      each(paused, ({ machine, fromMs, untilMs }) => {
        const run = runs.find(
          (one) => one.machine === machine && one.beganAtMs > fromMs && one.beganAtMs < untilMs,
        );
        return run !== undefined && `${nameOf(run)} began while ${machine.name} was paused`;
      }),
  },
  {
    row: 'A process starts a handler at most `rate.perSecond` times a second',
    check(outcome) {
      const starts = callsIn(outcome).flatMap(([first]) =>
        first?.subscriber.perSecond ? [first] : [],
      );
      return each(
        [
          ...Map.groupBy(
            starts,
            ({ machine, subscriber }) => `${machine.name} ${subscriber.name}`,
          ).values(),
        ].flatMap(pairsOf),
        ([before, run]) => {
          const afterMs = run.beganAtMs - before.beganAtMs;
          // The rate limiter may start a call a few milliseconds early, to make up for a late
          // timer.
          return (
            afterMs + 5 < 1_000 / (run.subscriber.perSecond ?? 1) &&
            `${nameOf(run)} began ${afterMs} ms after ${before.id}`
          );
        },
      );
    },
  },
];

export const promises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'No message is lost',
    check: (outcome) =>
      each(
        deliveriesIn(outcome),
        (delivery) =>
          finishedAtMs(outcome, delivery) === Number.POSITIVE_INFINITY &&
          `${nameOf(delivery)} is neither handled nor a dead letter`,
      ),
  },
  ...oncePromises,
  ...waitingPromises,
  ...orderPromises,
  ...batchPromises,
  ...hazardPromises,
  ...controlPromises,
  closePromise,
];
