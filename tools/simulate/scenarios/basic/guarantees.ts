import { mayRepeat } from '../../checks/allowed-repeats.ts';
import { excused } from '../../checks/exceptions.ts';
import { each, type SimulatedPromise } from '../../checks/guarantee.ts';
import { releasePromise } from '../../checks/releases.ts';
import { lateMs } from '../../engine/machine.ts';
import { type Bill, bookOf, type Effect, type Outcome, type Run } from './outcome.ts';
import { minute, startMs } from './plan.ts';

/**
 * Whether an operator may have taken the stream by force from the handler run of this effect. That
 * run notices only when it renews its lease.
 */
const wasForced = ({ stream, atMs }: Effect, { commands, plan }: Outcome): boolean =>
  commands.some(
    (one) =>
      one.force &&
      one.stream === stream &&
      one.atMs <= atMs &&
      atMs <= one.untilMs + lateMs + plan.setup.leaseMs,
  );

/** Whether a forced command took the stream while the handler of this effect was running. */
const wasInterrupted = (effect: Effect, outcome: Outcome): boolean =>
  outcome.commands.some(
    (one) =>
      one.force &&
      one.isDone &&
      one.stream === effect.stream &&
      effect.beganAtMs <= one.untilMs &&
      one.atMs <= effect.atMs,
  );

/**
 * How many attempts a message may have used by a given time: its handler runs, plus each process
 * stop or long outage that may have come between a claim and its run.
 */
function attemptsBy(
  { key, atMs }: Outcome['givenUp'][number],
  { runs, machines, plan }: Outcome,
): number {
  const { atMs: fromMs = 0 } = plan.messages.find((sent) => sent.key === key) ?? {};
  const stops = machines
    .flatMap((machine) => machine.stops)
    .filter((stopMs) => stopMs - startMs >= fromMs && stopMs - startMs <= atMs);
  const outages = plan.disasters.filter(
    (one) =>
      one.kind === 'outage' &&
      one.atMs + one.forMs >= fromMs &&
      one.forMs >= (plan.setup.leaseMs * 2) / 3,
  );
  return (
    runs.filter((run) => run.key === key && run.beganAtMs <= atMs).length +
    excused('claimOfStoppedProcess', stops.length) +
    excused('claimInOutage', outages.length)
  );
}

/** These collections permanently hold one document for each stream, consumer or queue. */
const lasting = ['ptk-streams', 'ptk-cursors', 'ptk-consumers', 'ptk-releases'];

const keysOf = (all: readonly { readonly key: string }[]): ReadonlySet<string> =>
  new Set(all.map(({ key }) => key));
const billsOf = ({ effects, bills }: Outcome): readonly Bill[] => [...effects, ...bills];
const hasEnded = (outcome: Outcome) => keysOf([...billsOf(outcome), ...outcome.deadLetters]);
/** Groups by message and round, because a replay runs a message again in a new round. */
const byMessage = <T extends Bill>(all: readonly T[]): T[][] => [
  ...Map.groupBy(all, ({ key, round }) => `${key} ${round}`).values(),
];
const cancelledIn = ({ told }: Outcome): ReadonlySet<string> =>
  new Set(
    told.flatMap(({ kind, key, answer }) =>
      kind === 'cancel' && answer === 'cancelled' ? [key] : [],
    ),
  );

