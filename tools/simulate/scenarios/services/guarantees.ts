import { mayRepeat } from '../../checks/allowed-repeats.ts';
import { byDelivery, nameOf } from '../../checks/exactly-once.ts';
import { excused } from '../../checks/exceptions.ts';
import { each, pairsOf, type SimulatedPromise, together } from '../../checks/guarantee.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { type Fate, fatesIn } from './message-results.ts';
import type { Effect, Numbering, Outcome } from './outcome.ts';
import { day } from './plan.ts';

const whyUnhandled = ({ name, effect, letter }: Fate): string | false =>
  !effect && `${name} was not handled${letter ? `, and is a dead letter (${letter.reason})` : ''}`;

/** Whether the message ran under this sequence number, and not under one from before a restore. */
const ranHere = ({ effect, epoch, seq }: Fate): boolean =>
  effect?.epoch === epoch && effect.seq === seq;

/** Compares each handled message with the earlier ones of its stream and origin. */
function checkOrder(outcome: Outcome) {
  const fates = fatesIn(outcome);
  // A message that was numbered again after a restore or a cancellation is ordered by its new
  // sequence number.
  const isReplaced = (fate: Fate) =>
    (fate.isRolledBack || fate.publications.some(({ isTombstone }) => isTombstone)) &&
    fates.some((one) => one !== fate && one.item === fate.item && !one.isRolledBack);
  const ranAfterSkip = ({ isRolledBack, effect, epoch }: Fate) =>
    isRolledBack &&
    outcome.commands.some(
      (one) => one.reason === 'erased' && one.epoch === epoch && one.atMs < (effect?.atMs ?? 0),
    );
  const ran = fates.filter(
    (one, index) =>
      ranHere(one) &&
      fates.findIndex((other) => other.name === one.name && ranHere(other)) === index,
  );
  return each(ran, (later) => {
    const overtaken = fates
      .slice(0, fates.indexOf(later))
      .find(
        (one) =>
          one.line === later.line &&
          !excused('renamedStream', one.stream !== later.stream && one.isRolledBack) &&
          one.subscriber === later.subscriber &&
          one.turn > later.turn &&
          !excused('renumberedMessage', isReplaced(one)) &&
          !excused('skipAfterRestore', ranAfterSkip(one)),
      );
    return overtaken !== undefined && `${later.name} was handled before ${overtaken.item.id}`;
  });
}

function isRepeatAllowed({ plan }: Outcome, first: Effect): boolean {
  if (first.subscriber.transaction) return false;
  return !isCalm(plan) && mayRepeat(first, plan);
}

function ranDespiteCancel({ effects, numberings }: Outcome, id: string): boolean {
  const [first] = numberings.filter(({ item }) => item.id === id);
  const hasTombstone = first?.publications.some(({ isTombstone }) => isTombstone) === true;
  return effects.some(
    (one) =>
      one.id === id && !excused('publishAfterCancel', hasTombstone && one.seq !== first?.seq),
  );
}

/**
 * Such a message waits until its stream passes one that was numbered over 10 s after it (protocol
 * 4.15). Before that, its stamp could be explained by a publisher's clock.
 */
function waitsForErasedNumber({ numberings }: Outcome, fate: Fate): boolean {
  const ofEpoch = numberings.filter(
    ({ line, epoch }) => line === fate.line && epoch === fate.epoch,
  );
  const before = ofEpoch.filter(({ seq }) => seq < fate.seq);
  const isNeverPublished = ({ seq }: Numbering) =>
    before.every((one) => one.seq !== seq || (one.isRolledBack && one.publications.length === 0));
  return (
    fate.isRolledBack &&
    fate.hasArrived &&
    !fate.effect &&
    !fate.letter &&
    before.some(isNeverPublished) &&
    !ofEpoch.some((one) => !one.isRolledBack && one.atMs > fate.atMs + 10_000)
  );
}

export const promises: readonly SimulatedPromise<Outcome>[] = [
  {
    row: 'Between separate databases, each message is handled once',
    check: (outcome) =>
      together(
        each(
          [...outcome.accepted],
          (id) =>
            !outcome.numberings.some(({ item }) => item.id === id) && `${id} was not numbered`,
        ),
        each(
          fatesIn(outcome).filter((one) => one.isOwed && !one.isPassedOnAdvice),
          whyUnhandled,
        ),
        each(
          [...outcome.cancelled],
          (id) => ranDespiteCancel(outcome, id) && `${id} was cancelled, and handled`,
        ),
        each(byDelivery(outcome.effects), (same) => {
          const [repeated] =
            pairsOf(same).find(([first]) => !isRepeatAllowed(outcome, first)) ?? [];
          return repeated !== undefined && `${nameOf(repeated)} was handled ${same.length} times`;
        }),
      ),
  },
  {
    row: 'The messages of each origin are handled in order, also across a restore or an expiry',
    check: checkOrder,
  },
  {
    row: 'A stream that waits does not hold up the same stream of another origin',
    check(outcome) {
      const { second, idle } = outcome.plan.setup;
      const fates = second && idle ? fatesIn(outcome) : [];
      const isPrompt = ({ item, publications }: Fate) =>
        item.failsUntilMs === undefined && (publications[0]?.atMs ?? day) < day;
      const unhindered = fates.filter((fate) =>
        fates.every((one) => one.line !== fate.line || one.atMs > fate.atMs || isPrompt(one)),
      );
      return each(
        unhindered,
        ({ name, effect }) => (effect?.atMs ?? 0) > day && `${name} waited for days`,
      );
    },
  },
  {
    row: 'A published message that a restore rolled back is handled, or becomes a dead letter',
    check: (outcome) =>
      each(
        fatesIn(outcome).filter(({ isRolledBack, hasArrived }) => isRolledBack && hasArrived),
        (fate) =>
          !fate.letter &&
          !outcome.withoutEntry.has(fate.item.id) &&
          !excused('behindErasedNumber', waitsForErasedNumber(outcome, fate)) &&
          whyUnhandled(fate),
      ),
  },
  {
    row: 'No stream stays blocked, and no message stays parked',
    check(outcome) {
      const waiting = fatesIn(outcome).filter((fate) => waitsForErasedNumber(outcome, fate));
      return each(
        Object.entries(outcome.left),
        ([what, count]) =>
          count >
            (what === 'parked messages' ? excused('behindErasedNumber', waiting.length) : 0) &&
          `${count} ${what} are left`,
      );
    },
  },
  {
    row: 'With `streamRetentionDays`, idle streams expire and unfinished ones do not',
    check: ({ expiries, unexpired }) =>
      together(
        each(
          expiries,
          ({ kind, name, unfinished }) =>
            unfinished.length > 0 &&
            `the ${kind} ${name} expired before ${unfinished} had finished`,
        ),
        each(
          unexpired ? [unexpired] : [],
          (names) => names.length > 0 && `${names} did not expire`,
        ),
      ),
  },
  {
    row: 'Following the diagnosis loses no message that would have arrived',
    check: (outcome) => ({
      tests: outcome.counts.diagnoses,
      broken: fatesIn(outcome)
        .filter(({ isOwed, isPassedOnAdvice }) => isOwed && isPassedOnAdvice)
        .map(({ name }) => `the diagnosis advised passing ${name}`),
    }),
  },
];
