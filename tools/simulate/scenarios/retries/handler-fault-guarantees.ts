import { byDelivery, nameOf } from '../../checks/exactly-once.ts';
import { each, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { startMs } from '../basic/plan.ts';
import { mostCrashes } from './handler.ts';
import {
  type Delivery,
  deliveriesIn,
  finishedAtMs,
  isOf,
  letterOf,
  type Outcome,
  type Run,
  wasAbandoned,
} from './outcome.ts';
import { limitOf } from './policy.ts';
import { mayLackLimit } from './waiting-guarantees.ts';

/** The crashes that make a message a suspect may count no attempt. */
const uncountedCrashes = 2;

/** Nothing stops a process or fails a call, except the message that crashes. */
const hasOnlyCrashes = (outcome: Outcome): boolean =>
  isCalm({ ...outcome.plan, hasCrashes: false });

/** Until this time, only the message that crashes has stopped a process, and no call has failed. */
const hadOnlyCrashes = ({ machines, crashes }: Outcome, untilMs: number): boolean =>
  machines.every((machine) => {
    const stops = machine.stops.filter((atMs) => atMs - startMs <= untilMs);
    const hasCrashed = crashes.some((run) => run.machine === machine);
    return (
      machine.badCalls.every(({ atMs }) => atMs - startMs > untilMs) &&
      machine.thaws.length === 0 &&
      stops.length <= Number(hasCrashed)
    );
  });

const wasCutOff = ({ end = 'crashed' }: Run): boolean => end === 'crashed';

/**
 * The runs that follow two crashes of their message. Streams are left out, because only the first
 * message of a group becomes a suspect.
 */
function suspectsIn({ runs, crashes, closing }: Outcome): Run[] {
  const hasCrashed = (run: Run) => {
    const isThere = ({ machine }: Pick<Run, 'machine'>) => machine === run.machine;
    return wasCutOff(run) && crashes.some(isThere) && !closing.some(isThere);
  };
  return byDelivery(runs.filter(({ stream }) => stream === undefined)).flatMap((all) =>
    all.filter((_, index) => index >= 2 && all.slice(index - 2, index).every(hasCrashed)),
  );
}

function faultOfSuspect(run: Run, suspects: readonly Run[]): string | false {
  if (run.call.length > 1) return `the suspect ${nameOf(run)} ran in a batch`;
  const other = suspects.find(
    ({ machine, beganAtMs, endedAtMs = Number.POSITIVE_INFINITY }) =>
      machine === run.machine && beganAtMs < run.beganAtMs && endedAtMs > run.beganAtMs,
  );
  return other !== undefined && `the suspects ${nameOf(other)} and ${nameOf(run)} ran together`;
}

/** The reason why a message should not have used up its attempts, if there is one. */
function faultOfGivingUp(outcome: Outcome, delivery: Delivery): string | false {
  const { runs, crashes } = outcome;
  const letter = letterOf(outcome, delivery);
  if (letter?.reason !== 'attempts') return false;
  const last = runs.findLast((run) => isOf(delivery)(run) && run.beganAtMs <= letter.atMs);
  if (last?.end === 'failed' || last?.end === 'interrupted') return false;
  if (delivery.subscriber.retry?.attempts === 1) {
    return !last && `${nameOf(delivery)} was given up, and its handler never started`;
  }
  if (!last || !crashes.includes(last))
    return `${nameOf(delivery)} was given up for the crash of another message`;
  return (
    runs.find(wasCutOff) === last && `${nameOf(delivery)} was given up without an isolated run`
  );
}

/**
 * The guarantees for handlers that hang or crash. A timeout is a failure, so the checks of attempts
 * and back-offs cover it too.
 */
export const hazardPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'A handler that exceeds `timeoutMs` fails its attempt',
    check: (outcome) =>
      each(
        outcome.runs.filter(({ timedOut }) => timedOut),
        (run) => {
          if (!run.timedOut?.isAborted)
            return `the signal of ${nameOf(run)} did not abort at its timeout`;
          if (run.subscriber.transaction && outcome.effects.some(({ call }) => call === run.call))
            return `${nameOf(run)} committed after its timeout`;
          return (
            finishedAtMs(outcome, run) === Number.POSITIVE_INFINITY &&
            `${nameOf(run)} was never finished after its timeout`
          );
        },
      ),
  },
  {
    row: 'A message that crashes its process is no longer retried',
    check: (outcome) =>
      each(byDelivery(outcome.crashes), (crashes) => {
        const { 0: run, length } = crashes;
        if (!run || mayLackLimit(outcome, run)) return false;
        const limit = limitOf(run.subscriber, run.stream);
        const most = hasOnlyCrashes(outcome)
          ? limit + uncountedCrashes
          : Math.max(mostCrashes - 1, limit + 11);
        return length > most && `${nameOf(run)} crashed ${length} processes`;
      }),
  },
  {
    row: 'Only a message that crashed alone is given up',
    check(outcome) {
      if (outcome.crashes.length === 0) return together();
      const isUndisturbed = (atMs: number) =>
        hasOnlyCrashes(outcome) || hadOnlyCrashes(outcome, atMs);
      const suspects = suspectsIn(outcome).filter(({ beganAtMs }) => isUndisturbed(beganAtMs));
      return together(
        each(suspects, (run) => faultOfSuspect(run, suspects)),
        each(
          deliveriesIn(outcome).filter((one) => isUndisturbed(letterOf(outcome, one)?.atMs ?? 0)),
          (delivery) => faultOfGivingUp(outcome, delivery),
        ),
      );
    },
  },
  {
    row: 'With `attempts: 1`, a handler that crashed does not run again',
    check: (outcome) =>
      each(
        outcome.runs.filter(
          (run) =>
            run.subscriber.retry?.attempts === 1 &&
            wasCutOff(run) &&
            // A batch of several messages runs again after a shutdown.
            !(run.call.length > 1 && wasAbandoned(run)),
        ),
        (run) =>
          outcome.runs.findLast(isOf(run)) !== run &&
          `${nameOf(run)} ran again after ${run.machine.name} had crashed`,
      ),
  },
];
