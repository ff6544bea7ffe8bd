import { attribute } from '../../../../src/shared/core/message.ts';
import { unreleasedClaimsOf } from '../../checks/attempts.ts';
import { byDelivery, nameOf, oncePromises } from '../../checks/exactly-once.ts';
import { excused } from '../../checks/exceptions.ts';
import { each, pairsOf, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { hasNoCopies, isCalm } from '../../engine/fault-plan.ts';
import { losesBackOff } from '../retries/policy.ts';
import {
  firstPublicationOf,
  type Letter,
  lettersOf,
  type Outcome,
  type Run,
  type Unblocking,
} from './outcome.ts';
import { repliesIn } from './publishing-guarantees.ts';

type Delivery = Pick<Run, 'id' | 'subscriber'>;

/** Each message that a subscription received, without duplicates. */
export const deliveriesIn = ({ plan, publications }: Outcome): Delivery[] =>
  plan.setup.subscribers.flatMap((subscriber) =>
    [
      ...new Set(
        publications.flatMap(({ id, takenBy }) => (takenBy.includes(subscriber.name) ? [id] : [])),
      ),
    ].map((id) => ({
      id,
      subscriber,
    })),
  );

const isOf =
  ({ id, subscriber }: Delivery) =>
  (run: Run) =>
    run.id === id && run.subscriber === subscriber;

const hasEnded = (outcome: Outcome, delivery: Delivery): boolean =>
  outcome.effects.some(isOf(delivery)) ||
  lettersOf(outcome, delivery).some(({ action }) => action === 'discard');

/** Whether a dead letter's reason is unjustified, because the message could have been handled. */
function isUnfounded(outcome: Outcome, { id, subscription, reason, atMs }: Letter): boolean {
  const { plan, unblockings, subscribedAtMs, publications } = outcome;
  const { late, consumer } = plan.setup.subscribers.find(({ name }) => name === subscription) ?? {};
  if (reason === 'attempts') {
    const unsuccessful = outcome.runs.filter(
      (run) => run.id === id && run.subscriber.name === subscription && run.end !== 'returned',
    );
    const {
      atMs: fromMs = 0,
      stream,
      attributes,
    } = publications.find((one) => one.id === id) ?? {};
    const claim = {
      consumer: consumer ?? subscription,
      key: attributes?.[attribute.key] ?? id,
      stream,
    };
    const mishaps = unreleasedClaimsOf(outcome, claim, fromMs, atMs);
    return unsuccessful.length + mishaps < plan.setup.maxAttempts;
  }
  const copies = publications.filter((one) => one.id === id);
  const isSkipped = unblockings.some(
    (one) =>
      one.kind === 'skip' &&
      one.consumer === consumer &&
      copies.some(({ stream, seq }) => stream === one.stream && seq === one.seq),
  );
  if (reason === 'skipped' && isSkipped) return false;
  if (reason !== 'skipped' && reason !== 'beforeStart') return true;
  const sinceMs = subscribedAtMs.get(subscription) ?? 0;
  return late === undefined || (copies[0]?.atMs ?? 0) > sinceMs;
}

/**
 * `resume` names no sequence number, so it affects whichever message is next by then.
 * @param first the first run of a message
 */
const mayAffect = (
  { kind, consumer, seq, answeredAtMs = Number.POSITIVE_INFINITY }: Unblocking,
  first: Run,
): boolean =>
  consumer === first.subscriber.consumer &&
  (seq === first.seq ||
    excused('outdatedResume', kind === 'resume' && answeredAtMs >= first.beganAtMs));

/**
 * The failed runs of a stream's message, each with the next run and the number of failures since
 * the stream was last resumed.
 */
export function attemptsIn({
  runs,
  unblockings,
}: Outcome): { readonly failed: Run; readonly next: Run; readonly failures: number }[] {
  return byDelivery(
    runs.filter(({ stream, retry }) => stream !== undefined && retry === 0),
  ).flatMap((same) => {
    let failures = 0;
    return pairsOf(same).flatMap(([failed, next]) => {
      // A command takes effect some time after it is given.
      const isCommanded = unblockings.some(
        (one) =>
          one.stream === next.stream &&
          one.atMs <= next.beganAtMs &&
          mayAffect(one, same[0] ?? failed),
      );
      if (failed.end !== 'failed' || failed.seq !== next.seq || isCommanded) return [];
      failures += 1;
      return [{ failed, next, failures }];
    });
  });
}

/** The guarantees for handler runs and dead letters. */
export const handlingPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'No message is lost',
    check: (outcome) =>
      together(
        each(
          [...outcome.accepted.values(), ...repliesIn(outcome)],
          ({ id }) => !firstPublicationOf(outcome, id) && `${id} never reached its topic`,
        ),
        each(
          deliveriesIn(outcome),
          (delivery) =>
            !hasEnded(outcome, delivery) && `${nameOf(delivery)} was neither handled nor discarded`,
        ),
      ),
  },
  ...oncePromises,
  {
    row: 'Messages of a stream are handled in sequence number order',
    check(outcome) {
      // The retry of a dead letter runs outside the order, and so may a repeated run.
      const inOrder = byDelivery(outcome.effects).flatMap(([first]) =>
        first?.stream !== undefined && lettersOf(outcome, first).length === 0 ? [first] : [],
      );
      const streams = Map.groupBy(
        inOrder,
        ({ subscriber, stream }) => `${subscriber.name} ${stream}`,
      );
      return each(
        [...streams.values()].flatMap(pairsOf),
        ([before, run]) =>
          run.seq <= before.seq &&
          `${nameOf(run)}, number ${run.seq} of ${run.stream}, was handled after number ${before.seq}`,
      );
    },
  },
  {
    row: 'A handler gets only the messages of its own subscription',
    check(outcome) {
      const delivered = new Set(deliveriesIn(outcome).map(nameOf));
      return each(
        outcome.runs,
        (run) =>
          !delivered.has(nameOf(run)) &&
          `${nameOf(run)} ran, and is no message of that subscription`,
      );
    },
  },
  {
    row: 'With `connect`, a subscription that is added later or has a filter skips the sequence numbers that it cannot receive',
    check: ({ plan, parked }) =>
      each(
        plan.setup.subscribers.filter(({ late, region }) => late || region),
        ({ name, consumer }) =>
          parked.some((one) => one.consumer === consumer) && `a stream of ${name} stands still`,
      ),
  },
  {
    row: 'Attempts of a message in a stream are spaced by a back-off',
    check: (outcome) =>
      each(attemptsIn(outcome), ({ failed, next, failures }) => {
        // Under faults, earlier failures may not have been counted.
        const leastMs = 1_000 * 2 ** (isCalm(outcome.plan) ? failures - 1 : 0);
        const afterMs = next.beganAtMs - failed.beganAtMs;
        return (
          afterMs < leastMs &&
          !losesBackOff(failed, next) &&
          `${nameOf(next)} ran again ${afterMs} ms after its failure ${failures}`
        );
      }),
  },
  {
    row: 'A message that can never be handled becomes a dead letter with its reason',
    check: (outcome) =>
      each(
        outcome.letters,
        (one) =>
          isUnfounded(outcome, one) &&
          `${one.id} could be handled in ${one.subscription}, and is a dead letter (${one.reason})`,
      ),
  },
  {
    row: '`connect` stores a dead letter before it acks the message',
    check(outcome) {
      const buried = deliveriesIn(outcome).filter(
        (delivery) => lettersOf(outcome, delivery).length > 0,
      );
      return each(buried, (delivery) => {
        const name = nameOf(delivery);
        if (!hasEnded(outcome, delivery))
          return `${name} was a dead letter, and no retry had it handled`;
        if (!hasNoCopies(outcome.plan)) return false;
        const letters = lettersOf(outcome, delivery);
        const sinceMs = letters[0]?.atMs ?? 0;
        const asked = letters.filter(
          ({ action, isConfirmed }) => action === 'retry' && isConfirmed,
        ).length;
        // A transaction that loses a conflict runs its handler again, and `close` interrupts a run.
        const failed = outcome.runs.filter((run) => isOf(delivery)(run) && run.end === 'failed');
        // A compact stream may number a repeated publish again, and that copy has its own attempts.
        const firstSeq = outcome.runs.find(isOf(delivery))?.seq;
        const ran = [...failed, ...outcome.effects.filter(isOf(delivery))].filter(
          ({ beganAtMs, seq }) => beganAtMs >= sinceMs && seq === firstSeq,
        ).length;
        if (ran > asked) return `${name} ran ${ran} times for ${asked} retries`;
        const isOwnReply = !outcome.accepted.has(delivery.id);
        return (
          !isOwnReply &&
          outcome.publications.some(({ id, atMs }) => id === delivery.id && atMs >= sinceMs) &&
          `the retry of ${name} published it again`
        );
      });
    },
  },
  {
    row: 'After `close()` a process pulls nothing and runs no handler',
    check: ({ closed }) =>
      each(closed, ({ machine, running, stillPulls }) => {
        if (stillPulls) return `${machine.name} still pulls after close`;
        return running.length > 0 && `${machine.name} ran ${running.join(', ')} after close`;
      }),
  },
];
