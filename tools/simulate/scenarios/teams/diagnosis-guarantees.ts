import type { Cause } from '../../../../src/shared/core/diagnosis.ts';
import { excused } from '../../checks/exceptions.ts';
import { each, type SimulatedPromise } from '../../checks/guarantee.ts';
import type { Machine } from '../../engine/machine.ts';
import { startMs } from '../basic/plan.ts';
import { type Look, lettersOf, type Outcome, type Publication } from './outcome.ts';

const nameOf = ({ id, stream, subscriber, atMs, diagnosis }: Look) =>
  `at ${atMs} ms, ${id ?? stream} in ${subscriber.name} was diagnosed as ${diagnosis.cause} (${diagnosis.summary})`;

/** Every publish, at any time of the run, of the message that a diagnosis is about. */
const copiesOf = ({ publications }: Outcome, { id, stream, diagnosis }: Look): Publication[] =>
  publications.filter((one) =>
    id ? one.id === id : one.stream === stream && one.seq === diagnosis.sequence,
  );

const runsOf = ({ runs, id, diagnosis }: Look) =>
  runs.filter(({ seq }) => id || seq === diagnosis.sequence);

const hadTrouble = ({ stops, badCalls }: Machine, { atMs }: Look): boolean =>
  [...stops, ...badCalls.map((call) => call.atMs)].some((troubleMs) => troubleMs - startMs <= atMs);

const hasBeenTroubled = (outcome: Outcome, look: Look) =>
  excused(
    'diagnosisAfterFault',
    outcome.machines.some((machine) => hadTrouble(machine, look)),
  );
const hasFailed = (outcome: Outcome, look: Look) =>
  runsOf(look).some(({ end }) => end !== undefined) || hasBeenTroubled(outcome, look);
const isNeverTaken = (outcome: Outcome, look: Look) =>
  !copiesOf(outcome, look).some(({ takenBy }) => takenBy.includes(look.subscriber.name));

const isDue = ({ diagnosis: { dueAtMs }, atMs }: Look) =>
  dueAtMs !== undefined && dueAtMs - startMs <= atMs;

const isStraggler = (outcome: Outcome, look: Look) =>
  copiesOf(outcome, look).some(({ id }) => id === outcome.plan.straggler?.id);

/** Whether the diagnosis says that the message was never delivered, although its handler has run. */
const deniesRun = (look: Look) =>
  runsOf(look).length > 0 && !look.diagnosis.summary.includes('was delivered before');

/** A delivery to a frozen or killed process leaves no record. */
const wasUnheard = (outcome: Outcome, look: Look) =>
  excused(
    'diagnosisAfterFault',
    copiesOf(outcome, look).some((copy) =>
      outcome.machines.some(
        ({ name, stops, thaws }) =>
          outcome.serviceOf.get(name) === look.subscriber.service &&
          stops.some(
            (stopMs) =>
              stopMs - startMs <= look.atMs &&
              (thaws.find((atMs) => atMs >= stopMs) ?? stopMs) - startMs >= copy.atMs,
          ),
      ),
    ),
  );

/**
 * Whether every message of the stream that the subscription has received has had its effect, or has
 * become a dead letter.
 */
function isFinished(outcome: Outcome, look: Look): boolean {
  const { id, stream, subscriber, atMs } = look;
  const taken = outcome.publications.filter(
    (one) =>
      (id ? one.id === id : one.stream === stream) &&
      one.atMs <= atMs &&
      one.takenBy.includes(subscriber.name),
  );
  return taken.every(
    (one) =>
      outcome.effects.some(
        (effect) => effect.id === one.id && effect.subscriber === subscriber && effect.atMs <= atMs,
      ) || lettersOf(outcome, { id: one.id, subscriber }).length > 0,
  );
}

/** What must be true of a run in which a cause is diagnosed. */
const truths: Partial<Record<Cause, (outcome: Outcome, look: Look) => boolean>> = {
  done: isFinished,
  // A handler that outlasts `close` has failed, although it has not ended.
  'handler-failed': (outcome, look) =>
    hasFailed(outcome, look) || look.runs.some(({ isStopped }) => isStopped),
  'attempts-exhausted': hasFailed,
  // A process that is closing stops renewing the note of a long transaction.
  'process-died': (outcome, look) =>
    hasBeenTroubled(outcome, look) || look.runs.some(({ isStopped }) => isStopped),
  'handler-hung': (outcome, look) =>
    look.runs.some(({ end }) => !end) || hasBeenTroubled(outcome, look),
  'not-due': (outcome, look) =>
    copiesOf(outcome, look).every(({ atMs }) => atMs >= look.atMs) ||
    hasBeenTroubled(outcome, look),
  // No operator releases a message early.
  releasing: (outcome, look) => isDue(look) || hasBeenTroubled(outcome, look),
  'not-delivered': (outcome, look) =>
    (!deniesRun(look) && (isStraggler(outcome, look) || wasUnheard(outcome, look))) ||
    isNeverTaken(outcome, look),
  'never-published': (outcome, look) => copiesOf(outcome, look).length === 0,
  // No plan has a topic that refuses a message, a paused queue or a new counter.
  'refused-by-topic': () => false,
  'queue-stopped': () => false,
  'new-epoch': () => false,
  diverted: () => false,
};

/** Whether a handler is running the message. */
const isRunning = (look: Look): boolean =>
  look.runs.some(({ end, isStopped, retry, subscriber }) => {
    // Without a stream a transaction takes no lease, and leaves no trace until it commits.
    const isRecorded = look.stream !== undefined || !subscriber.transaction;
    return !end && !isStopped && retry === 0 && isRecorded;
  });

export const diagnosisPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'A diagnosis names the true cause',
    check: (outcome) =>
      each(outcome.looks, (look) => {
        const { cause, state } = look.diagnosis;
        if (isRunning(look) && state !== 'running' && state !== 'hung')
          return `${nameOf(look)} while its handler ran`;
        return truths[cause]?.(outcome, look) === false && `${nameOf(look)}, which was not true`;
      }),
  },
  {
    row: 'Skip is not offered for a message that is late, running or retrying',
    check: (outcome) =>
      each(
        outcome.looks.filter(({ diagnosis }) =>
          [diagnosis.action, ...diagnosis.otherActions].includes('skip'),
        ),
        (look) => {
          const isSafe =
            look.diagnosis.state === 'blocked' ? !isRunning(look) : isNeverTaken(outcome, look);
          return !isSafe && `${nameOf(look)} with the advice to skip it`;
        },
      ),
  },
];
