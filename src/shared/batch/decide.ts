import { type Context, verdictOf, verdictOfError } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import type { Result } from '../core/result.ts';
import { type Claim, type DedupRecord, decideInbox, type InboxDecision } from '../dedup/decide.ts';
import { perMessageIn } from './verdicts.ts';

/** `isAlone`: it is handled in a call of its own. `line`: the same object for consecutive messages of one stream. */
export type Sortable = { readonly isAlone: boolean; readonly line?: object | undefined };

/** Consecutive messages of one stream, or one message without a stream. `isDue`: they wait no longer for a full batch. */
export type Waiting<Entry> = { readonly entries: readonly Entry[]; readonly isDue: boolean };

/**
 * The next batch; empty if it should fill further. Messages of one stream stay together and in order.
 * @param waiting the oldest first, and none of a stream that has messages in a running batch
 */
export function decideBatch<Entry extends Sortable>(waiting: readonly Waiting<Entry>[], size: number): Entry[] {
  const batch: Entry[] = [];
  let isDue = false;
  for (const { entries, isDue: isLate } of waiting) {
    const alone = entries.findIndex(({ isAlone }) => isAlone);
    if (alone === 0 && batch.length === 0) return entries.slice(0, 1);
    batch.push(...(alone === -1 ? entries : entries.slice(0, alone)));
    isDue ||= isLate || alone !== -1;
    // Protection: a batch never exceeds its size.
    if (batch.length >= size) return batch.slice(0, size);
  }
  return isDue ? batch : [];
}

const verdictIn = (result: Result) => (result.status === 'fulfilled' ? verdictOf(result.value) : verdictOfError(result.reason));

/**
 * Decides what a handler's result means for its batch. `split`: the result would use up an attempt or create a dead letter, and the faulty
 * message is unknown. `each`: the result uses no attempt (a requested retry, for example) and applies to every message, or each message has its own.
 */
export function decideResult(result: Result): 'done' | 'split' | 'each' {
  if (perMessageIn(result)) return 'each';
  const verdict = verdictIn(result);
  if (verdict.kind === 'ack') return 'done';
  return verdict.kind === 'deadLetter' || verdict.reason === 'failed' ? 'split' : 'each';
}

/**
 * The entries that leave a shared transaction after its rollback, each with the result to record. A message whose own result is a failure or a dead
 * letter gets none, and runs again alone: the rolled-back work of another message may have caused that result.
 * @param entries those that the handler received
 */
export function resultsToRecord<Entry extends Sortable>(entries: readonly Entry[], result: Result): [Entry, Result | undefined][] {
  const own = perMessageIn(result);
  if (!own) return entries.map((entry) => [entry, result]);
  const results = new Map(entries.map((entry, index) => [entry, own[index] ?? result]));
  const meaningOf = (entry: Entry) => decideResult(results.get(entry) ?? result);
  const unsuccessful = entries.filter((entry) => meaningOf(entry) !== 'done');
  return headsOf(unsuccessful).map((entry) => [entry, meaningOf(entry) === 'each' ? results.get(entry) : undefined]);
}

/** Whether a message succeeded although an earlier message of its stream must run again. */
export function isOvertaking(entries: readonly Sortable[], results: readonly Result[]): boolean {
  const postponed = new Set<object | undefined>();
  return results.some((result, index) => {
    const [{ kind }, line] = [verdictIn(result), entries[index]?.line];
    if (line && kind === 'nack') postponed.add(line);
    return kind === 'ack' && postponed.has(line);
  });
}

/** The entries that can share a transaction now. Excludes entries that must run alone and any that follow them in a stream. */
export function jointOf<Entry extends Sortable>(entries: readonly Entry[]): Entry[] {
  const held = new Set<object>();
  return entries.filter((entry) => {
    if (entry.isAlone) held.add(entry.line ?? entry);
    return !held.has(entry.line ?? entry);
  });
}

/** The entries that have no earlier one in their stream. */
export function headsOf<Entry extends Sortable>(entries: readonly Entry[]): Entry[] {
  const heads = new Map<object, Entry>();
  for (const entry of entries) if (!heads.has(entry.line ?? entry)) heads.set(entry.line ?? entry, entry);
  return [...heads.values()];
}

/**
 * Whether a message may have failed without a trace in its dedup record: a crash rolls a shared transaction back. Pub/Sub counts deliveries only under
 * a dead-letter policy. One redelivery is common, for example after a deployment.
 */
export const isSuspect = (
  { deliveryAttempt = 1 }: Pick<Message, 'deliveryAttempt'>,
  { failures = 0 }: Pick<Context, 'failures'>,
): boolean => deliveryAttempt > 2 || failures > 0;

export type JoinDecision = Extract<InboxDecision, { kind: 'run' | 'duplicate' | 'committed' }> | { readonly kind: 'alone' };

/**
 * A shared transaction takes new messages and duplicates. One that has failed before, conflicts or must wait is left to a transaction of its own,
 * as is a duplicate in shadow mode, which runs.
 */
export function decideJoin(marker: Stored<DedupRecord> | undefined, claim: Claim, isShadow = false): JoinDecision {
  // Protection: a batch in a transaction excludes duplicates.
  const decision = decideInbox(marker, claim);
  if (decision.kind === 'committed' || (decision.kind === 'duplicate' && !isShadow)) return decision;
  const hasFailed = marker !== undefined && marker.record.state !== 'done' && marker.record.attempts > 0;
  return decision.kind === 'run' && !hasFailed ? decision : { kind: 'alone' };
}
