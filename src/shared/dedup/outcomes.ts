import { ack, type Context, deadLetter, nack, type Telemetry, type Verdict, waiting } from '../core/delivery.ts';
import { attribute, type Message, type OutgoingMessage, type SequenceRef, traceIdOf } from '../core/message.ts';
import { typeNameOf } from '../core/message-limits.ts';
import { tombstoneLeft, tombstoneOf } from '../core/onward.ts';
import { plainTypes } from '../core/publishing.ts';
import { type Claim, type DedupRecord, duplicateKind, keptFingerprint } from './decide.ts';
import type { DedupClaim, RunOutcome } from './run.ts';

/** What the first run returned; not kept where it was over `maxResultBytes` or no JSON. */
export type FirstResult = { readonly isKept: boolean; readonly value: unknown; readonly firstSeenAtMs: number };
/** Called for each duplicate, before its ack. A throw gives the duplicate back. */
export type Replay = (message: Message, first: FirstResult) => Promise<void>;

type Pass = (tombstone: OutgoingMessage) => Promise<void>;

/** One delivery with what it claims. */
export type Delivery = DedupClaim & { readonly message: Message; readonly context: Context };

export type OutcomeParts = {
  readonly consumer: string;
  readonly telemetry: Telemetry;
  readonly maxResultBytes: number;
  readonly replay?: Replay | undefined;
  /** Where a number goes whose message ends here, when a fifo layer follows over a topic (protocol 6.2). */
  readonly tombstones?: Pass | undefined;
};

/**
 * A result as its record keeps it: in a JSON list, so that `undefined` is told from nothing kept. One that takes more than `maxResultBytes`, or is no JSON
 * (a circle, a BigInt, a function, an error), is not kept, which is counted and logged.
 */
export function keptResult(
  { maxResultBytes, telemetry: { log, count } }: Pick<OutcomeParts, 'maxResultBytes' | 'telemetry'>,
  value: unknown,
  { key }: Pick<Claim, 'key'>,
): string | null {
  const text = resultText(value);
  if (text !== undefined && Buffer.byteLength(text) <= maxResultBytes) return text;
  const reason = text === undefined ? 'form' : 'size';
  count('ptk.dedup.results_dropped', { reason });
  log.warn({ key, reason, limitBytes: maxResultBytes }, 'result not kept');
  return null;
}

function resultText(value: unknown): string | undefined {
  if (typeof value === 'function' || typeof value === 'symbol') return undefined;
  try {
    return value === undefined ? '[]' : JSON.stringify([value], refuseEmptied);
  } catch {
    return undefined;
  }
}

/** JSON makes `{}` of an error, a map or an answer of `fetch`, which the next caller would take for the result. */
function refuseEmptied(_name: string, value: unknown): unknown {
  if (typeof value === 'object' && value !== null && !plainTypes.has(typeNameOf(value))) throw new TypeError('no JSON');
  return value;
}

/** The result that a record keeps. A text of another form was not written by `keptResult`: the duplicate is settled all the same, without a result. */
export function decodeResult(text: string | null): Pick<FirstResult, 'isKept' | 'value'> {
  try {
    const list: unknown = text === null ? undefined : JSON.parse(text);
    if (Array.isArray(list) && list.length <= 1) return { isKept: true, value: list[0] };
  } catch {
    // As where none was kept.
  }
  return { isKept: false, value: undefined };
}

