import type { DeadLetter } from '../../core/delivery.ts';
import { rethrowUnless } from '../../core/errors.ts';
import { deadIdOf, forwarded } from '../../core/forwarded-messages.ts';
import { checkParts } from '../../core/guards.ts';
import {
  attribute,
  deadAttempts,
  deadRecord,
  filterAttributes,
  keyOrIdOf,
  type Message,
  traceIdOf,
} from '../../core/message.ts';
import { maxMessageBytes, messageLimits, sizeOf } from '../../core/message-limits.ts';
import { guardedLog } from '../../core/observers.ts';
import type { DeadLetters, Log, Publisher } from '../../core/ports.ts';

/** @param markOf the value of `ptk-dead-record`, for a message that is also stored */
export function deadLetterCopies(
  publisher: Publisher,
  topic: string,
  markOf?: (message: Message) => string | undefined,
): DeadLetters {
  const publish = async (
    message: Message,
    verdict: DeadLetter,
    mark: string | undefined,
    cut = '',
  ) => {
    const letterOf = (before: string) =>
      forwarded(message, verdict.key ?? keyOrIdOf(message), {
        [attribute.deadReason]: verdict.reason,
        [attribute.deadDetail]: fittingText(before + verdict.detail),
        [attribute.deadSource]: fittingText(message.subscription),
      });
    const whole = letterOf(cut);
    const count = Object.keys(whole.attributes).length;
    const letter =
      count > messageLimits.attributes && cut === ''
        ? letterOf('cut, as the letter has no room for them: attributes; ')
        : whole;
    const optional = Object.entries({
      [deadRecord]: mark,
      [deadAttempts]: message.deliveryAttempt?.toString(),
      ...deadIdOf(message, letter),
    })
      .flatMap(([name, value]) => (value === undefined ? [] : [[name, value]]))
      .slice(0, Math.max(messageLimits.attributes - count, 0));
    const own = filterAttributes(
      letter.attributes,
      (name) => name !== deadRecord && name !== attribute.deadId,
    );
    const marked = { ...own, ...Object.fromEntries(optional) };
    const attributes = withinSize(message, fitting(marked));
    await publisher.publish(topic, [{ ...letter, attributes }]);
  };
  return {
    async publish(message, verdict) {
      const { fits, cut } = publishable(message);
      const mark = markOf?.(message);
      try {
        await publish(fits, verdict, mark, cut && `cut, as no topic takes it: ${cut}; `);
      } catch (error) {
        rethrowUnless(error, 'REFUSED');
        // Pub/Sub may reject attribute names or keys for other reasons. Drop them, or the message
        // would be redelivered forever.
        const attributes = filterAttributes(fits.attributes, isOurs);
        await publish(
          { ...fits, attributes, orderingKey: '' },
          verdict,
          mark,
          'cut, as it was refused: own attributes, the ordering key; ',
        );
      }
    },
  };
}

const isOurs = (name: string): boolean => name.startsWith('ptk-');

/**
 * Truncates at a character boundary, relying on a streaming decoder to withhold an incomplete final
 * character.
 */
function fittingText(text: string, mostBytes = messageLimits.value): string {
  return new TextDecoder('utf-8', { ignoreBOM: true }).decode(
    Buffer.from(text).subarray(0, mostBytes),
    { stream: true },
  );
}

/** Truncates attributes and the ordering key to Pub/Sub's limits, and lists what was truncated. */
function publishable(message: Message): { readonly fits: Message; readonly cut: string } {
  const cut = new Set<string>();
  const fitted = (text: string, mostBytes: number, what: string) => {
    const fits = fittingText(text, mostBytes);
    if (fits !== text) cut.add(what);
    return fits;
  };
  const entries = Object.entries(message.attributes);
  const named = entries.filter(([name]) => name !== '');
  if (named.length < entries.length) cut.add('attribute names');
  if (named.length > messageLimits.attributes) cut.add('attributes');
  const attributes = Object.fromEntries(
    named.map(([name, value]) => [
      fitted(name, messageLimits.name, 'attribute names'),
      fitted(value, messageLimits.value, 'attribute values'),
    ]),
  );
  const orderingKey = fitted(message.orderingKey, messageLimits.value, 'the ordering key');
  return { fits: { ...message, attributes, orderingKey }, cut: [...cut].join(', ') };
}

/**
 * Drops the last user attributes if needed to make room for the toolkit's. Otherwise the dead
 * letter could never be published.
 */
function fitting(attributes: Readonly<Record<string, string>>): Record<string, string> {
  const entries = Object.entries(attributes);
  const ours = entries.filter(([name]) => isOurs(name)).slice(-messageLimits.attributes);
  const own = entries
    .filter(([name]) => !isOurs(name))
    .slice(0, messageLimits.attributes - ours.length);
  return Object.fromEntries([...own, ...ours].map(([name, value]) => [name, fittingText(value)]));
}

/** The attributes that a dead letter adds to its message, the most important first. */
const added = [
  attribute.deadReason,
  attribute.key,
  attribute.deadSource,
  attribute.originId,
  attribute.originTime,
  attribute.deadDetail,
  deadRecord,
];

/**
 * The original message always fits, because it was published before. Dead-letter attributes are
 * added only as space allows.
 */
function withinSize(message: Message, attributes: Record<string, string>): Record<string, string> {
  const fits = (some: Record<string, string>) =>
    sizeOf({ ...message, attributes: some }) <= maxMessageBytes;
  if (fits(attributes)) return attributes;
  let kept: Record<string, string> = filterAttributes(
    message.attributes,
    (name) => name in attributes,
  );
  for (const name of added) {
    const value = attributes[name];
    if (value !== undefined && fits({ ...kept, [name]: value })) kept = { ...kept, [name]: value };
  }
  return kept;
}

/**
 * Discards dead letters and logs an error with the message id and reason:
 * `rejectedDeadLetters(log)`.
 */
export function rejectedDeadLetters(log: Log): DeadLetters {
  checkParts('rejectedDeadLetters', { log }, { log: 'log' });
  log = guardedLog(log);
  return {
    async publish({ messageId, subscription, attributes }, { reason, detail }) {
      const about = { messageId, traceId: traceIdOf({ attributes }), subscription };
      log.error(
        { ...about, reason, detail },
        'message rejected: it can never be handled, and no dead-letter topic is set',
      );
    },
  };
}
