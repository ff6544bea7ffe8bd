import { malformed } from '../shared/core/errors.ts';
import type { Message } from '../shared/core/message.ts';
import { bytesOf, checkedAttributes, typeNameOf } from '../shared/core/message-limits.ts';
import { type Draft, type Json, jsonTextOf } from '../shared/core/publishing.ts';

/** A message to publish. Its body is one of `json`, `text` and `data`. */
export type Outgoing = {
  /** Names the message: published again under the same key, it is handled once. Needed in a transaction; made where there is none. */
  readonly key?: string | undefined;
  /** What must come in order has one stream: an account, an order. */
  readonly stream?: string | undefined;
  readonly json?: Json | undefined;
  readonly text?: string | undefined;
  readonly data?: string | ArrayBufferView | ArrayBufferLike | undefined;
  readonly attributes?: Readonly<Record<string, string>> | undefined;
  readonly orderingKey?: string | undefined;
  /** Later: a time from now, or an instant (a `Date`, RFC 3339, or ms since 1970). */
  readonly delayMs?: number | undefined;
  readonly deliverAt?: Date | string | number | undefined;
  /** Of a delayed message: by it the message is cancelled, moved, and replaced by the next one with the same id. */
  readonly id?: string | undefined;
};

/** What became of a message that was published. */
export type Published = {
  readonly key: string;
  /** Absent where the relay publishes the message. */
  readonly messageId?: string;
  /** The message's number in its stream. */
  readonly sequence?: number;
  /** When a delayed message is due. */
  readonly dueAt?: Date;
};

/** What `JSON.parse` gives. */
type Parsed = ReturnType<JSON['parse']>;

/** A message as a handler gets it. */
export type Delivered = Message & {
  /** The body as a value. @throws MALFORMED_MESSAGE, which makes the message a dead letter */
  json<T = Parsed>(): T;
  /** The body as text. @throws MALFORMED_MESSAGE where it is no UTF-8 */
  text(): string;
};

const members: Readonly<Record<keyof Outgoing, true>> = {
  key: true,
  stream: true,
  json: true,
  text: true,
  data: true,
  attributes: true,
  orderingKey: true,
  delayMs: true,
  deliverAt: true,
  id: true,
};

/**
 * What is given to `publish`, as a draft that shares no memory with it. A member that was mistyped is an error: a message would go out at once that was to be delayed.
 * @throws MALFORMED_MESSAGE, which quotes nothing of the message
 */
export function draftOf(given: Outgoing): Draft {
  if (typeof given !== 'object' || given === null) throw malformed(`the message is of type ${typeNameOf(given)}; it must be an object`);
  const unknown = Object.keys(given).find((name) => !Object.hasOwn(members, name));
  if (unknown !== undefined)
    throw malformed(`a message has no ${JSON.stringify(unknown.slice(0, 40))}; it has ${Object.keys(members).join(', ')}`);
  const { key, attributes, orderingKey, json, text, data } = given;
  const bodies = Object.entries({ json, text, data }).flatMap(([name, body]) => (body === undefined ? [] : [name]));
  if (bodies.length !== 1)
    throw malformed(
      bodies.length === 0
        ? 'the message has no body: give it json, text or data'
        : `${bodies.join(' and ')} are both set; a message has one body`,
    );
  const head = {
    ...(key !== undefined && { key }),
    ...(attributes && { attributes: checkedAttributes(attributes) }),
    ...(orderingKey !== undefined && { orderingKey }),
  };
  const body = json === undefined ? (text ?? data ?? '') : jsonTextOf(json);
  return { ...head, data: typeof body === 'string' ? body : bytesOf(body) };
}

const utf8 = new TextDecoder('utf-8', { fatal: true });

function textIn({ data }: Message): string {
  try {
    return utf8.decode(data);
  } catch {
    throw malformed('the body of the message is no text in UTF-8');
  }
}

/** A message as handlers of `subscribe` get it. */
export const delivered = (message: Message): Delivered => ({
  ...message,
  text: () => textIn(message),
  json: () => {
    const text = textIn(message);
    try {
      return JSON.parse(text);
    } catch {
      // The text of `JSON.parse`'s own error quotes the body.
      throw malformed(text.trim() === '' ? 'the body of the message is empty, and no JSON' : 'the body of the message is no JSON');
    }
  },
});
