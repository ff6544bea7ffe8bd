import { excused } from '../../checks/exceptions.ts';
import {
  type Checked,
  each,
  pairsOf,
  type SimulatedPromise,
  together,
} from '../../checks/guarantee.ts';
import { checkCrashCosts } from './crash-costs.ts';
import { checkHealthyWaits } from './healthy-waits.ts';
import { checkHeldMessages, checkStreamEnds } from './held-messages.ts';
import { meetsOutage, neverMs, runsOf, spanOf, waitsForOperator } from './history.ts';
import { checkNewWorkers, checkRunningWorkers } from './idle-workers.ts';
import { checkKeptDeliveries } from './kept-deliveries.ts';
import { checkLongRuns } from './long-runs.ts';
import type { Outcome, Run } from './outcome.ts';
import { type Item, slotsOf } from './plan.ts';
import { checkUnseenDeadLetters } from './unseen-dead-letters.ts';

function checkRetryOfStream(outcome: Outcome): Checked {
  const { items, setup, troubledMs } = outcome.plan;
  // With fewer slots, the hanging retries ahead of the message take longer than the incident.
  const failed = items.filter(({ behaviour }) => behaviour === 'failsOnce' && slotsOf(setup) > 2);
  return each(
    // A stream waits for the database.
    failed.filter(
      ({ atMs }) =>
        !excused(
          'streamRetryInOutage',
          meetsOutage(outcome, { fromMs: atMs, untilMs: troubledMs }),
        ),
    ),
    (item) => {
      const runs = runsOf(outcome, item);
      const retry = runs[runs.findIndex(({ result }) => result === 'failed') + 1];
      return (
        (retry?.call.beganAtMs ?? neverMs) >= troubledMs &&
        `${item.id} was not retried while other retries hung`
      );
    },
  );
}

/** Shadow mode lets duplicates through, and so does `onOutage: 'open'` during an outage. */
function mayRepeat(outcome: Outcome, [first, next]: readonly [Run, Run]): boolean {
  const isUnguarded = [first, next].some(({ call }) => meetsOutage(outcome, spanOf(outcome, call)));
  return (
    excused('stopBeforeRecord', !first.call.machine.isAlive()) ||
    excused('repeatInOutage', isUnguarded) ||
    excused('repeatInShadow', outcome.plan.setup.withoutDatabase === 'shadow')
  );
}

function faultOfEnd(outcome: Outcome, item: Item): string | false {
  const done = runsOf(outcome, item).filter(({ result }) => result === 'done');
  if (!pairsOf(done).every((pair) => mayRepeat(outcome, pair)))
    return `${item.id} was handled ${done.length} times`;
  const isElsewhere = outcome.deadLetters.has(item.id) || outcome.diverted.has(item.id);
  return (
    done.length === 0 &&
    !isElsewhere &&
    !excused('waitsForOperator', waitsForOperator(outcome, item)) &&
    `${item.id} was never handled`
  );
}

/** A message that becomes a dead letter is exempt from ordering. */
function inOrder({ plan, runs, deadLetters }: Outcome): Checked {
  const ordered = plan.items.filter(
    ({ id, stream, orderingKey }) => (stream ?? orderingKey) && !deadLetters.has(id),
  );
  const groups = Map.groupBy(ordered, ({ stream, orderingKey }) => stream ?? orderingKey);
  const lastDone = new Map(
    runs.flatMap(({ id, result }, index) => (result === 'done' ? [[id, index]] : [])),
  );
  return each(
    [...groups.values()].flatMap(pairsOf),
    ([before, after]) =>
      (lastDone.get(after.id) ?? Infinity) < (lastDone.get(before.id) ?? -1) &&
      `${after.id} was handled before ${before.id}`,
  );
}

export const promises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'A healthy message starts within seconds beside slow, failing and crashing messages',
    check: checkHealthyWaits,
  },
  {
    row: 'A new worker starts work within 15 seconds while streams wait on another',
    check: checkNewWorkers,
  },
  {
    row: 'A worker that has become idle takes over streams that wait on another',
    check: checkRunningWorkers,
  },
  {
    row: 'A failed stream gets its retry beside hanging retries',
    check: checkRetryOfStream,
  },
  {
    row: 'A message that no handler was given does not become a dead letter',
    check: checkUnseenDeadLetters,
  },
  {
    row: 'A pull worker that can run without its database needs none to keep a message',
    check: checkKeptDeliveries,
  },
  {
    row: 'Every crash costs a message at most the lease and five seconds',
    check: checkCrashCosts,
  },
  {
    row: 'A pull worker holds no more messages than its flow control allows',
    check: checkHeldMessages,
  },
  {
    row: 'The end of a streaming pull uses no delivery attempt',
    check: checkStreamEnds,
  },
  {
    row: 'A healthy handler may run for hours',
    check: checkLongRuns,
  },
  {
    row: 'A backlog that has waited is handled once and in order',
    check: (outcome) =>
      together(
        each(outcome.plan.items, (item) => faultOfEnd(outcome, item)),
        inOrder(outcome),
      ),
  },
];
