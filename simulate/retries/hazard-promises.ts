import { each, type SimulatedPromise } from '../checks.ts';
import { isCurrent } from '../library.ts';
import { byDelivery, nameOf } from '../once.ts';
import { isCalm } from '../troubles.ts';
import { mostCrashes } from './handler.ts';
import { deliveriesIn, finishedAtMs, isOf, letterOf, type Outcome } from './outcome.ts';

/** A crash outside an isolated run may count no attempt. */
const uncountedCrashes = 1;

/** Version 0.3.0 isolates no suspects, and does not count every crash. */
const isAllCurrent = ({ machines }: Outcome): boolean => machines.every(isCurrent);

/** Nothing stops a process or fails a call, except the message that crashes. */
const hasOnlyCrashes = (outcome: Outcome): boolean => isAllCurrent(outcome) && isCalm({ ...outcome.plan, hasCrashes: false });

/** What must hold of handlers that hang or crash. A timeout is a failure, so the checks of attempts and back-offs cover it too. */
export const hazardPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'A handler that exceeds `timeoutMs` fails its attempt',
    check: (outcome) =>
      each(
        outcome.runs.filter(({ timedOut }) => timedOut),
        (run) => {
          if (!run.timedOut?.isAborted) return `the signal of ${nameOf(run)} did not abort at its timeout`;
          if (run.subscriber.transaction && outcome.effects.some(({ call }) => call === run.call))
            return `${nameOf(run)} committed after its timeout`;
          return finishedAtMs(outcome, run) === Number.POSITIVE_INFINITY && `${nameOf(run)} was never finished after its timeout`;
        },
      ),
  },
  {
    row: 'A message that crashes its process is no longer retried',
    check: (outcome) =>
      each(isAllCurrent(outcome) ? byDelivery(outcome.crashes) : [], ({ 0: run, length }) => {
        const most = hasOnlyCrashes(outcome) ? (run?.subscriber.retry?.attempts ?? 1) + uncountedCrashes : mostCrashes - 1;
        return run !== undefined && length > most && `${nameOf(run)} crashed ${length} processes`;
      }),
  },
  {
    row: 'Only a message that crashed alone is given up',
    check: (outcome) =>
      each(hasOnlyCrashes(outcome) && outcome.crashes.length > 0 ? deliveriesIn(outcome) : [], (delivery) => {
        const letter = letterOf(outcome, delivery);
        if (letter?.reason !== 'attempts') return false;
        const last = outcome.runs.findLast((run) => isOf(delivery)(run) && run.beganAtMs <= letter.atMs);
        if (!last) return `${nameOf(delivery)} was given up, and its handler never started`;
        const isToBlame = last.end === 'failed' || last.end === 'interrupted' || outcome.crashes.includes(last);
        return (
          !isToBlame && delivery.subscriber.retry?.attempts !== 1 && `${nameOf(delivery)} was given up for the crash of another message`
        );
      }),
  },
  {
    row: 'With `attempts: 1`, a handler that crashed does not run again',
    check: (outcome) =>
      each(
        outcome.runs.filter(
          ({ subscriber, end = 'crashed' }) => subscriber.retry?.attempts === 1 && end === 'crashed' && isAllCurrent(outcome),
        ),
        (run) => outcome.runs.findLast(isOf(run)) !== run && `${nameOf(run)} ran again after ${run.machine.name} had crashed`,
      ),
  },
];
