import { startMs } from '../basic/plan.ts';
import { callsIn, keyPairsIn } from './guarantees.ts';
import { followedIn, isOf, letterOf, type Outcome, type Run } from './outcome.ts';
import { day } from './plan.ts';
import { saturatedWindowsIn } from './shared-rate.ts';

type Count = (outcome: Outcome) => number;

const count = <T>(all: readonly T[], fits: (one: T) => unknown): number => all.filter(fits).length;
const waits =
  (fits: (run: Run, next: Run) => boolean): Count =>
  (outcome) =>
    count(followedIn(outcome, 'waits'), ({ run, next }) => fits(run, next));
const isLong = ({ untilMs = 0, beganAtMs }: Run) => untilMs - beganAtMs > day;

/**
 * Counts one situation in four variants: with and without a stream, and with and without a
 * transaction.
 */
const inEachWay = (
  what: string,
  counted: (isThatWay: (run: Run) => boolean) => Count,
): Record<string, Count> =>
  Object.fromEntries(
    [true, false].flatMap((inStream) =>
      [true, false].map((transaction) => [
        `${what}, ${inStream ? 'in' : 'outside'} a stream, ${transaction ? 'with' : 'without'} a transaction`,
        counted(
          (run) =>
            (run.stream !== undefined) === inStream && run.subscriber.transaction === transaction,
        ),
      ]),
    ),
  );

const keyWaits =
  (end: Run['end'], transaction: boolean): Count =>
  (outcome) =>
    count(
      keyPairsIn(outcome),
      ([earlier]) =>
        earlier.subscriber.transaction === transaction &&
        outcome.runs.some((run) => isOf(earlier)(run) && run.end === end),
    );

/** The situations that this scenario is meant to produce, each with a function that counts it. */
export const situations: Readonly<Record<string, Count>> = {
  ...inEachWay('a retry waits for more than a day', (isThatWay) =>
    waits((run) => isThatWay(run) && isLong(run)),
  ),
  ...inEachWay(
    'a message uses up its attempts',
    (isThatWay) => (outcome) =>
      count(
        outcome.runs,
        (run) =>
          isThatWay(run) &&
          run.attempt === run.subscriber.retry?.attempts &&
          letterOf(outcome, run),
      ),
  ),
  ...inEachWay(
    'a batch is handled',
    (isThatWay) => (outcome) =>
      count(outcome.effects, (run) => isThatWay(run) && run.call.length > 1),
  ),
  ...inEachWay(
    'a batch is split',
    (isThatWay) => (outcome) => count(outcome.runs, (run) => isThatWay(run) && run.end === 'split'),
  ),
  ...inEachWay(
    'a handler times out',
    (isThatWay) => (outcome) => count(outcome.runs, (run) => isThatWay(run) && run.timedOut),
  ),
  ...inEachWay('a handler crashes', (isThatWay) => (outcome) => count(outcome.crashes, isThatWay)),
  'a commit is rejected in a stream': ({ runs }) =>
    count(runs, ({ hasBadWrite, stream }) => hasBadWrite && stream),
  'a batch times out': (outcome) =>
    count(callsIn(outcome), (call) => call.length > 1 && call[0]?.timedOut),
  'a batch crashes': ({ crashes }) => count(crashes, ({ call }) => call.length > 1),
  'a crash ends the handler of another message': ({ runs, crashes }) =>
    count(runs, (run) => !run.end && crashes.some(({ machine }) => machine === run.machine)),
  'a whole batch waits': (outcome) =>
    count(callsIn(outcome), (call) => call.length > 1 && call[0]?.end === 'waits'),
  'another process runs a retry': waits((run, next) => run.machine !== next.machine),
  'a process is killed before its retry is due': waits(
    ({ machine, untilMs = 0 }) => (machine.stops[0] ?? untilMs + startMs) < untilMs + startMs,
  ),
  'a message uses up the default attempts': ({ runs }) =>
    count(runs, ({ end, attempt }) => end === 'failed' && attempt === 25),
  'a blocked stream recovers by itself': ({ blocks }) =>
    count(blocks, ({ resumedAtMs }) => resumedAtMs === undefined),
  'crashes block a stream until an operator resumes it': ({ blocks, crashes }) =>
    count(blocks, (block) => block.resumedAtMs !== undefined && crashes.some(isOf(block))),
  'a message of a stream cannot be read': ({ runs }) => count(runs, (run) => run.isUnreadable),
  'an ordering key waits for a retry, with a transaction': keyWaits('waits', true),
  'an ordering key waits for a retry, without a transaction': keyWaits('waits', false),
  'an ordering key waits for a failed message, with a transaction': keyWaits('failed', true),
  'an ordering key waits for a failed message, without a transaction': keyWaits('failed', false),
  'an ordering key moves to another process': (outcome) =>
    count(
      keyPairsIn(outcome),
      (pair) => new Set(pair.map((one) => outcome.effects.find(isOf(one))?.machine)).size > 1,
    ),
  'several workers saturate a shared rate': saturatedWindowsIn,
};
