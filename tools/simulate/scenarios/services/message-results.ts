import { creationLagMs } from '../../../../src/shared/fifo/gaps/decide-missing.ts';
import { gapTimeoutMs } from '../../toolkit/settings.ts';
import { subscriptionPath } from '../teams/names.ts';
import type { Effect, Letter, Numbering, Outcome } from './outcome.ts';
import type { Subscriber } from './plan.ts';

/** The exceptions in docs/internals/protocol.md under which a message need not be handled. */
export const exemptions = {
  undelivered:
    'a message from around the first subscribe is delivered over `gapTimeoutMs` late (4.13)',
  recurringKey: 'a recurring key is a dead letter once the restore is confirmed (4.15)',
  renamedKey: 'a key recurs after a restore in a stream that has changed its name (4.15)',
} as const;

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
  readonly exemption: keyof typeof exemptions | undefined;
  /** Whether the subscription must handle the message. */
  readonly isOwed: boolean;
};

function exemptionOf(
  { numberings, confirmedAtMs, commands, withReusedKey, subscribedAtMs }: Outcome,
  { item, key, stream, publications }: Numbering,
  { name }: Subscriber,
  letter: Letter | undefined,
): Fate['exemption'] {
  if (letter?.reason === 'conflict' && withReusedKey.has(item.id)) {
    const isResumed = commands.some(
      (one) => one.action === 'retry' && one.stream.startsWith(stream) && one.atMs <= letter.atMs,
    );
    if (isResumed || confirmedAtMs.some((ms) => ms <= letter.atMs)) return 'recurringKey';
    const isRenamed = numberings.some((one) => one.key === key && one.stream !== stream);
    return isRenamed ? 'renamedKey' : undefined;
  }
  if (letter?.reason !== 'beforeStart' && letter?.reason !== 'skipped') return undefined;
  const { atMs: publishedAtMs = 0 } =
    publications.find(({ takenBy }) => takenBy.has(subscriptionPath(name))) ?? {};
  const subscribedMs = subscribedAtMs.get(name) ?? 0;
  const mayPredate = publishedAtMs <= subscribedMs + creationLagMs;
  return mayPredate && letter.atMs - Math.max(subscribedMs, publishedAtMs) > gapTimeoutMs
    ? 'undelivered'
    : undefined;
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
  const exemption = effect ? undefined : exemptionOf(outcome, numbering, subscriber, letter);
  const predates = !hasArrived && publications.length > 0 && subscriber.late !== undefined;
  return {
    ...numbering,
    name: `${item.id} in ${subscriber.name}`,
    subscriber,
    hasArrived,
    effect,
    turn,
    letter,
    isPassedOnAdvice,
    exemption,
    isOwed: !isRolledBack && !predates && !exemption && !outcome.cancelled.has(item.id),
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
