import { isUtf8 } from 'node:buffer';
import { instantMsOf, type Message } from '../../core/message.ts';

export type PushHeaders = Readonly<Record<string, string | readonly string[] | undefined>>;

/** The metadata headers of an unwrapped push (`docs/internals/facts.md` A.9). */
type Metadata =
  'message-id' | 'publish-time' | 'subscription-name' | 'ordering-key' | 'delivery-attempt';

const metadataOf = (headers: PushHeaders, name: Metadata): string | undefined => {
  const value = headers[`x-goog-pubsub-${name}`];
  return value === undefined ? undefined : decoded(String(value));
};

/**
 * Parses an unwrapped push. The body is the data, and the headers carry the attributes and
 * metadata.
 */
export function unwrappedMessage(headers: PushHeaders, data: Uint8Array): Message {
  const attempt = Number(metadataOf(headers, 'delivery-attempt'));
  return {
    messageId: metadataOf(headers, 'message-id') ?? '',
    data,
    attributes: attributesOf(headers),
    orderingKey: metadataOf(headers, 'ordering-key') ?? '',
    publishTimeMs: instantMsOf(metadataOf(headers, 'publish-time')),
    subscription: metadataOf(headers, 'subscription-name') ?? '',
    deliveryAttempt: attempt > 0 ? attempt : undefined,
  };
}

/**
 * Headers added by Pub/Sub or proxies. They include credentials and values that change with each
 * delivery.
 */
const ofTheRequest = new Set(
  `accept accept-charset accept-encoding accept-language authorization cdn-loop connection content-length cookie expect forwarded from
  function-execution-id host keep-alive proxy-authorization proxy-connection te trailer transfer-encoding upgrade user-agent via
  x-cloud-trace-context`.split(/\s+/),
);
const ofPlatforms = /^(sec-fetch|x-(appengine|envoy|forwarded|goog|google|serverless))-/;

/**
 * Reads message attributes from the headers. Names are lower-case, because HTTP headers are
 * case-insensitive.
 */
function attributesOf(headers: PushHeaders): Record<string, string> {
  const own = Object.entries(headers).filter(
    ([name, value]) => value !== undefined && !ofTheRequest.has(name) && !ofPlatforms.test(name),
  );
  return Object.fromEntries(own.map(([name, value]) => [name, decoded(String(value))]));
}

/**
 * Whether a request could be an unwrapped push without metadata. Pub/Sub sends no content type and
 * identifies itself in the user agent; a request with a content type and another user agent comes
 * from another program.
 */
export const isWithoutMetadata = (headers: PushHeaders): boolean =>
  headers['ce-id'] === undefined &&
  (headers['content-type'] === undefined ||
    String(headers['user-agent']).startsWith('APIs-Google'));

/**
 * Node decodes headers as Latin-1, but senders encode non-ASCII characters as either UTF-8 or
 * Latin-1.
 */
function decoded(value: string): string {
  const bytes = Buffer.from(value, 'latin1');
  return isUtf8(bytes) ? bytes.toString() : value;
}