export const promises: readonly SimulatedPromise<Outcome>[] = [
  releasePromise<Outcome>(),
  {
    row: 'No message is lost',
    check(outcome) {
      const ended = hasEnded(outcome);
      const cancelled = cancelledIn(outcome);
      const wanted = [...outcome.accepted.values()].filter(
        ({ key, way }) => way !== 'regretted' && !cancelled.has(key),
      );
      return {
        tests: wanted.length,
        broken: wanted.flatMap(({ key }) => (ended.has(key) ? [] : [`${key} was never billed`])),
      };
    },
  },
  {
    row: 'The handler of a finished message has run once',
    check({ effects, failovers, plan, begunAgain }) {
      const byKey = byMessage(effects);
      const broken = byKey.flatMap((runs) => {
        const unexcused = runs.slice(1).filter((_, index) => {
          const before = runs[index];
          return before && !mayRepeat(before, plan);
        });
        const forgotten = excused(
          'redisLosesRecord',
          plan.setup.store === 'redis' ? failovers.length : 0,
        );
        return unexcused.length > forgotten
          ? [`${unexcused[0]?.key} was billed ${runs.length} times`]
          : [];
      });
      // In a transaction the handler's code may run more than once.
      const again =
        plan.setup.transaction ||
        excused('redisLosesRecord', plan.setup.store === 'redis' && failovers.length > 0)
          ? []
          : begunAgain;
      return {
        tests: byKey.length,
        broken: [
          ...broken,
          ...again.map((key) => `${key} began again after its message was acked`),
        ],
      };
    },
  },
  {
    row: 'With `transaction: true`, the effect and its record commit together, once',
    check: ({ bills }) =>
      each(
        byMessage(bills),
        (same) => same.length > 1 && `${same[0]?.key} was billed ${same.length} times`,
      ),
  },
  {
    row: 'A copy of a message is not acked while the message is still being handled',
    check: ({ acked, ackedUndone }) => ({
      tests: acked.length,
      broken: ackedUndone.map((key) => `${key} was acked before it was billed and recorded`),
    }),
  },
  {
    row: 'A delayed message is published once, at its due time or after it, never before',
    check({ runs, accepted, told, waits }) {
      const moves = told.filter(({ kind }) => kind === 'move');
      // A reschedule without a response may have been applied, even if its retry came too late.
      const moved = new Map(
        moves.map(({ key, answer, toMs }) => [
          key,
          answer === 'rescheduled' ? toMs : Math.min(toMs, accepted.get(key)?.dueMs ?? 0),
        ]),
      );
      const delayed = runs.flatMap((run) => {
        const dueMs = moved.get(run.key) ?? accepted.get(run.key)?.dueMs;
        return dueMs === undefined ? [] : [{ ...run, dueMs }];
      });
      const early = delayed.filter(({ beganAtMs, dueMs }) => beganAtMs < dueMs);
      return {
        tests: delayed.length,
        broken: [
          ...early.map(({ key, beganAtMs, dueMs }) => `${key} came ${dueMs - beganAtMs} ms early`),
          ...waits.flatMap(({ id, isClaimedTwice }) =>
            isClaimedTwice ? `two runs release ${id} at once` : [],
          ),
        ],
      };
    },
  },
  {
    row: 'A delayed message with an id can be cancelled, moved and replaced until its release begins',
    check(outcome) {
      const ended = hasEnded(outcome);
      const broken = outcome.told.flatMap(({ kind, key, answer }) => {
        if (kind === 'cancel' && answer === 'cancelled' && ended.has(key))
          return [`${key} was billed, and its cancelling was confirmed`];
        return answer === 'tooLate' && !ended.has(key)
          ? [`${key} was called too late to ${kind}, and never came`]
          : [];
      });
      return { tests: outcome.told.length, broken };
    },
  },
  {
    row: 'Messages of a stream are handled in sequence number order',
    check(outcome) {
      const { effects, books, bills, plan } = outcome;
      const numbered = effects.filter(({ stream }) => stream !== undefined);
      const streams = Map.groupBy(numbered, bookOf);
      const broken: string[] = [];
      for (const runs of streams.values()) {
        let highest = 0;
        for (const run of runs) {
          // A repeated message may run out of order.
          const isRepeated = runs.find((one) => one.key === run.key) !== run;
          if (
            run.seq < highest &&
            !isRepeated &&
            !excused('effectAfterForce', wasInterrupted(run, outcome))
          )
            broken.push(
              `${run.key}, number ${run.seq} of ${run.stream}, was billed after number ${highest}`,
            );
          highest = Math.max(highest, run.seq);
        }
      }
      for (const bill of plan.setup.reads ? bills : [])
        if (bill.stream !== undefined && !books.get(bookOf(bill))?.includes(bill.seq))
          broken.push(`${bill.key}, number ${bill.seq}, is missing in the book of ${bill.stream}`);
      for (const [stream, numbers] of books)
        if (numbers.some((seq, index) => seq <= (numbers[index - 1] ?? 0)))
          broken.push(`the book of ${stream} has ${numbers.join(', ')}`);
      return { tests: numbered.length + [...books.values()].flat().length, broken };
    },
  },
  {
    row: 'A message that has failed `FIFO_MAX_ATTEMPTS` times stops its stream',
    check(outcome) {
      const { maxAttempts } = outcome.plan.setup;
      return each(outcome.givenUp, (one) => {
        const attempts = attemptsBy(one, outcome);
        return (
          attempts < maxAttempts &&
          `${one.key} was given up after ${attempts} runs of ${maxAttempts}`
        );
      });
    },
  },
  {
    row: 'A message that crashes its process is no longer retried',
    check({ deadly, plan: { setup } }) {
      // While other handlers share its process, a message can use its last attempt only at the
      // fourth crash.
      const most = setup.maxAttempts === 1 ? 1 : Math.max(setup.maxAttempts, 4);

      // A crash within a group of messages that commit together counts for the group's first
      // message.
      const uncounted = excused(
        'crashInGroup',
        deadly[0]?.stream === undefined ? 0 : setup.commitEvery - 1,
      );
      return each(
        byMessage(deadly),
        ({ 0: run, length }) =>
          length > most + uncounted && `${run?.key} took ${length} processes down`,
      );
    },
  },
  {
    row: 'A handler that hangs does not keep its message',
    check: (outcome) =>
      each(
        outcome.hung,
        ({ key }) => !hasEnded(outcome).has(key) && `${key} stays with its handler`,
      ),
  },
  {
    row: 'A later run of a key has a higher `fence`',
    check(outcome) {
      const { runs, failovers } = outcome;
      const { setup } = outcome.plan;
      // The messages of a transaction share the fence of its claim, which a forced command can take.
      const isOfTakenClaim = (run: Run, index: number) =>
        wasForced({ ...run, atMs: run.beganAtMs }, outcome) &&
        runs
          .slice(0, index)
          .some(({ machine, fence }) => machine === run.machine && fence === run.fence);
      // After Redis has lost a record, the fencing token restarts from the worker's clock, which
      // may be a minute behind.
      const isRestartedFence = (fence: number) =>
        setup.store === 'redis' && failovers.length > 0 && fence >= (startMs - minute) * 1_000;
      const fenced = byMessage(
        runs.filter(
          (run, index) =>
            run.fence !== undefined && !excused('fenceOfTakenClaim', isOfTakenClaim(run, index)),
        ),
      );
      const pairs = fenced.flatMap((same) =>
        same.slice(1).map((run, index) => {
          const { fence: before = 0, machine, attempt } = same[index] ?? {};
          // A transaction that is repeated after a conflict belongs to the same run.
          const isRepeated =
            setup.transaction &&
            run.fence === before &&
            run.machine === machine &&
            run.attempt === attempt;
          return { ...run, before, isRepeated };
        }),
      );
      return each(
        pairs,
        ({ key, fence = 0, before, isRepeated }) =>
          fence <= before &&
          !excused('fenceOfRepeatedTransaction', isRepeated) &&
          !excused('fenceFromClock', isRestartedFence(fence)) &&
          `${key} ran with the fence ${fence} after ${before}`,
      );
    },
  },
  {
    row: 'A message that can never be handled becomes a dead letter with its reason',
    check({ deadLetters, plan }) {
      const reasons = ['attempts', ...(plan.commands.length > 0 ? ['skipped', 'beforeStart'] : [])];
      return each(
        deadLetters,
        ({ key, reason }) =>
          !reasons.includes(reason) && `${key} could be handled, and is a dead letter (${reason})`,
      );
    },
  },
  {
    row: 'Any dead letter can be listed and retried, and then runs once',
    check(outcome) {
      const billed = keysOf(billsOf(outcome));
      const redriven = outcome.plan.redrivesAtMs.length > 0 ? [...keysOf(outcome.deadLetters)] : [];
      return each(
        redriven,
        (key) => !billed.has(key) && `${key} was a dead letter, and no redrive had it billed`,
      );
    },
  },
  {
    row: 'After `streams replay` and a seek, each message runs again',
    check(outcome) {
      const bills = billsOf(outcome);
      const buried = keysOf(outcome.deadLetters);
      const owed = outcome.replays.flatMap(({ stream, from, round }) =>
        bills.flatMap((bill) =>
          bill.stream === stream && bill.seq >= from && bill.round < round
            ? [{ key: bill.key, round }]
            : [],
        ),
      );
      return each(
        owed,
        ({ key, round }) =>
          !buried.has(key) &&
          !bills.some((bill) => bill.key === key && bill.round >= round) &&
          `${key} was not replayed`,
      );
    },
  },
  {
    row: 'A stalled stream with waiting messages is reported',
    check: ({ standstills }) =>
      each(
        standstills,
        ({ stream, report, isReported }) =>
          !isReported && `${stream} stood still, and was not ${report}`,
      ),
  },
  {
    row: 'Everything stored about a finished message expires',
    check({ stored, machines, timersAtRest }) {
      const documents = each(
        stored,
        ({ collection, expires }) =>
          !expires && !lasting.includes(collection) && `a document of ${collection} stays for ever`,
      );
      const timers = each(
        machines.filter((machine) => machine.isAlive()),
        (machine) =>
          machine.timers() > (timersAtRest.get(machine) ?? 0) &&
          `${machine.name} has ${machine.timers()} timers at rest`,
      );
      return {
        tests: documents.tests + timers.tests,
        broken: [...documents.broken, ...timers.broken],
      };
    },
  },
  {
    row: 'A copy of a message is not acked while the message is still being handled. If a handler outlives its lease',
    check({ stopped, plan, runs, failovers }) {
      const { calls, disasters, commands } = plan;
      const isCalm =
        Object.values(calls).every((chance) => chance === 0) &&
        !disasters.some(({ kind }) => kind === 'outage') &&
        failovers.length === 0;
      if (!isCalm || commands.some(({ force }) => force)) return { tests: 0, broken: [] };
      const broken = stopped.filter((run) => run.machine.stops.length === 0);
      return {
        tests: runs.length,
        broken: broken.map(
          ({ key }) => `the handler of ${key} was stopped, and nobody had taken over`,
        ),
      };
    },
  },
  {
    row: "A stream's messages get the sequence numbers 1, 2, 3, …",
    check: ({ numbers }) => ({
      tests: numbers.size,
      broken: [...numbers].flatMap(([stream, given]) =>
        given.toSorted((a, b) => a - b).every((seq, index) => seq === index + 1)
          ? []
          : [`${stream} has the numbers ${given.join(', ')}`],
      ),
    }),
  },
  {
    row: 'A message that you publish in a Firestore transaction goes out if the transaction commits, and only then',
    check(outcome) {
      const ended = hasEnded(outcome);
      const regretted = [...outcome.accepted.values()].filter(({ way }) => way === 'regretted');
      return {
        tests: regretted.length,
        broken: regretted.flatMap(({ key }) =>
          ended.has(key) ? [`${key} came, and was rolled back`] : [],
        ),
      };
    },
  },
  {
    row: 'A relay publishes messages that a publisher stored but did not publish',
    check({ left }) {
      const broken = Object.entries(left).flatMap(([what, count]) =>
        count === 0 ? [] : [`${count} ${what} are left for ever`],
      );
      return { tests: 1, broken };
    },
  },
];
