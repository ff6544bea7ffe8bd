import type { Stored } from '../core/ports.ts';
import {
  anyContent,
  type Content,
  type DedupRecord,
  isReplaced,
  isSameContent,
  leaseLeftMs,
  reopeningOf,
} from './decide.ts';
import { decodeRecord, type Unreadable } from './record.ts';

/**
 * An operator's decision on a dead letter: run its message (`accept-new`), or keep the stored
 * outcome (`keep-old`).
 */
export type Redrive = 'accept-new' | 'keep-old';

type RedriveDecision =
  /** Write the record, and then publish the message if `runs` is true. */
  | { readonly kind: 'write'; readonly write: DedupRecord; readonly runs: boolean }
  /** Publish the message; the record needs no change. */
  | { readonly kind: 'publish' }
  /** The record is already in the requested state. */
  | { readonly kind: 'settled' }
  | { readonly kind: 'busy'; readonly retryAfterMs: number }
  | Unreadable;

/**
 * Decides how a redrive changes the dedup record of a dead letter. The operation is idempotent:
 * `decideRedrive(await store.get(id), { runId, as: 'accept-new', fingerprint })`.
 */
export function decideRedrive(
  stored: Stored<DedupRecord> | undefined,
  { runId, as, ...content }: Content & { readonly runId: string; readonly as: Redrive },
): RedriveDecision {
  if (!stored) return { kind: as === 'accept-new' ? 'publish' : 'settled' };
  const record = freeRecordOf(stored);
  if ('kind' in record) return record;
  const { fingerprint } = content;
  const isSame = isSameContent(record, content);
  if (as === 'keep-old') {
    if (record.state !== 'running') return { kind: 'settled' };
    return { kind: 'write', write: { ...revised(record, runId), state: 'done' }, runs: false };
  }
  if (isSame && record.state === 'done') return { kind: 'settled' };
  const replay = isSame ? undefined : reopeningOf(record);
  // A cancelled replay restores `done` if `wasDone` is set, and the new message has not run.
  const next = {
    ...revised(record, runId),
    ...(replay && { replay: { ...replay, wasDone: false } }),
  };
  const hasFinishedRun = replay?.wasDone && !record.givenUp;
  if (record.state === 'failed' && !hasFinishedRun) {
    // Protection: a redrive resets the attempts of a message.
    if (isSame && record.attempts === 0) return { kind: 'publish' };
    // There is no finished run to replace. A failed or previously accepted message may still
    // arrive, and whichever arrives first runs.
    const supersedes = isReplaced(record, content) ? null : record.supersedes;
    return { kind: 'write', write: { ...next, attempts: 0, fingerprint, supersedes }, runs: true };
  }
  const supersedes = isSame ? record.supersedes : record.fingerprint;
  const replaced = { supersedes, ...(!isSame && formerSupersedesOf(record)) };
  return {
    kind: 'write',
    write: { ...next, state: 'failed', attempts: 0, fingerprint, ...replaced, result: null },
    runs: true,
  };
}

const maxFormerSupersedes = 20;

/** Without this list, a message that was replaced earlier could run again while the key is not done. */
const formerSupersedesOf = (record: DedupRecord): Partial<DedupRecord> =>
  record.supersedes || record.formerSupersedes
    ? { formerSupersedes: formerSupersedesWith(record, record.supersedes) }
    : {};

function formerSupersedesWith(record: DedupRecord, fingerprint: string | null): string[] {
  // A list without `supersedes` is left over from an expired record.
  const all = new Set(record.supersedes ? record.formerSupersedes : []);
  if (fingerprint) all.add(fingerprint);
  return [...all].slice(-maxFormerSupersedes);
}

/**
 * Like `decideRedrive`, for a dead letter that is unrelated to its key and has no recorded
 * fingerprint. Only the attempt count is reset. The consumer still detects duplicates and
 * conflicts, and reconciles runs with external side effects.
 */
export function decideResend(
  current: Stored<DedupRecord> | undefined,
  runId: string,
): RedriveDecision {
  const record = current && freeRecordOf(current);
  if (record && 'kind' in record) return record;
  if (!record || record.state === 'done' || record.attempts === 0) return { kind: 'publish' };
  // The write must not restart the expired lease.
  const leaseMs = record.state === 'running' ? 0 : record.leaseMs;
  return { kind: 'write', write: { ...revised(record, runId), attempts: 0, leaseMs }, runs: true };
}

/** A dead letter's reason, and the fingerprints in its evidence. */
interface RerunLetter {
  readonly reason: string;
  /** The fingerprint of its message. */
  readonly fingerprint?: string | undefined;
  /** The fingerprint that the dedup record had when the message became a dead letter. */
  readonly stored?: string | undefined;
}

/**
 * Decides the redrive or retry of a dead letter, which may name the fingerprint of its message. If
 * another message has an unfinished run, the decision must not make that message a duplicate,
 * because it has not been handled. The exception is the `abandoned` dead letter of that run,
 * because the operator decides on exactly that run.
 */
export function decideRerun(
  current: Stored<DedupRecord> | undefined,
  { reason, fingerprint, stored }: RerunLetter,
  { runId, as }: { readonly runId: string; readonly as: Redrive },
): RedriveDecision {
  if (!fingerprint) return decideResend(current, runId);
  const isOtherRun =
    current?.record.state === 'running' && !isSameContent(current.record, { fingerprint });
  if (isOtherRun && !(reason === 'abandoned' && stored === current.record.fingerprint)) {
    const record = freeRecordOf(current);
    if ('kind' in record) return record;
    if (as === 'keep-old') return { kind: 'settled' };
    if (reason === 'attempts') return decideResend(current, runId);
    if (!reopeningOf(record)?.wasDone) return displacing(record, fingerprint, runId);
  }
  return decideRedrive(current, { fingerprint, runId, as });
}

/**
 * Gives the key of a crashed run to an accepted conflict. Copies of the crashed message become
 * conflicts, so they are neither dropped nor repeated without an operator's decision.
 */
function displacing(record: DedupRecord, fingerprint: string, runId: string): RedriveDecision {
  const write: DedupRecord = {
    ...revised(record, runId),
    state: 'failed',
    attempts: 0,
    result: null,
    fingerprint,
    // Any value gives the conflict its own idempotency key, and this one matches no message.
    supersedes: (!isReplaced(record, { fingerprint }) && record.supersedes) || anyContent,
    formerSupersedes: formerSupersedesWith(record, record.fingerprint),
  };
  return { kind: 'write', write, runs: true };
}

const revised = (record: DedupRecord, runId: string): DedupRecord => ({
  ...record,
  rev: record.rev + 1,
  runId,
  ...(record.givenUp && { givenUp: null }),
});

/** The decoded record, or why an operator cannot change it. */
function freeRecordOf(stored: Stored<DedupRecord>): DedupRecord | RedriveDecision {
  const current = decodeRecord(stored);
  if ('found' in current) return current;
  const leftMs = leaseLeftMs(current);
  return leftMs > 0 ? { kind: 'busy', retryAfterMs: leftMs } : current.record;
}
