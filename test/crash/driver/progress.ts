import { setTimeout as sleep } from 'node:timers/promises';
import type { Report, Trial } from './trial.ts';
import type { World } from './world.ts';

/** Twice the slowest recovery, which is the poll of an idle relay. */
const giveUpAfterMs = 30 * 60_000;
/** Ends a wait in which something keeps happening, such as an effect that repeats for ever. */
const mostTicks = 2_000;
/** How often to look for the ack of a large message. A stopped worker never sends that ack. */
const mostAckPolls = 150;
const ackPollMs = 20;

const progressOf = (trials: Iterable<Trial>): number =>
  [...trials].flatMap(({ journal }) =>
    journal.all().filter(({ is }) => is === 'effect' || is === 'ended'),
  ).length;

/**
 * The longer nothing has happened, the further time moves at once. It moves slowly while a request
 * is blocked, because the server may only be slow.
 */
function tickMsOf(quietMs: number, hasBlockedRequests: boolean): number {
  const seconds = Math.max(Math.floor(quietMs / 2_000), 1);
  return 1_000 * Math.min(seconds, hasBlockedRequests ? 5 : 120);
}

/**
 * Gives each delivery of a large message real time to be acked, once. Otherwise every ack deadline
 * could expire while the message is still in transit.
 */
async function waitForLargeDeliveries(trials: readonly Trial[], overdue: Set<string>) {
  const unacked = () =>
    trials.flatMap((trial) => trial.largeDeliveries()).filter((ackId) => !overdue.has(ackId));
  for (let poll = 0; poll < mostAckPolls && unacked().length > 0; poll++) await sleep(ackPollMs);
  for (const ackId of unacked()) overdue.add(ackId);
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
  const overdueAckIds = new Set<string>();
  let [elapsedMs, quietMs, progress] = [0, 0, 0];
  for (let tick = 0; tick < mostTicks; tick++) {
    const { hasBlockedRequests } = await world.untilIdle();
    await Promise.all(
      [...waiting].map(async (trial) => (await isMet(trial, elapsedMs)) && waiting.delete(trial)),
    );
    const before = progress;
    progress = progressOf(trials);
    if (progress > before) quietMs = 0;
    if (waiting.size === 0 || quietMs > giveUpAfterMs) break;
    await waitForLargeDeliveries(trials, overdueAckIds);
    const tickMs = tickMsOf(quietMs, hasBlockedRequests);
    await Promise.all(trials.map(({ store }) => store.advance?.(tickMs)));
    await world.advance(tickMs);
    elapsedMs += tickMs;
    quietMs += tickMs;
  }
  return waiting;
}

/**
 * Lets the workers complete each trial, delivers every message again, closes the connections and
 * checks the history. An incomplete trial gets no second delivery, which could hide a loss.
 */
export async function finish(world: World, trials: readonly Trial[]): Promise<Report[]> {
  const redelivered = new Set<Trial>();
  const incomplete = await advanceUntil(world, trials, async (trial) => {
    if (!(await trial.isComplete())) return false;
    const isLastPass = redelivered.has(trial);
    redelivered.add(trial);
    await (isLastPass ? trial.close() : trial.redeliver());
    return isLastPass;
  });
  const leftOver = new Map<Trial, string[]>();
  for (const trial of incomplete) {
    leftOver.set(trial, await trial.unfinished());
    await trial.close();
  }
  await advanceUntil(world, trials, (trial) => trial.isClosed());
  return Promise.all(trials.map((trial) => trial.report(leftOver.get(trial) ?? [])));
}
