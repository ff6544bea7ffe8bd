import {
  ack,
  type DeliveryContext,
  deadLetter,
  deadLetterWith,
  nack,
  nackRunningDuplicate,
  nackWithWait,
  type Telemetry,
  type Verdict,
} from '../core/delivery.ts';
import { droppedContentOf } from '../core/dropped-content.ts';
import { droppedResend, tombstoneOf, tombstoneOfReceived } from '../core/forwarded-messages.ts';
import {
  attribute,
  logIdsOf,
  type Message,
  type OutgoingMessage,
  type SequenceRef,
} from '../core/message.ts';
import {
  type Claim,
  type DedupRecord,
  duplicateKind,
  hasUsedAttempts,
  keptFingerprint,
} from './decide.ts';
import type { DedupClaim, KeyRunEnd } from './run.ts';

/**
 * The first run's return value. `isKept` is false if it exceeded `maxResultBytes` or was not
 * JSON-serializable.
 */
export type FirstResult = {
  readonly isKept: boolean;
  readonly value: unknown;
  readonly firstSeenAtMs: number;
};
/**
 * Called for each duplicate before it is acked. If the callback throws, the duplicate is nacked.
 */
export type Replay = (message: Message, first: FirstResult) => Promise<void>;

type Pass = (tombstone: OutgoingMessage) => Promise<void>;

/** A delivery together with its dedup claim. */
export type DedupDelivery = DedupClaim & {
  readonly message: Message;
  readonly context: DeliveryContext;
  /** Set if an operator's decision has ended the delivery without a run; see `endIfWithdrawn`. */
  isWithdrawn?: true;
};

export type DuplicateParts = {
  readonly consumer: string;
  readonly telemetry: Telemetry;
  readonly maxResultBytes: number;
  readonly replay?: Replay | undefined;
  /**
   * Publishes a tombstone for each message that is not forwarded, for a fifo consumer on a
   * downstream topic (protocol 6.2).
   */
  readonly tombstones?: Pass | undefined;
};

/**
 * Encodes a result as a JSON array, to distinguish `undefined` from "not stored". A result is
 * dropped, counted and logged if it exceeds `maxResultBytes` or cannot be serialized (a circular
 * reference, a function, or an object whose content JSON would drop).
 */
export function encodeResult(
  { maxResultBytes, telemetry }: Pick<DuplicateParts, 'maxResultBytes' | 'telemetry'>,
  value: unknown,
  { key }: Pick<Claim, 'key'>,
): string | null {
  const text = resultText(value);
  if (text !== undefined && Buffer.byteLength(text) <= maxResultBytes) return text;
  const reason = text === undefined ? 'form' : 'size';
  telemetry.count('ptk.dedup.results_dropped', { reason });
  telemetry.log.warn({ key, reason, limitBytes: maxResultBytes }, 'result not kept');
  return null;
}

function resultText(value: unknown): string | undefined {
  if (typeof value === 'function' || typeof value === 'symbol') return undefined;
  try {
    return value === undefined ? '[]' : JSON.stringify([value], storedFormOf);
  } catch {
    return undefined;
  }
}

/**
 * Ends the digits of a bigint, so that a repeat gets the type that the first caller got.
 * `JSON.stringify` writes no number this way.
 */
const bigintEnd = 'e0';
const hasBigint = /\de0[,\]}]/;

/**
 * JSON turns an error, a map or a `fetch` response into `{}`, which the next caller would mistake
 * for the result.
 */
function storedFormOf(_name: string, value: unknown): unknown {
  if (typeof value === 'object' && value !== null && droppedContentOf(value))
    throw new TypeError('no JSON');
  return typeof value === 'bigint' ? JSON.rawJSON(`${value}${bigintEnd}`) : value;
}

const revived = (_name: string, value: unknown, { source = '' }: { source?: string } = {}) =>
  source.endsWith(bigintEnd) ? BigInt(source.slice(0, -bigintEnd.length)) : value;

/**
 * Decodes a stored result. If the string did not come from `encodeResult`, the duplicate is still
 * settled, but without a result.
 */
export function decodeResult(text: string | null): Pick<FirstResult, 'isKept' | 'value'> {
  try {
    const list: unknown =
      text === null ? undefined : JSON.parse(text, hasBigint.test(text) ? revived : undefined);
    if (Array.isArray(list) && list.length <= 1) return { isKept: true, value: list[0] };
  } catch {
    // Treat it as not stored.
  }
  return { isKept: false, value: undefined };
}

/** Why a delivery did not get, or did not keep, its key. */
export type Refusal = Exclude<KeyRunEnd<never>, { kind: 'ended' | 'threw' }>;

