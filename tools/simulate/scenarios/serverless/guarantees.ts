import { nameOf, oncePromises } from '../../checks/exactly-once.ts';
import { excused } from '../../checks/exceptions.ts';
import { each, pairsOf, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { releasePromise } from '../../checks/releases.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { minute, startMs } from '../basic/plan.ts';
import { batchPromises, closePromise, orderPromises } from '../retries/guarantees.ts';
import { hazardPromises } from '../retries/handler-fault-guarantees.ts';
import type * as retries from '../retries/outcome.ts';
import { deliveriesIn, finishedAtMs, isOf } from '../retries/outcome.ts';
import { redeliveryMs, waitingPromises } from '../retries/waiting-guarantees.ts';
import { graceMs } from './instance.ts';
import { type Outcome, replyIdOf } from './outcome.ts';

/** The queue may dispatch a task this late if it was created in the first minutes. */
const lateTaskMs = minute;
/** The transit time from the broker to the front end. */
const transitMs = 10;

/**
 * The outcome as the checks of `retries` need it: a dead letter's history ends when an operator
 * repairs its cause.
 */
function beforeRepairs(outcome: Outcome): retries.Outcome {
  const { plan, repaired } = outcome;
  const repairedAtMs = (run: retries.Run) =>
    repaired.find(isOf(run))?.atMs ?? Number.POSITIVE_INFINITY;
  // A run that is still open at the repair has already used an attempt.
  const runs = outcome.runs.filter((run) => run.beganAtMs < repairedAtMs(run));
  const effects = outcome.effects.filter(
    (run) => (run.endedAtMs ?? run.beganAtMs) < repairedAtMs(run),
  );
  // Retries that are due in the same second share a task.
  const hasLateTask = ({ beganAtMs, untilMs = 0 }: retries.Run) =>
    beganAtMs < plan.troubledMs ||
    outcome.lateWakeUpsMs.some((atMs) => Math.abs(atMs - untilMs) < 1_500);
  // Pub/Sub waits for the ack deadline, which equals the lease, if a nack does not reach it.
  const lostNackMs = plan.broker.lostAck > 0 ? plan.setup.leaseMs : 0;
  // An instance that gets SIGTERM during a request refuses it, and the caller backs off once more.
  const refusalsAfter = (run: retries.Run) => {
    const next = outcome.runs.find((one) => isOf(run)(one) && one.beganAtMs > run.beganAtMs);
    return outcome.requests.filter(
      ({ kind, atMs, tookMs = 0 }) =>
        kind === (plan.setup.hasWakeUps ? 'wake-up' : 'push') &&
        atMs >= (run.untilMs ?? 0) &&
        atMs + tookMs < (next?.beganAtMs ?? 0) &&
        outcome.closes.some((close) => atMs <= close.atMs && close.atMs <= atMs + tookMs),
    ).length;
  };
  const wakeDelayMs = (run: retries.Run) =>
    !plan.setup.hasWakeUps
      ? redeliveryMs * (1 + refusalsAfter(run)) + lostNackMs
      : plan.broker.detour > 0 && hasLateTask(run)
        ? lateTaskMs
        : (2 ** refusalsAfter(run) - 1) * 1_000;
  // A dead letter is stored before it is published to its topic.
  const letters = [...repaired.map(({ letter }) => letter), ...outcome.letters].toSorted(
    (a, b) => a.atMs - b.atMs,
  );
  // The deadline of a push is not extended, so a slow push causes a duplicate.
  const hasCopies = outcome.requests.some(
    ({ kind, tookMs = 0 }) => kind === 'push' && tookMs + transitMs >= plan.setup.leaseMs,
  );
  const broker = { ...plan.broker, ...(hasCopies && { duplicate: 1 }) };
  const transport = { wakeDelayMs, nacksFailures: !plan.setup.hasWakeUps };
  return { ...outcome, ...transport, plan: { ...plan, broker }, letters, runs, effects };
}

/**
 * The replies that must be published: those of messages that the first subscription has handled.
 */
const repliesIn = ({ plan, effects }: Outcome) =>
  plan.items.flatMap(({ id, reply }) => {
    const effect = effects.find(
      (one) => one.id === id && one.subscriber === plan.setup.subscribers[0],
    );
    return reply ? [{ ...reply, id: replyIdOf(id), effect }] : [];
  });

const isPublished = ({ publications, lastTickAtMs }: Outcome, id: string): boolean =>
  publications.some((one) => one.id === id && one.atMs < lastTickAtMs);

/** Nothing fails, and no instance is ended while it works. */
const isUndisturbed = ({ plan }: Outcome): boolean => isCalm(plan) && plan.disasters.length === 0;

/**
 * Leases, gaps and the faults of the first minutes can cause wake-ups for this long after a handler
 * or a publisher has worked.
 */
const settlesMs = 10 * minute;

/** The time spans in which the service had nothing to do but wait. The last span has no end. */
function restsIn({
  plan,
  runs,
  publications,
  lastTickAtMs,
}: Outcome): (readonly [number, number])[] {
  const busyMs = [
    plan.troubledMs,
    ...runs.flatMap(({ beganAtMs, endedAtMs = 0 }) => [beganAtMs, endedAtMs || beganAtMs]),
    ...publications.map(({ atMs }) => atMs),
  ];
  if (Number.isFinite(lastTickAtMs)) busyMs.push(lastTickAtMs);
  return pairsOf([...busyMs.toSorted((a, b) => a - b), Number.POSITIVE_INFINITY])
    .map(([fromMs, untilMs]) => [fromMs + settlesMs, untilMs - minute] as const)
    .filter(([fromMs, untilMs]) => fromMs < untilMs);
}

const publishingPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'When `ptk.transaction` resolves, its messages are in their topics or have their tasks',
    check: (outcome) =>
      each(
        // `runTransaction` waits for 5 s at most.
        outcome.commits.filter(({ item }) => item.way === 'transaction' || isUndisturbed(outcome)),
        ({ item, isOut }) => !isOut && `${item.way} resolved before ${item.id} was published`,
      ),
  },
  {
    row: 'What a handler sends is published before its request is answered',
    check: (outcome) =>
      each(
        isUndisturbed(outcome) ? outcome.sends : [],
        ({ id, isOut }) => !isOut && `the reply to ${id} was left behind`,
      ),
  },
  {
    row: 'A message that you publish in a Firestore transaction goes out if the transaction commits, and only then',
    check: (outcome) =>
      each(
        outcome.plan.setup.subscribers[0]?.transaction ? repliesIn(outcome) : [],
        ({ id, effect }) =>
          effect
            ? !isPublished(outcome, id) && `${id} was committed, and never came`
            : isPublished(outcome, id) && `${id} came, and was not committed`,
      ),
  },
  {
    row: 'A delayed message is published once, at its due time or after it, never before',
    check(outcome) {
      const dueMs = new Map([
        ...outcome.plan.items.map(({ id, dueMs }) => [id, dueMs] as const),
        // A handler's delay counts from its call, by the clock of its instance.
        ...repliesIn(outcome).map(
          ({ id, delayMs, effect }) =>
            [
              id,
              delayMs &&
                effect &&
                effect.beganAtMs + delayMs + Math.min(0, ...outcome.plan.skewsMs),
            ] as const,
        ),
      ]);
      return each(
        outcome.publications.filter(({ id }) => dueMs.get(id) !== undefined),
        ({ id, atMs }) =>
          atMs < (dueMs.get(id) ?? 0) && `${id} came ${(dueMs.get(id) ?? 0) - atMs} ms early`,
      );
    },
  },
];

