import { setTimeout as sleep } from 'node:timers/promises';
import { ackDeadlineSeconds, type Report, type Trial } from './trial.ts';
import type { World } from './world.ts';

/** Twice the slowest recovery, which is the poll of an idle relay. */
const giveUpAfterMs = 30 * 60_000;
/** Ends a wait in which something keeps happening, such as an effect that repeats for ever. */
const mostTicks = 2_000;
/** Firestore's client pauses in real time before it repeats a transaction, and then seems idle. */
const openAttemptWaitMs = 1_000;

const progressOf = (trials: Iterable<Trial>): number =>
  [...trials].flatMap(({ journal }) =>
    journal.all().filter(({ is }) => is === 'effect' || is === 'ended'),
  ).length;

/**
 * The longer nothing has happened, the further time moves at once. It moves slowly while a request
 * is blocked, because the server may only be slow. With a backlog, a tick is shorter than the ack
 * deadline, because no worker could ack a delivery that begins and expires within one tick.
 */
function tickMsOf(quietMs: number, hasBlockedRequests: boolean, hasBacklog: boolean): number {
  const seconds = Math.max(Math.floor(quietMs / 2_000), 1);
  const mostSeconds = hasBacklog ? ackDeadlineSeconds - 1 : 120;
  return 1_000 * Math.min(seconds, hasBlockedRequests ? 5 : mostSeconds);
}

/**
 * Moves time until each trial has met the condition, or until nothing happens any more.
 * @returns the trials that have not met the condition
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
 * Lets the workers complete each trial and every attempt that they have begun, delivers every message
 * again, closes the connections and checks the history. An incomplete trial gets no second delivery,
 * which could hide a loss.
 */
export async function finish(world: World, trials: readonly Trial[]): Promise<Report[]> {
  const redelivered = new Set<Trial>();
  const incomplete = await advanceUntil(world, trials, async (trial) => {
    // Attempts are read first, so that the check of completion sees whatever they have committed.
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
