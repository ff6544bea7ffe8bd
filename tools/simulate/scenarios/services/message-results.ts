import { excused } from '../../checks/exceptions.ts';
import { subscriptionPath } from '../teams/names.ts';
import type { Effect, Letter, Numbering, Outcome } from './outcome.ts';
import type { Subscriber } from './plan.ts';

/** What became of a numbered message in one subscription. */
export type Fate = Numbering & {
  readonly name: string;
  readonly subscriber: Subscriber;
  /** Pub/Sub has passed the message to the subscription. */
  readonly hasArrived: boolean;
  /** The first effect of the message, under any of its sequence numbers, and its index. */
  readonly effect: Effect | undefined;
  readonly turn: number;
  readonly letter: Letter | undefined;
  /** Whether the operator moved the stream past the message, on the advice of the diagnosis. */
  readonly isPassedOnAdvice: boolean;
  /** Whether the subscription must handle the message. */
  readonly isOwed: boolean;
};

/** A key that recurs becomes a `conflict` once the restore is confirmed (protocol 4.15). */
function isExempt(
  { confirmedAtMs, commands, withReusedKey }: Outcome,
  { item, stream }: Numbering,
  letter: Letter | undefined,
): boolean {
  if (letter?.reason !== 'conflict' || !withReusedKey.has(item.id)) return false;
  const isResumed = commands.some(
    (one) => one.action === 'retry' && one.stream.startsWith(stream) && one.atMs <= letter.atMs,
  );
  return excused('recurringKey', isResumed || confirmedAtMs.some((ms) => ms <= letter.atMs));
}

/** Such a commit succeeds on the restored counter, but its stamp is older than the rolled-back ones. */
function crossesRestore({ plan }: Outcome, numbering: Numbering, letter: Letter | undefined) {
  const { atMs: restoredAtMs = 0 } = plan.setup.restore ?? {};
  const isInTransit = numbering.stampedAtMs < restoredAtMs && restoredAtMs < numbering.atMs;
  return excused('commitAcrossRestore', isInTransit && letter?.reason === 'sequenceReused');
}

/**
 * Whether the message was in the topic before the subscription existed, and the subscription got
 * only duplicates from earlier calls that were still in transit.
 */
function isStrayDuplicate({ publications }: Numbering, { name }: Subscriber): boolean {
  const taken = publications.filter(({ takenBy }) => takenBy.has(subscriptionPath(name)));
  return publications.some((missed) =>
    taken.every(({ sentAtMs, atMs }) => sentAtMs <= missed.atMs && missed.atMs < atMs),
  );
}

function fateOf(outcome: Outcome, numbering: Numbering, subscriber: Subscriber): Fate {
  const { item, publications, stream, epoch, seq, isRolledBack } = numbering;
  const turn = outcome.effects.findIndex(
    (one) => one.id === item.id && one.subscriber === subscriber,
  );
  const effect = outcome.effects[turn];
  const letter = outcome.letters.find(
    (one) => one.id === item.id && one.subscription === subscriber.name,
  );
  const hasArrived = publications.some(
    ({ isTombstone, takenBy }) => !isTombstone && takenBy.has(subscriptionPath(subscriber.name)),
  );
  const isPassedOnAdvice =
    !effect &&
    outcome.commands.some(
      (one) =>
        one.reason === 'advice' &&
        one.subscription === subscriber.name &&
        one.stream.split('#')[0] === stream &&
        (one.action === 'reset' ||
          (one.action === 'skip' && one.seq === seq && (one.epoch ?? epoch) === epoch)),
    );
  const mayBeUnhandled =
    !effect && (isExempt(outcome, numbering, letter) || crossesRestore(outcome, numbering, letter));
  const isMissed =
    !hasArrived || (letter?.reason === 'beforeStart' && isStrayDuplicate(numbering, subscriber));
  const predates = isMissed && publications.length > 0 && subscriber.late !== undefined;
  return {
    ...numbering,
    name: `${item.id} in ${subscriber.name}`,
    subscriber,
    hasArrived,
    effect,
    turn,
    letter,
    isPassedOnAdvice,
    isOwed: !isRolledBack && !predates && !mayBeUnhandled && !outcome.cancelled.has(item.id),
  };
}

const known = new WeakMap<Outcome, readonly Fate[]>();

/** In the order in which the messages were numbered. */
export function fatesIn(outcome: Outcome): readonly Fate[] {
  const fates =
    known.get(outcome) ??
    outcome.numberings.flatMap((numbering) =>
      outcome.plan.setup.subscribers
        .filter(({ topic }) => topic === numbering.item.topic)
        .map((subscriber) => fateOf(outcome, numbering, subscriber)),
    );
  known.set(outcome, fates);
  return fates;
}
