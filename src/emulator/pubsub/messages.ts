import { invalidArgument, overLimit } from '../core/grpc.ts';

export type Timestamp = { readonly seconds: string; readonly nanos: number };

/** A message in its wire format. The service assigns the id and the publish time. */
export type PubsubMessage = {
  readonly data: Buffer;
  readonly attributes: Readonly<Record<string, string>>;
  readonly messageId: string;
  readonly publishTime: Timestamp;
  readonly orderingKey: string;
};

/** The message fields that a publisher sets. */
export type MessageContent = Pick<PubsubMessage, 'data' | 'attributes' | 'orderingKey'>;

const limits = {
  messages: 1_000,
  requestBytes: 10_000_000,
  attributes: 100,
  attributeNameBytes: 256,
  attributeValueBytes: 1_024,
  orderingKeyBytes: 1_024,
} as const;

export const sizeOf = ({ data, attributes, orderingKey }: MessageContent): number =>
  Object.entries(attributes).reduce(
    (bytes, [name, value]) => bytes + Buffer.byteLength(name) + Buffer.byteLength(value),
    data.length + Buffer.byteLength(orderingKey),
  );

/**
 * Validates a publish. One invalid message rejects the whole request (`docs/internals/facts.md`
 * A.3).
 */
export function checkPublish(messages: readonly MessageContent[]): void {
  if (messages.length === 0) throw invalidArgument('the request holds no messages');
  if (messages.length > limits.messages)
    throw overLimit(`the request holds ${messages.length} messages`, limits.messages);
  let bytes = 0;
  for (const message of messages) {
    checkMessage(message);
    bytes += sizeOf(message);
    if (message.orderingKey !== messages[0]?.orderingKey)
      throw invalidArgument(
        `the request mixes the ordering keys "${messages[0]?.orderingKey}" and "${message.orderingKey}"; it may have one`,
      );
  }
  if (bytes > limits.requestBytes)
    throw overLimit(`the messages take ${bytes} bytes`, limits.requestBytes);
}

function checkMessage({ data, attributes, orderingKey }: MessageContent): void {
  const entries = Object.entries(attributes);
  if (data.length === 0 && entries.length === 0)
    throw invalidArgument('a message needs data or at least one attribute');
  if (entries.length > limits.attributes)
    throw overLimit(`a message has ${entries.length} attributes`, limits.attributes);
  for (const [name, value] of entries) {
    const [nameBytes, valueBytes] = [Buffer.byteLength(name), Buffer.byteLength(value)];
    if (nameBytes === 0 || nameBytes > limits.attributeNameBytes) {
      throw invalidArgument(
        `an attribute name takes ${nameBytes} bytes; 1 to ${limits.attributeNameBytes} are allowed`,
      );
    }
    if (/^goog/i.test(name) && !/^googclient_/.test(name)) {
      throw invalidArgument(`the attribute name ${name} starts with "goog", which is reserved`);
    }
    if (valueBytes > limits.attributeValueBytes)
      throw overLimit(
        `the value of attribute ${name} takes ${valueBytes} bytes`,
        limits.attributeValueBytes,
      );
  }
  const keyBytes = Buffer.byteLength(orderingKey);
  if (keyBytes > limits.orderingKeyBytes)
    throw overLimit(`the ordering key takes ${keyBytes} bytes`, limits.orderingKeyBytes);
}

export const timestampOf = (atMs: number): Timestamp => ({
  seconds: String(Math.floor(atMs / 1_000)),
  nanos: (atMs % 1_000) * 1_000_000,
});

export const msOf = ({ seconds, nanos }: Timestamp): number =>
  Number(seconds) * 1_000 + nanos / 1_000_000;

/** Sorts messages in publish order, which is the order of their ids. */
export const byPublishing = (left: PubsubMessage, right: PubsubMessage): number =>
  Number(left.messageId) - Number(right.messageId);
