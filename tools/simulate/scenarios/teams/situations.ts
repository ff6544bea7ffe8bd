import { isCalm } from '../../engine/fault-plan.ts';
import { attemptsIn } from './handling-guarantees.ts';
import { firstPublicationOf, type Outcome } from './outcome.ts';
import type { Publishing, Subscriber } from './plan.ts';
import { repliesIn } from './publishing-guarantees.ts';

const count = <T>(all: readonly T[], fits: (one: T) => unknown): number => all.filter(fits).length;

const published = (fits: (publishing: Publishing) => boolean) => (outcome: Outcome) =>
  count(outcome.done, (one) => one.transaction !== 'rolled back' && fits(one));

const sharesStream = ({ items }: Publishing): boolean =>
  items.some(
    ({ stream }, index) =>
      stream !== undefined && items.slice(0, index).some((before) => before.stream === stream),
  );

/** Counts the effects of messages whose predecessor the subscription never received. */
const passedOver =
  (fits: (subscriber: Subscriber) => boolean) =>
  ({ effects, publications }: Outcome) =>
    count(
      effects,
      ({ subscriber, stream, seq }) =>
        fits(subscriber) &&
        seq > 1 &&
        !publications.some(
          (one) =>
            one.stream === stream && one.seq === seq - 1 && one.takenBy.includes(subscriber.name),
        ),
    );

const finished = (call: 'flush' | 'close') => (outcome: Outcome) =>
  count(outcome.finishes, (one) => one.call === call && one.owed.length > 0);

/**
 * The situations that this scenario is meant to produce, each with a function that counts it. A
 * guarantee that no run tests proves nothing.
 */
export const situations: Readonly<Record<string, (outcome: Outcome) => number>> = {
  'a list has two messages of one stream': published(
    (one) => one.calls === 'list' && sharesStream(one),
  ),
  'a delayed message is published before another one of its stream, without a transaction':
    published(
      ({ items, transaction }) =>
        transaction === 'none' &&
        items.some(
          ({ stream, dueMs }, index) =>
            stream && dueMs && items.slice(index + 1).some((next) => next.stream === stream),
        ),
    ),
  'a transaction publishes twice at once to one stream': published(
    (one) => one.transaction === 'committed' && one.calls === 'at once' && sharesStream(one),
  ),
  'a transaction publishes to two topics': published(
    ({ transaction, items }) =>
      transaction === 'committed' && new Set(items.map(({ topic }) => topic)).size > 1,
  ),
  'other data are published under a used key': ({ reuses }) => reuses.length,
  'a handler publishes with the attributes that came': (outcome) =>
    repliesIn(outcome, 'publish').length,
  'a handler sends to a stream': (outcome) =>
    count(repliesIn(outcome, 'send'), ({ stream }) => stream),
  'a handler sends with a delay': (outcome) =>
    count(repliesIn(outcome, 'send'), ({ delayMs }) => delayMs),
  "a handler's own publish is refused": ({ runs, items }) =>
    count(runs, ({ id, end, subscriber }) => {
      const { flaw } = items.get(id) ?? {};
      return end === 'failed' && flaw?.how === 'publishes' && flaw.subscription === subscriber.name;
    }),
  'a subscription that `subscribe` has created joins a running stream': passedOver(
    ({ late }) => late?.by === 'subscribe',
  ),
  'a subscription that was created before its `subscribe` joins a running stream': passedOver(
    ({ late, region }) => late?.by === 'terraform' && !region,
  ),
  'a filter excludes a number': passedOver(({ late, region }) => !late && region !== undefined),
  'a second subscription of a consumer handles a stream': ({ effects }) =>
    count(effects, ({ subscriber, stream }) => stream && subscriber.consumer !== subscriber.name),
  'a message of a stream runs again after its second failure, in a calm run': (outcome) =>
    isCalm(outcome.plan) ? count(attemptsIn(outcome), ({ failures }) => failures > 1) : 0,
  "a relay is denied the other service's topic": ({ denials }) =>
    count(denials, (what) => what === 'topic'),
  '`flush` follows a commit': finished('flush'),
  '`close` follows a commit': finished('close'),
  '`close` is called while a handler runs': ({ closed }) =>
    count(closed, ({ wasHandling }) => wasHandling),
  '`close` is called during `subscribe`': ({ closed }) =>
    count(closed, ({ wasSubscribing }) => wasSubscribing),
  'the retry of a dead letter succeeds': ({ effects }) => count(effects, ({ retry }) => retry > 0),
  'the retry of a dead letter fails': ({ runs }) =>
    count(runs, ({ retry, end }) => retry > 0 && end === 'failed'),
  'a dead letter is retried whose message another subscription got too': (outcome) =>
    count(
      outcome.effects,
      ({ id, retry }) => retry > 0 && (firstPublicationOf(outcome, id)?.takenBy.length ?? 0) > 1,
    ),
  'a dead letter is discarded': ({ letters }) =>
    count(letters, ({ action, isConfirmed }) => action === 'discard' && isConfirmed),
  'a skipped message is stored as a dead letter': ({ letters }) =>
    count(letters, ({ reason }) => reason === 'skipped'),
  ...Object.fromEntries(
    (
      [
        'running',
        'handler-failed',
        'attempts-exhausted',
        'process-died',
        'not-due',
        'unpublished',
        'not-delivered',
        'dead-letter',
      ] as const
    ).map((cause) => [
      `a diagnosis says ${cause}`,
      ({ looks }: Outcome) => count(looks, ({ diagnosis }) => diagnosis.cause === cause),
    ]),
  ),
  'a diagnosis advises skipping a message that will never come': ({ looks }) =>
    count(looks, ({ diagnosis }) => diagnosis.state === 'missing' && diagnosis.action),
  'a message without a stream is retried now': ({ retriesNow }) => retriesNow.length,
};
