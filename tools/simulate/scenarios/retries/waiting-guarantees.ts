import { unreleasedClaimsOf } from '../../checks/attempts.ts';
import { nameOf } from '../../checks/exactly-once.ts';
import { excused } from '../../checks/exceptions.ts';
import { each, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { minute, startMs } from '../basic/plan.ts';
import { recoveryPromise } from './blocked-streams.ts';
import {
  type Delivery,
  deliveriesIn,
  finishedAtMs,
  followedIn,
  isOf,
  lastFaultEndMs,
  letterOf,
  type Outcome,
  type Run,
  wasAbandoned,
  wasTroubled,
} from './outcome.ts';
import { backOffOf, blocksStream, isOfPreviousRelease, limitOf, losesBackOff } from './policy.ts';

/** A process records the end of a run within this time, unless something goes wrong. */
const recordedMs = 500;
/** The longest back-off of the simulated Pub/Sub, and a detour. */
export const redeliveryMs = minute + 20_000;

/** Whether the next run may not know how this run ended, because the process had a fault. */
function mayBeUnrecorded(run: Run): boolean {
  const { machine, beganAtMs, endedAtMs = 0 } = run;
  // A stream commits only once its prefetch has ended, which may have been slow before the run.
  const prefetchEndsMs = machine.badCalls.flatMap(({ what, atMs, arrivesAtMs }) =>
    run.stream !== undefined && what.includes('ptk-parked') && atMs - startMs < beganAtMs
      ? arrivesAtMs - startMs
      : [],
  );
  const untilMs = Math.max(endedAtMs, ...prefetchEndsMs) + recordedMs;
  return excused('unrecordedWait', wasTroubled(machine, beganAtMs, untilMs));
}

/** The minimum wait after a failed attempt, or 0 if the subscription's own policy decides. */
function leastBackOffMs({ plan, nacksFailures }: Outcome, run: Run, next: Run): number {
  const { retry, hasNoPolicy } = run.subscriber;
  if (run.stream && !retry && losesBackOff(run, next)) return 0;
  const isLeftToPubSub = isOfPreviousRelease(run)
    ? !retry && (!hasNoPolicy || nacksFailures)
    : // Under a dead-letter policy, each redelivery of a nacked message is an attempt.
      !plan.setup.hidesAttempts && nacksFailures;
  return isLeftToPubSub && run.stream === undefined ? 0 : backOffOf(run).leastMs;
}

/** After a fault, a lease must expire, and a redelivery or the check of a standby must come. */
const recoveryMs = ({ plan }: Outcome): number => plan.setup.leaseMs + 2 * minute;

/**
 * How late a retry may be. Only batches, a rate limit, other handlers, clock skew and a recent
 * fault may delay a retry.
 */
function allowedDelayMs(outcome: Outcome, { subscriber, untilMs = 0 }: Run, next: Run): number {
  const { plan, runs } = outcome;
  const recoveredAtMs = lastFaultEndMs(outcome, next.beganAtMs) + recoveryMs(outcome);
  const skewMs = Math.max(0, ...plan.skewsMs) - Math.min(0, ...plan.skewsMs);
  const isBusy =
    subscriber.concurrency !== undefined ||
    subscriber.perSecond !== undefined ||
    subscriber.batch !== undefined;
  const queuedMs = isBusy ? 3 * minute + runs.length * 1_000 : 3_000;
  return excused('retryAfterFault', Math.max(recoveredAtMs - untilMs, 0)) + skewMs + queuedMs;
}

const failuresOf = (
  { runs }: Outcome,
  delivery: Delivery,
  untilMs = Number.POSITIVE_INFINITY,
): number =>
  runs
    .filter(isOf(delivery))
    .filter(
      ({ end, endedAtMs = 0 }) =>
        (end === 'failed' || end === 'interrupted') && endedAtMs <= untilMs,
    ).length;

/**
 * Whether no fault can add or lose an attempt. `close` may interrupt a handler, which may or may
 * not count.
 */
const countsExactly = ({ plan, runs }: Outcome): boolean =>
  isCalm(plan) && runs.every(({ end }) => end !== 'interrupted' && end !== undefined);

/** Whether the previous release, which has no default limit, may have tried a message. */
export const mayLackLimit = ({ plan }: Outcome, { subscriber, stream }: Run): boolean =>
  plan.release !== undefined && !subscriber.retry && stream === undefined;

/** The reason why a message should not have become a dead letter, if there is one. */
export function faultOfLetter(
  outcome: Outcome,
  delivery: ReturnType<typeof deliveriesIn>[number],
): string | false {
  const letter = letterOf(outcome, delivery);
  if (!letter) return false;
  const runs = outcome.runs.filter(isOf(delivery));
  if (letter.reason === 'refused' && runs.some(({ end }) => end === 'deadLetter')) return false;
  const { subscriber, item } = delivery;
  if (blocksStream({ subscriber, stream: item.stream }))
    return `${nameOf(delivery)} is a dead letter (${letter.reason}), and should have kept its place`;
  const limit = limitOf(subscriber, item.stream);
  // A shutdown uses the only attempt of a message that runs alone.
  const isAbandoned = limit === 1 && runs.some((run) => run.call.length === 1 && wasAbandoned(run));
  const failures = failuresOf(outcome, delivery) + Number(isAbandoned);
  const claim = {
    consumer: delivery.subscriber.name,
    key: delivery.id,
    stream: delivery.item.stream,
  };
  const publishedAtMs = outcome.publishedAtMs.get(delivery.id) ?? 0;
  const mishaps = countsExactly(outcome)
    ? 0
    : unreleasedClaimsOf(outcome, claim, publishedAtMs, letter.atMs);
  const reasons = ['attempts', ...(runs.some((run) => run.isUnreadable) ? ['malformed'] : [])];
  const crashes = outcome.crashes.filter(isOf(delivery)).length;
  if (reasons.includes(letter.reason) && failures + Math.max(mishaps, crashes) >= limit)
    return false;
  return `${nameOf(delivery)} is a dead letter (${letter.reason}) after ${failures} failures`;
}

/** The guarantees for waits and attempts. */
export const waitingPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'A retry never runs early',
    check: (outcome) =>
      together(
        each(
          followedIn(outcome, 'waits').filter(({ run }) => !mayBeUnrecorded(run)),
          ({ run: { untilMs = 0 }, next }) =>
            next.beganAtMs < untilMs &&
            `${nameOf(next)} ran ${untilMs - next.beganAtMs} ms before its retry was due`,
        ),
        each(
          followedIn(outcome, 'failed').filter(
            ({ run, next }) => leastBackOffMs(outcome, run, next) > 0 && !mayBeUnrecorded(run),
          ),
          ({ run, next }) => {
            const afterMs = next.beganAtMs - (run.endedAtMs ?? 0);
            return (
              afterMs < leastBackOffMs(outcome, run, next) &&
              `${nameOf(next)} ran ${afterMs} ms after attempt ${run.attempt} had failed`
            );
          },
        ),
      ),
  },
  {
    row: 'A message that waits for a retry is never lost',
    check: (outcome) =>
      together(
        each(
          outcome.runs.filter(({ end }) => end === 'waits'),
          (run) =>
            finishedAtMs(outcome, run) === Number.POSITIVE_INFINITY &&
            `${nameOf(run)} never ran again`,
        ),
        each(followedIn(outcome, 'waits'), ({ run, next }) => {
          const lateMs = next.beganAtMs - (run.untilMs ?? 0);
          // In a batch, another message of its stream or another call may have asked for a longer
          // wait.
          const isOwn = run.call.length === 1 && !mayBeUnrecorded(run) && !letterOf(outcome, run);
          return (
            isOwn &&
            lateMs > allowedDelayMs(outcome, run, next) + (outcome.wakeDelayMs?.(run) ?? 0) &&
            `the retry of ${nameOf(run)} was ${lateMs} ms late`
          );
        }),
        each(followedIn(outcome, 'failed'), ({ run, next }) => {
          const due = { ...run, untilMs: (run.endedAtMs ?? 0) + backOffOf(run).mostMs };
          const lateMs = next.beganAtMs - due.untilMs;
          // A blocked stream has a check of its own.
          const isOwn =
            !isOfPreviousRelease(run) &&
            run.attempt < limitOf(run.subscriber, run.stream) &&
            !mayBeUnrecorded(run) &&
            !letterOf(outcome, run);
          return (
            isOwn &&
            lateMs > allowedDelayMs(outcome, due, next) + (outcome.wakeDelayMs?.(due) ?? 0) &&
            `attempt ${next.attempt} of ${nameOf(run)} was ${lateMs} ms late`
          );
        }),
        each(
          Object.entries(outcome.left),
          ([what, count]) => count > 0 && `${what} at the end: ${count}`,
        ),
      ),
  },
  {
    row: 'A message is tried `retry.attempts` times',
    check: (outcome) =>
      together(
        each(deliveriesIn(outcome), (delivery) => faultOfLetter(outcome, delivery)),
        each(
          followedIn(outcome, 'failed').filter(
            ({ run }) =>
              run.stream &&
              !blocksStream(run) &&
              run.attempt === limitOf(run.subscriber, run.stream),
          ),
          ({ run }) => !mayBeUnrecorded(run) && `${nameOf(run)} ran again after its last attempt`,
        ),
        each(outcome.runs, (run) => {
          const { attempt, subscriber, stream, beganAtMs } = run;
          if (!mayLackLimit(outcome, run) && attempt > limitOf(subscriber, stream))
            return `${nameOf(run)} had attempt ${attempt}`;
          if (
            !countsExactly(outcome) ||
            run.call.length > 1 ||
            finishedAtMs(outcome, run) < beganAtMs ||
            outcome.blocks.some(
              (one) => isOf(run)(one) && (one.resumedAtMs ?? beganAtMs) < beganAtMs,
            )
          )
            return false;
          const failures = failuresOf(outcome, run, beganAtMs - 1);
          // A blocked stream repeats the last attempt.
          const last = blocksStream(run) ? limitOf(subscriber, stream) : Number.POSITIVE_INFINITY;
          return (
            attempt !== Math.min(failures + 1, last) &&
            `${nameOf(run)} was told attempt ${attempt} after ${failures} failures`
          );
        }),
      ),
  },
  recoveryPromise,
  {
    row: 'No other subscription sees a retry',
    check: (outcome) =>
      together(
        each(
          outcome.runs,
          (run) =>
            run.source !== run.subscriber.name && `${nameOf(run)} is a message of ${run.source}`,
        ),
        each(
          isCalm(outcome.plan) && outcome.plan.disasters.length === 0 ? outcome.plan.items : [],
          ({ id, againAfterMs }) =>
            outcome.published.filter((one) => one === id).length >
              (againAfterMs === undefined ? 1 : 2) && `${id} was published again`,
        ),
      ),
  },
];