const platformPromises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: "A receiver runs no handler outside a request, unless `cpu` is `'always'`",
    check: ({ runs, strays }) =>
      each(runs, (run) => {
        const stray = strays.find((one) => one.run === run);
        return (
          stray !== undefined &&
          `${nameOf(run)} ${stray.what} outside a request on ${run.machine.name}`
        );
      }),
  },
  {
    row: 'A receiving service closes within 10 s',
    check: ({ closes }) =>
      each(
        closes.filter(({ machine: { stops, thaws }, atMs }) => {
          const isStopped = stops.some(
            (stopMs) => stopMs - startMs >= atMs && stopMs - startMs < atMs + graceMs,
          );
          return !isStopped && !thaws.some((thawMs) => thawMs - startMs > atMs);
        }),
        ({ machine, tookMs }) =>
          // The run can end before the grace period does.
          tookMs === undefined &&
          !machine.isAlive() &&
          `close of ${machine.name} had not resolved when it was killed`,
      ),
  },
  {
    row: 'Wake-ups are few while work waits, and end when nothing is stored',
    check(outcome) {
      const { plan, wakeUpsAtMs } = outcome;
      // An instance whose clock is behind finds nothing due yet, and is woken again every 20 s.
      const repeats = Math.floor((Math.max(...plan.skewsMs) - Math.min(...plan.skewsMs)) / 20_000);
      return each(plan.setup.hasWakeUps ? restsIn(outcome) : [], ([fromMs, untilMs]) => {
        const count = wakeUpsAtMs.filter((atMs) => atMs > fromMs && atMs < untilMs).length;
        const most = Number.isFinite(untilMs)
          ? (plan.items.length + excused('wakeUpOnSlowClock', repeats)) *
            plan.setup.subscribers.length *
            (2 + (untilMs - fromMs) / (15 * minute))
          : 0;
        return (
          count > most &&
          `${count} wake-ups were created between ${fromMs / 1_000} s and ${untilMs / 1_000} s, with nothing to do`
        );
      });
    },
  },
  {
    row: '`connect` stores a dead letter before it acks the message',
    check: ({ repaired, effects, lastTickAtMs }) =>
      each(
        repaired,
        (delivery) =>
          !effects.some((one) => isOf(delivery)(one) && one.atMs < lastTickAtMs) &&
          `the retry of the dead letter ${nameOf(delivery)} never ran`,
      ),
  },
];

export const promises: readonly SimulatedPromise<Outcome>[] = [
  releasePromise<Outcome>(({ setup }) => setup.hasTicks),
  {
    row: 'With `receive`, the guarantees above hold in a service that has CPU only during requests',
    check: (outcome) =>
      together(
        each(
          deliveriesIn(outcome),
          (one) =>
            finishedAtMs(outcome, one) >= outcome.lastTickAtMs &&
            `${nameOf(one)} is neither handled nor a dead letter`,
        ),
        each(
          repliesIn(outcome),
          ({ id, effect }) =>
            effect !== undefined && !isPublished(outcome, id) && `${id} never reached its topic`,
        ),
        each(
          Object.entries(outcome.left),
          ([what, count]) => count > 0 && `${what} at the end: ${count}`,
        ),
      ),
  },
  ...oncePromises,
  // The check that is left out counts copies in the topic, but here a transaction also publishes
  // the earlier pending messages of its stream.
  ...[
    ...waitingPromises.filter(({ row }) => row !== 'No other subscription sees a retry'),
    ...orderPromises,
    ...hazardPromises,
  ].map(({ row, check }) => ({
    row,
    check: (outcome: Outcome) => check(beforeRepairs(outcome)),
  })),
  ...batchPromises,
  closePromise,
  ...publishingPromises,
  ...platformPromises,
];
