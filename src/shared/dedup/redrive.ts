import type { Stored } from '../core/ports.ts';
import { type Content, type DedupRecord, formatFault, isReplaced, isSameContent } from './decide.ts';

/** What an operator says of a dead letter: let its message run, or hold what is stored for the truth. */
export type Redrive = 'accept-new' | 'keep-old';

export type RedriveDecision =
  /** Write this; then publish the message if it is to run. */
  | { readonly kind: 'write'; readonly write: DedupRecord; readonly runs: boolean }
  /** Nothing stands in its way: publish it. */
  | { readonly kind: 'publish' }
  /** As the operator wants it already. */
  | { readonly kind: 'settled' }
  | { readonly kind: 'busy'; readonly retryAfterMs: number }
  | { readonly kind: 'unreadable'; readonly found: string };

/**
 * Decides what a redrive writes about the message of a dead letter, so that doing it twice is doing it once:
 * `decideRedrive(await store.get(id), { runId, as: 'accept-new', fingerprint })`.
 */
export function decideRedrive(
  current: Stored<DedupRecord> | undefined,
  { runId, as, ...content }: Content & { readonly runId: string; readonly as: Redrive },
): RedriveDecision {
  if (!current) return { kind: as === 'accept-new' ? 'publish' : 'settled' };
  const hindrance = hindranceOf(current);
  if (hindrance) return hindrance;
  const { record } = current;
  const { fingerprint } = content;
  const isSame = isSameContent(record, content);
  const next = revised(record, runId);
  if (as === 'keep-old') {
    if (record.state !== 'running') return { kind: 'settled' };
    return { kind: 'write', write: { ...next, state: 'done' }, runs: false };
  }
  if (isSame && record.state === 'done') return { kind: 'settled' };
  if (record.state === 'failed') {
    if (isSame && record.attempts === 0) return { kind: 'publish' };
    // Nothing is done that it could replace, and what failed or was let through before may still come: whichever comes first runs.
    const supersedes = isReplaced(record, content) ? null : record.supersedes;
    return { kind: 'write', write: { ...next, attempts: 0, fingerprint, supersedes }, runs: true };
  }
  const supersedes = isSame ? record.supersedes : record.fingerprint;
  return { kind: 'write', write: { ...next, state: 'failed', attempts: 0, fingerprint, supersedes, result: null }, runs: true };
}

/**
 * Decides the same for a message that died of something else than its key, whose content nobody wrote down: its attempts begin anew. All else is left to
 * its consumer, who can tell a copy of what is done from another message, and ask what became of a run with effects outside.
 */
export function decideResend(current: Stored<DedupRecord> | undefined, runId: string): RedriveDecision {
  const hindrance = current && hindranceOf(current);
  if (hindrance) return hindrance;
  if (!current || current.record.state === 'done' || current.record.attempts === 0) return { kind: 'publish' };
  const { record } = current;
  // Its lease is over, and must not begin again by being written.
  const leaseMs = record.state === 'running' ? 0 : record.leaseMs;
  return { kind: 'write', write: { ...revised(record, runId), attempts: 0, leaseMs }, runs: true };
}

const revised = (record: DedupRecord, runId: string): DedupRecord => ({
  ...record,
  rev: record.rev + 1,
  runId,
  ...(record.givenUp && { givenUp: null }),
});

function hindranceOf({ record, writtenAtMs, nowMs }: Stored<DedupRecord>): RedriveDecision | undefined {
  const found = formatFault(record);
  if (found !== undefined) return { kind: 'unreadable', found };
  const leftMs = record.state === 'running' ? writtenAtMs + record.leaseMs - nowMs : 0;
  return leftMs > 0 ? { kind: 'busy', retryAfterMs: leftMs } : undefined;
}