/** What becomes of the delivery: at once, where there is nothing to wait for. */
export function verdictOfOutcome(parts: OutcomeParts, outcome: RunOutcome<Verdict>, delivery: Delivery): Verdict | Promise<Verdict> {
  const { claim } = delivery;
  switch (outcome.kind) {
    case 'ended': {
      const { value } = outcome.ended;
      if (value.kind !== 'deadLetter') return value;
      // Another run holds the key by now, and says what becomes of the message: this one may have been stopped half way.
      return outcome.isOutlived ? nack('leaseLost') : deadLetter(value.reason, value.detail, claim.key);
    }
    case 'threw':
      throw outcome.error;
    case 'leaseLost':
      return nack('leaseLost');
    case 'busy':
      parts.telemetry.count('ptk.dedup.in_progress');
      return nack('inProgress', outcome.retryAfterMs);
    case 'waiting':
      return waiting(outcome.wait);
    case 'duplicate':
      return duplicateOf(parts, outcome.record, delivery);
    case 'conflict':
      parts.telemetry.count('ptk.dedup.conflicts');
      return deadLetter('conflict', evidence(parts, outcome.record, delivery), claim.key);
    case 'escalated':
    case 'exhausted':
      return deadLetter(outcome.kind === 'escalated' ? 'abandoned' : 'attempts', evidence(parts, outcome.record, delivery), claim.key);
  }
}

/** What a duplicate needs to know of the run before it. */
export type FirstRun = Pick<DedupRecord, 'messageId' | 'originId' | 'seqRef' | 'result' | 'firstSeenAtMs'>;

/** Counted; the first run's result is replayed, and a number of its own goes on, before the duplicate is acked. */
export function duplicateOf(parts: OutcomeParts, first: FirstRun, delivery: Delivery): Verdict | Promise<Verdict> {
  const { replay, telemetry } = parts;
  const kind = duplicateKind(first, delivery.claim);
  telemetry.count('ptk.dedup.duplicates', { kind });
  const { message, claim } = delivery;
  telemetry.log.debug({ key: claim.key, messageId: message.messageId, traceId: traceIdOf(message), kind }, 'duplicate');
  return replay || claim.seqRef ? afterPassingOn(parts, first, delivery) : ack('duplicate');
}

async function afterPassingOn(parts: OutcomeParts, first: FirstRun, delivery: Delivery): Promise<Verdict> {
  const { message, claim } = delivery;
  await parts.replay?.(message, { ...decodeResult(first.result), firstSeenAtMs: first.firstSeenAtMs });
  if (claim.seqRef && !isSameNumber(claim.seqRef, first.seqRef)) await parts.tombstones?.(tombstoneOf(message, claim.key, 'duplicate'));
  return ack('duplicate');
}

/** Field by field: Firestore gives the fields of a map back in any order. */
export const isSameNumber = (one: SequenceRef | null, other: SequenceRef | null): boolean =>
  one?.stream === other?.stream && one?.epoch === other?.epoch && one?.sequence === other?.sequence;

/** If a numbered message ends here, its tombstone goes on in its place, or the fifo consumer behind this one would wait for the number for ever. */
export async function numberPassedOn(pass: Pass, message: Message, verdict: Verdict): Promise<Verdict> {
  const dead = verdict.kind === 'deadLetter' ? verdict : undefined;
  const reason = dead?.reason ?? (verdict.reason === 'tombstone' ? message.attributes[attribute.tombstone] : undefined);
  const tombstone = reason === undefined ? undefined : tombstoneLeft(message, reason, dead?.key);
  if (tombstone) await pass(tombstone);
  return verdict;
}

/** Why a message under a known key is a dead letter, for `pubsub-toolkit redrive`; no payload. */
export type Evidence = {
  readonly consumer: string;
  readonly keyHash: string;
  readonly fingerprint: string;
  readonly stored: string;
  readonly firstSeenAt: string;
  /** Of a stream that was replayed: each round has a record of its own. */
  readonly round?: number | undefined;
};

function evidence({ consumer }: OutcomeParts, record: DedupRecord, { keyHash, claim, context }: Delivery): string {
  const firstSeenAt = new Date(record.firstSeenAtMs).toISOString();
  const found: Evidence = { consumer, keyHash, fingerprint: keptFingerprint(record, claim), stored: record.fingerprint, firstSeenAt };
  return JSON.stringify({ ...found, round: context.round || undefined });
}
