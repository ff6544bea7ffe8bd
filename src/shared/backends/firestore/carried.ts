import type { DocumentSnapshot } from '@google-cloud/firestore';
import { ToolkitError } from '../../core/errors.ts';
import { attribute, type OutgoingMessage } from '../../core/message.ts';
import { refuseUnreadable } from '../../core/records.ts';
import { streamInId } from '../../core/stream-id.ts';
import type { Carried, Entry } from '../../outbox/decide.ts';
import { attributesOf, storedAttributes } from './records.ts';

/** The field by which relays find the counters that carry a group. */
export const carriedDueAt = 'carried.dueAt';

/** A message in a counter (**wire**): its attributes hold its key and sequence number. */
type CarriedMessage = OutgoingMessage & Pick<Entry, 'topic' | 'keepBody' | 'fingerprint'>;

export const carriedFields = ({ dueAtMs, entries }: Carried) => ({
  dueAt: new Date(dueAtMs),
  messages: entries.flatMap(({ topic, keepBody, fingerprint, message }): CarriedMessage[] => {
    const optional = { ...(keepBody && { keepBody }), ...(fingerprint && { fingerprint }) };
    return message
      ? [{ ...message, attributes: storedAttributes(message.attributes), topic, ...optional }]
      : [];
  }),
});

/**
 * The pending entries that a counter carries.
 * @throws RECORD_UNREADABLE
 */
export function carriedIn(counter: DocumentSnapshot): readonly Entry[] {
  const carried = counter.get('carried');
  if (!carried) return [];
  refuseUnreadable({ v: counter.get('v') }, `the counter ${counter.ref.path}`);
  const { dueAt, messages } = carried;
  const isNumbered = (one: Partial<CarriedMessage> | null) =>
    one?.attributes?.[attribute.key] && one.attributes[attribute.sequence];
  if (
    typeof dueAt?.toMillis !== 'function' ||
    !Array.isArray(messages) ||
    !messages.every(isNumbered)
  )
    throw new ToolkitError(
      'RECORD_UNREADABLE',
      `the counter ${counter.ref.path} is invalid: its carried messages need sequence numbers and a dueAt`,
    );
  return messages.map(
    ({ topic, keepBody, fingerprint, attributes, ...message }: CarriedMessage) => ({
      v: 1,
      state: 'pending',
      stream: streamInId(counter.id) ?? '',
      epoch: Number(attributes[attribute.epoch]),
      seq: Number(attributes[attribute.sequence]),
      key: attributes[attribute.key] ?? '',
      topic,
      message: { ...message, attributes: attributesOf(attributes) },
      ...(keepBody && { keepBody }),
      ...(fingerprint && { fingerprint }),
      nextAttemptAtMs: dueAt.toMillis(),
      attempts: 0,
      messageId: null,
    }),
  );
}

/**
 * Whether an entry was marked as published before its message was sent. If so, the counter has the
 * real state.
 */
export const mayBeCarried = ({
  state,
  messageId,
  dueAtMs,
}: Pick<Entry, 'state' | 'messageId' | 'dueAtMs'>): boolean =>
  state === 'published' && messageId === null && dueAtMs === undefined;
