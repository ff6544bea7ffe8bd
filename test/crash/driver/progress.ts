import { setTimeout as sleep } from 'node:timers/promises';
import { ackDeadlineSeconds, type Report, type Trial } from './trial.ts';
import type { World } from './world.ts';

/**
 * Gives up after this long without progress. It is twice the slowest recovery, which is the poll
 * interval of an idle outbox relay.
 */
const giveUpAfterMs = 30 * 60_000;
/**
 * The most clock advances in one wait. This ends a wait that never becomes quiet, for example
 * because a message is handled again and again.
 */
const mostTicks = 2_000;
/**
 * How long to wait for an unfinished call. Firestore's client pauses in real time before it retries
 * a transaction, and its worker seems idle during that pause.
 */
const openAttemptWaitMs = 1_000;

const progressOf = (trials: Iterable<Trial>): number =>
  [...trials].flatMap(({ journal }) =>
    journal.all().filter(({ is }) => is === 'effect' || is === 'ended'),
  ).length;

/**
 * How far to advance the clock in one step. The longer nothing has happened, the larger the step.
 * Steps are small while a request is blocked, because the server may only be slow. With a backlog,
 * a step is shorter than the ack deadline, because no worker could ack a delivery that begins and
 * expires within one step.
 */
function tickMsOf(quietMs: number, hasBlockedRequests: boolean, hasBacklog: boolean): number {
  const seconds = Math.max(Math.floor(quietMs / 2_000), 1);
  const mostSeconds = hasBacklog ? ackDeadlineSeconds - 1 : 120;
  return 1_000 * Math.min(seconds, hasBlockedRequests ? 5 : mostSeconds);
}

/**
 * Advances the clock until each running test case (`Trial`) meets the condition, or until nothing
 * happens any more.
 * @returns the test cases that have not met the condition
 */
export async function advanceUntil(
  world: World,
  trials: readonly Trial[],
  isMet: (trial: Trial, elapsedMs: number) => boolean | Promise<boolean>,
): Promise<Set<Trial>> {
  const waiting = new Set(trials);
  let awaitedAckIds = new Set<string>();
  const isReceiving = (trial: Trial) => trial.deliveries().some((id) => !awaitedAckIds.has(id));
  let [elapsedMs, quietMs, progress] = [0, 0, 0];
  for (let tick = 0; tick < mostTicks; tick++) {
    const receivingIds = trials.filter(isReceiving).map(({ id }) => id);
    awaitedAckIds = new Set(trials.flatMap((trial) => trial.deliveries()));
    const { hasBlockedRequests } = await world.untilIdle(receivingIds);
    await Promise.all(
      [...waiting].map(async (trial) => (await isMet(trial, elapsedMs)) && waiting.delete(trial)),
    );
    const before = progress;
    progress = progressOf(trials);
    if (progress > before) quietMs = 0;
    if (waiting.size === 0 || quietMs > giveUpAfterMs) break;
    // Time stands still until the workers have had the chance to ack each delivery.
    if (trials.some(isReceiving)) continue;
    const hasBacklog = [...waiting].some((trial) => trial.hasBacklog());
    const tickMs = tickMsOf(quietMs, hasBlockedRequests, hasBacklog);
    await Promise.all(trials.map(({ store }) => store.advance?.(tickMs)));
    await world.advance(tickMs);
    elapsedMs += tickMs;
    quietMs += tickMs;
  }
  return waiting;
}

/**
 * Finishes the running test cases: lets the workers complete all work and every call that they have
 * begun, redelivers every message, closes the connections and checks the results. A test case with
 * incomplete work gets no redelivery, because that could hide a lost message.
 */
export async function finish(world: World, trials: readonly Trial[]): Promise<Report[]> {
  const redelivered = new Set<Trial>();
  const incomplete = await advanceUntil(world, trials, async (trial) => {
    // Looks for unfinished calls first, so that the completion check that follows sees whatever
    // those calls have committed.
    const hasOpenAttempts = trial.openAttempts().length > 0;
    if (!(await trial.isComplete())) return false;
    if (hasOpenAttempts) return sleep(openAttemptWaitMs, false);
    const isLastPass = redelivered.has(trial);
    redelivered.add(trial);
    await (isLastPass ? trial.close() : trial.redeliver());
    return isLastPass;
  });
  const leftOver = new Map<Trial, string[]>();
  for (const trial of incomplete) {
    await trial.recordStall();
    leftOver.set(trial, [...(await trial.unfinished()), ...trial.openAttempts()]);
    await trial.close();
  }
  for (const trial of await advanceUntil(world, trials, (trial) => trial.isClosed()))
    await trial.recordStall();
  return Promise.all(trials.map((trial) => trial.report(leftOver.get(trial) ?? [])));
}
