import { hash } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import {
  isReadable,
  type ReadingParts,
  type StoreParts,
  settledGet,
  settledPut,
  versionOrAbsent,
} from '../core/records.ts';
import {
  acceptedKeyOf,
  type Content,
  type DedupRecord,
  isInForce,
  isSameContent,
} from './decide.ts';
import {
  acceptedRecord,
  decideRerun,
  outlastingRecord,
  type Redrive,
  type RedriveDecision,
  type RerunLetter,
} from './redrive.ts';

// A conflict that an operator accepts gets a dedup record of its own, beside that of its key
// (protocol 7.2). That record is the approval, so no other message can use it. Every function throws
// STORE_UNAVAILABLE.

type Found = Stored<DedupRecord> | undefined;

/** The dedup record that decides on a message. */
export type OwnRecord = {
  readonly id: string;
  readonly current: Found;
  readonly isAccepted: boolean;
};

/** The id of the accepted key's record, for the same consumer and round as `id` (**wire**). */
const acceptedIdOf = (id: string, key: string, fingerprint: string): string =>
  id.replace(`~${hash(key)}`, `~${hash(acceptedKeyOf(key, fingerprint))}`);

/** The key by which a tool finds a record. For an accepted conflict, that is its idempotency key. */
export function lookUpKeyOf(id: string, { key, fingerprint }: DedupRecord): string {
  // Tools list records without validating them.
  if (!fingerprint) return key;
  const accepted = acceptedKeyOf(key, fingerprint);
  return id.includes(`~${hash(accepted)}`) ? accepted : key;
}

/** Whether a key's record is of another message, so that this one may have a record of its own. */
export const isOfOther = ({ record }: Stored<DedupRecord>, content: Content): boolean =>
  isReadable(record) && !isSameContent(record, content);

/**
 * Finds a message's record. It reads only if the record of the key is of another message.
 * @param ofKey the record under `id`
 */
export async function ownRecordOf(
  read: (id: string) => Found | Promise<Found>,
  id: string,
  ofKey: Found,
  content: Content | undefined,
): Promise<OwnRecord> {
  if (ofKey && content && isOfOther(ofKey, content))
    for (const one of new Set([content.fingerprint, ...(content.formerFingerprints?.() ?? [])])) {
      const ownId = acceptedIdOf(id, ofKey.record.key, one);
      const current = await read(ownId);
      if (current && isInForce(current)) return { id: ownId, current, isAccepted: true };
    }
  return { id, current: ofKey, isAccepted: false };
}

/** @param id the id of the key's record */
export async function readOwnRecord(
  parts: ReadingParts<DedupRecord>,
  id: string,
  content: Content | undefined,
): Promise<OwnRecord & { readonly ofKey: Found }> {
  const ofKey = await settledGet(parts, id);
  return { ofKey, ...(await ownRecordOf((one) => settledGet(parts, one), id, ofKey, content)) };
}

type Rerun = {
  readonly as: Redrive;
  /** Finds the message's record if the dead letter names no fingerprint. */
  readonly content: Content | undefined;
  /** Whether the message's record must stay as it is. */
  readonly keeps?: (record: DedupRecord) => boolean;
  readonly dryRun?: boolean;
};

/**
 * Writes an operator's decision on a dead letter, unless the records already reflect it. Safe to
 * interrupt and to repeat.
 * @param id the id of the key's record
 */
export async function recordRerun(
  parts: StoreParts<DedupRecord>,
  id: string,
  letter: RerunLetter,
  { as, content, keeps, dryRun }: Rerun,
): Promise<Exclude<RedriveDecision, { kind: 'accept' | 'write' }>> {
  const put = async (at: string, write: DedupRecord | undefined, expected: Found) =>
    !write ||
    dryRun ||
    (await settledPut(parts, at, write, versionOrAbsent(expected), write.ttlMs)).kind === 'applied';
  for (;;) {
    const own = await readOwnRecord(parts, id, letter.content ?? content);
    const { ofKey, current } = own;
    if (current && keeps?.(current.record)) return { kind: 'publish' };
    const runId = parts.system.randomId();
    const decision = decideRerun(current, letter, { runId, as });
    const needsKey = own.isAccepted || decision.kind === 'accept';
    if (needsKey && ofKey && !(await put(id, outlastingRecord(ofKey, runId), ofKey))) continue;
    if (decision.kind === 'accept') {
      const { beside } = decision;
      const ownId = acceptedIdOf(id, beside.record.key, decision.fingerprint);
      const before = await settledGet(parts, ownId);
      const write = acceptedRecord(decision, before, runId);
      if (write && (await put(ownId, write, before))) return { kind: 'publish' };
    } else if (decision.kind !== 'write') return decision;
    else if (await put(own.id, decision.write, current))
      return { kind: decision.runs ? 'publish' : 'settled' };
  }
}
