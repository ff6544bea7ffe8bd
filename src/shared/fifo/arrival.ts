import {
  attribute,
  keyHashOf,
  type Message,
  publisherKeyOf,
  type SequenceRef,
  type StreamSource,
  streamSourceOf,
} from '../core/message.ts';
import type { Recent } from './cursor.ts';
import type { StreamPosition } from './store.ts';

/**
 * An incoming sequence number, with the fields that distinguish its message from another with the
 * same number.
 */
export type Arrival = Pick<SequenceRef, 'epoch' | 'sequence'> & {
  readonly key: string;
  readonly originMs: number | undefined;
  readonly isTombstone: boolean;
  /** Equal to `key`; set if the message is numbered only once. */
  readonly soleKey?: string;
  readonly source?: StreamSource | undefined;
};

export function arrivalOf(
  { attributes }: Pick<Message, 'attributes'>,
  { epoch, seq }: Pick<StreamPosition, 'epoch' | 'seq'>,
): Arrival {
  const key = publisherKeyOf({ attributes });
  const originMs = Date.parse(attributes[attribute.originTime] ?? '');
  return {
    epoch,
    sequence: seq,
    key: key === undefined ? '' : keyHashOf(key),
    // A message replaced during its release may follow its tombstone, so the tombstone is
    // remembered, with its predecessor's origin time.
    originMs: Number.isNaN(originMs)
      ? attributes[attribute.tombstone] === 'replaced'
        ? 0
        : undefined
      : originMs,
    isTombstone: attributes[attribute.tombstone] !== undefined,
    source: streamSourceOf({ attributes }),
    ...(key !== undefined && attribute.numberedOnce in attributes && { soleKey: keyHashOf(key) }),
  };
}

/**
 * What a cursor remembers about a completed message.
 * @param existedMs a time at which the subscription existed, if it joins running streams
 */
export function toCompletedEntry(
  { sequence, key, originMs: stampedMs, isTombstone }: Arrival,
  publishedMs?: number,
  existedMs?: number,
): Recent | undefined {
  // A publisher that numbers its own messages sets no origin time.
  const originMs = stampedMs ?? (isTombstone ? undefined : publishedMs);
  if (key === '' || originMs === undefined) return undefined;
  const mayPredate = publishedMs !== undefined && existedMs !== undefined && originMs <= existedMs;
  return { seq: sequence, key, originMs, ...(mayPredate && { publishedMs }) };
}

/**
 * Whether a waiting sequence number was assigned to two messages. A tombstone does not count as a
 * second message.
 */
export const isReused = (waiting: Arrival, { key, isTombstone }: Arrival): boolean =>
  !isTombstone && waiting.key !== '' && key !== '' && waiting.key !== key;

/**
 * Whether two messages with one position come from two origins, or from both sides of a restore.
 */
export const haveOtherSources = ({ source: one }: Arrival, { source: other }: Arrival): boolean =>
  one !== undefined &&
  other !== undefined &&
  (one.origin !== other.origin || one.stamp !== other.stamp);
