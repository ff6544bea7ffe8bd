import { mayRepeat } from '../../checks/allowed-repeats.ts';
import { excused } from '../../checks/exceptions.ts';
import { type Checked, each, pairsOf } from '../../checks/guarantee.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { effectiveMs, mayNotHaveKnown } from '../outage/guarantees.ts';
import { about, type Commit, covers, type Outcome, type Replay, sharingKey } from './outcome.ts';
import type { Item } from './plan.ts';

/**
 * An event that allows a message to commit once more. It takes effect at some time within this
 * span.
 */
interface Permit {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** The workers learn of a subscription's replay within ten seconds (docs/internals/protocol.md 11.4). */
export const knownAtMs = ({ atMs, of }: Replay): number =>
  atMs + ('fromMs' in of ? effectiveMs : 0);

const replayPermits = (outcome: Outcome, item: Item): Permit[] =>
  outcome.replays
    .filter((replay) => covers(outcome, replay, item))
    .map((replay) => ({ fromMs: replay.atMs, untilMs: knownAtMs(replay) }));

/** Without a transaction, "a kill between the effect and its record repeats the effect" (docs/guarantees.md). */
const mayBeRepeated = ({ plan }: Outcome, commit: Commit): boolean =>
  !plan.setup.transaction && !isCalm(plan) && mayRepeat(commit, plan);

/**
 * The previous release keeps one record for a key. Once a conflict is accepted, a copy of a handled
 * message can therefore become a `conflict`, whose retry runs it again.
 */
function isRetriedAsConflict(outcome: Outcome, before: Commit, after: Commit): boolean {
  const conflicts = outcome.letters.filter(
    ({ id, reason, atMs }) =>
      reason === 'conflict' && atMs < after.beganAtMs && sharingKey(outcome, after.id).includes(id),
  );
  const accepted = conflicts.filter(({ state }) => state === 'retrying' || state === 'held');
  return about(conflicts, after.id).some(
    (death) =>
      death.state === 'dead' &&
      death.atMs > before.atMs &&
      accepted.some(({ atMs }) => atMs < death.atMs) &&
      about(accepted, after.id).some(({ atMs }) => atMs > death.atMs),
  );
}

/**
 * A second commit of a message needs a replay between the starts of the two runs, and each replay
 * allows only one further commit.
 */
export const commitsOncePerReplay = (outcome: Outcome): Checked =>
  each(outcome.plan.items, (item) => {
    const commits = about(outcome.effects, item.id).toSorted((a, b) => a.beganAtMs - b.beganAtMs);
    const permits = replayPermits(outcome, item);
    for (const [before, after] of pairsOf(commits)) {
      if (mayBeRepeated(outcome, before)) continue;

      const index = permits.findIndex(
        ({ fromMs, untilMs }) =>
          fromMs <= after.beganAtMs && (before.claimedAtMs <= untilMs || mayNotHaveKnown(before)),
      );
      const isOfRelease = index < 0 && outcome.plan.release !== undefined;
      if (
        isOfRelease &&
        excused('conflictInPreviousRelease', isRetriedAsConflict(outcome, before, after))
      )
        continue;
      if (index < 0)
        return `${item.id} committed in runs from ${before.beganAtMs} and ${after.beganAtMs} ms, with no replay of its own between them`;
      permits.splice(index, 1);
    }
    return false;
  });
