import { excused } from '../../checks/exceptions.ts';
import { type Checked, each, together } from '../../checks/guarantee.ts';
import { about, commandsOf, covers, lettersAt, type Outcome } from './outcome.ts';
import type { Item } from './plan.ts';

const itemOf = ({ plan }: Outcome, id: string | undefined) =>
  plan.items.find((item) => item.id === id);

/** Whether a newer message of its stream or ordering key has committed by an instant. */
function isOvertaken(outcome: Outcome, item: Item, byMs: number): boolean {
  const { published, effects } = outcome;
  const queueOf = (one: Item | undefined) => one?.stream ?? one?.orderingKey;
  const positionOf = (id: string) => {
    const index = published.findIndex((one) => one.id === id);
    return published[index]?.seq || index;
  };
  return (
    queueOf(item) !== undefined &&
    effects.some(
      ({ id, atMs }) =>
        atMs <= byMs &&
        queueOf(itemOf(outcome, id)) === queueOf(item) &&
        positionOf(id) > positionOf(item.id),
    )
  );
}

/**
 * Checks that an advised retry committed a message after a newer message only if the advice warned
 * of that.
 */
const retriesWereAnnounced = (outcome: Outcome): Checked =>
  each(
    commandsOf(outcome, 'retry').filter(({ advice }) => advice?.letter),
    ({ advice, name, beganAtMs }) => {
      const item = itemOf(outcome, advice?.letter?.id);
      if (!item || advice?.letter?.outOfOrder) return false;
      const commit = about(outcome.effects, item.id).find((one) => one.beganAtMs > beganAtMs);
      if (!commit) return false;
      const hasOtherCause =
        about(lettersAt(outcome, beganAtMs), item.id).some(({ state }) => state === 'retrying') ||
        outcome.replays.some(
          (replay) => covers(outcome, replay, item) && replay.atMs < commit.beganAtMs,
        ) ||
        commandsOf(outcome, 'retry', 'redrive').some(
          (other) =>
            other.name !== name &&
            other.targets.has(item.id) &&
            other.endedAtMs > beganAtMs &&
            other.beganAtMs < commit.beganAtMs,
        );
      return (
        !excused('orderChangedByOther', hasOtherCause) &&
        isOvertaken(outcome, item, commit.beganAtMs) &&
        `${name} ran ${item.id} after a newer message, without a warning`
      );
    },
  );

/**
 * Each view of an overtaken dead letter has the warning. A stream's message that the dead-letter
 * policy has removed "keeps its sequence number" (docs/reference/diagnoses.md).
 */
const viewsWarn = (outcome: Outcome): Checked =>
  each(
    outcome.looks.flatMap((look) => look.letters.map((letter) => ({ look, ...letter }))),
    ({ look, letterId, id, reason, outOfOrder }) => {
      const item = itemOf(outcome, id);
      if (
        !item ||
        (item.stream && reason === 'deliveries') ||
        !isOvertaken(outcome, item, look.atMs)
      )
        return false;
      const diagnoses = look.messages
        .map(({ diagnosis }) => diagnosis)
        .filter(({ cause, deadLetter }) => cause === 'dead-letter' && deadLetter?.id === letterId);
      return (
        (!outOfOrder || diagnoses.some((diagnosis) => !diagnosis.outOfOrder)) &&
        `at ${look.atMs} ms, the retry of ${id} (${reason}) is offered without a warning about the order`
      );
    },
  );

export const warnsAboutOrder = (outcome: Outcome): Checked =>
  together(retriesWereAnnounced(outcome), viewsWarn(outcome));