/** The verdict on such a delivery, synchronously if possible. */
export function verdictOfRefusal(
  parts: DuplicateParts,
  outcome: Refusal,
  delivery: DedupDelivery,
): Verdict | Promise<Verdict> {
  const { claim } = delivery;
  switch (outcome.kind) {
    case 'leaseLost':
      return nack('leaseLost');
    case 'busy':
      parts.telemetry.count('ptk.dedup.in_progress');
      return nackRunningDuplicate(outcome.retryAfterMs, outcome.leaseMs);
    case 'waiting':
      return nackWithWait(outcome.wait);
    case 'duplicate':
      return duplicateOf(parts, outcome.record, delivery);
    case 'conflict':
      if (attribute.replayed in delivery.message.attributes) {
        parts.telemetry.log.warn({ key: claim.key, ...logIdsOf(delivery.message) }, droppedResend);
        return duplicateOf(parts, outcome.record, delivery);
      }
      parts.telemetry.count('ptk.dedup.conflicts');
      return deadLetter('conflict', evidence(parts, outcome.record, delivery), claim.key);
    case 'abandoned':
      return deadLetter('abandoned', evidence(parts, outcome.record, delivery), claim.key);
    case 'exhausted': {
      const { record } = outcome;
      return claim.staysGivenUp && !hasUsedAttempts(claim, record.attempts)
        ? repeatedDeadLetter(record)
        : deadLetter('attempts', evidence(parts, record, delivery), claim.key);
    }
  }
}

/** The duplicate of a dead letter replaces that letter, so it repeats the stored failure. */
function repeatedDeadLetter({ key, attempts, failure: stored }: DedupRecord): Verdict {
  const detail = 'an earlier copy of the message was given up';
  if (!stored) return deadLetter('refused', detail, key);
  const { failedAtMs: _, ...failure } = stored;
  const letter = { kind: 'deadLetter', reason: 'refused', detail } as const;
  return deadLetterWith(letter, { key, attempts, failure });
}

/** The fields of the first run's record that are needed to handle a duplicate. */
type FirstRun = Pick<DedupRecord, 'messageId' | 'originId' | 'seqRef' | 'result' | 'firstSeenAtMs'>;

/**
 * Counts a duplicate, replays the first result and, if the duplicate has its own sequence number,
 * sends a tombstone. Then acks.
 */
export function duplicateOf(
  parts: DuplicateParts,
  first: FirstRun,
  delivery: DedupDelivery,
): Verdict | Promise<Verdict> {
  const { replay, telemetry } = parts;
  const kind = duplicateKind(first, delivery.claim);
  telemetry.count('ptk.dedup.duplicates', { kind });
  const { message, claim } = delivery;
  telemetry.log.debug({ key: claim.key, ...logIdsOf(message), kind }, 'duplicate');
  return replay || claim.seqRef ? afterPassingOn(parts, first, delivery) : ack('duplicate');
}

async function afterPassingOn(
  parts: DuplicateParts,
  first: FirstRun,
  delivery: DedupDelivery,
): Promise<Verdict> {
  const { message, claim } = delivery;
  await parts.replay?.(message, {
    ...decodeResult(first.result),
    firstSeenAtMs: first.firstSeenAtMs,
  });
  if (claim.seqRef && !isSameNumber(claim.seqRef, first.seqRef))
    await parts.tombstones?.(tombstoneOf(message, claim.key, 'duplicate'));
  return ack('duplicate');
}

/** Compares field by field, because Firestore returns map fields in any order. */
export const isSameNumber = (one: SequenceRef | null, other: SequenceRef | null): boolean =>
  one?.stream === other?.stream && one?.epoch === other?.epoch && one?.sequence === other?.sequence;

/**
 * Sends a tombstone for a sequenced message that is not forwarded. Otherwise the downstream fifo
 * consumer would wait forever.
 */
export async function tombstoneIfNotForwarded(
  pass: Pass,
  message: Message,
  verdict: Verdict,
): Promise<void> {
  const dead = verdict.kind === 'deadLetter' ? verdict : undefined;
  const reason =
    dead?.reason ??
    (verdict.reason === 'tombstone' ? message.attributes[attribute.tombstone] : undefined);
  const tombstone =
    reason === undefined ? undefined : tombstoneOfReceived(message, reason, dead?.key);
  if (tombstone) await pass(tombstone);
}

/**
 * The facts that explain why a message with a known key became a dead letter, for `pubsub-toolkit
 * redrive`. Holds no payload.
 */
export type Evidence = {
  readonly consumer: string;
  readonly keyHash: string;
  readonly fingerprint: string;
  readonly stored: string;
  readonly firstSeenAt: string;
  /** Set for a replayed stream, where each round has its own record. */
  readonly round?: number | undefined;
};

export function evidence(
  { consumer }: DuplicateParts,
  record: DedupRecord,
  { keyHash, claim, context }: DedupDelivery,
): string {
  const found: Evidence = {
    consumer,
    keyHash,
    fingerprint: keptFingerprint(record, claim),
    stored: record.fingerprint,
    firstSeenAt: new Date(record.firstSeenAtMs).toISOString(),
    round: context.round || undefined,
  };
  return JSON.stringify(found);
}
