import { attribute, encodeName, hash, type Message, streamSourceOf } from '../core/message.ts';
import { shortName } from '../core/names.ts';
import { streamOfTopic } from '../outbox/decide.ts';

// A consumer keeps a stream's first origin under the stream's own name. Further names are derived
// from that name (**wire**, protocol 4.14 and 4.15), and commands accept them like any other.

/** Leaves room in a cursor's id for the consumer and the suffixes. */
const longestEncodedName = 1_100;
const suffixes = /(#origin-[\da-z]{8,32})?(#restored)?$/;

const shortened = (stream: string): string =>
  encodeName(stream, attribute.stream).length > longestEncodedName
    ? `sha256:${hash(stream)}`
    : stream;

/** Begins the names of a stream's further origins. */
export const originPrefixOf = (stream: string): string => `${shortened(stream)}#origin-`;

/** The name under which a consumer keeps a further origin of a stream. */
export const nameOfOrigin = (stream: string, origin: string): string =>
  `${originPrefixOf(stream)}${origin}`;

/** The name under which messages wait that cannot be parked at their position after a restore. */
export const asideNameOf = (stream: string): string => `${shortened(stream)}#restored`;

/** Whether messages are set aside under this name. It has no cursor. */
export const isAsideName = (name: string): boolean => name.endsWith('#restored');

/** The name of the cursor that messages under this name wait for. */
export const cursorNameOf = (name: string): string => name.replace(/#restored$/, '');

/** The name under which the publisher numbers a stream that a consumer keeps under this name. */
export const publishedNameOf = (name: string): string => name.replace(suffixes, '') || name;

/** A publisher numbers a topic's stream as `STREAM` or `STREAM@TOPIC`. This is the other name. */
export function alternateNameOf(stream: string, topic: string): string {
  const suffix = `@${shortName(topic)}`;
  return (
    (stream.endsWith(suffix) && stream.slice(0, -suffix.length)) || streamOfTopic(stream, topic)
  );
}

/** The names under which a consumer may keep a message's cursor. */
export function cursorNamesOf(message: Pick<Message, 'attributes'>, stream: string): string[] {
  const origin = streamSourceOf(message)?.origin;
  return origin === undefined ? [stream] : [stream, nameOfOrigin(stream, origin)];
}

/** Whether the name has the form that `decideForward` gives to a derived stream. */
export const isDerivedName = (name: string): boolean =>
  /@[^@]+~[\da-f]{12}$|^forwarded-[\da-f]{64}$/.test(publishedNameOf(name));
