import type { Telemetry } from '../core/delivery.ts';
import { fittingKey, hash, type Message, traceIdOf } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import { type Claim, type DedupRecord, decideInbox, type InboxDecision } from './decide.ts';

/** A run that only shadow mode allows. Its idempotency key is new: under the first run's key, what it sends would be dropped or refused. */
export type Shadowed = { readonly reason: 'duplicate' | 'conflict'; readonly idempotencyKey: string };

export const isCaught = <Decision extends { readonly kind: string }>(
  decision: Decision,
): decision is Extract<Decision, { kind: Shadowed['reason'] }> => decision.kind === 'duplicate' || decision.kind === 'conflict';

/** `decideInbox`, but in shadow mode a duplicate or a conflict runs too. The record keeps the first message's content, and gets this run's id. */
export function decideInShadow(
  current: Stored<DedupRecord> | undefined,
  claim: Claim,
  isShadow: boolean | undefined,
): InboxDecision & { readonly shadowed?: Shadowed } {
  const decision = decideInbox(current, claim);
  if (!isShadow || !isCaught(decision)) return decision;
  const { record, kind: reason } = decision;
  const write = { ...record, rev: record.rev + 1, runId: claim.runId };
  return { kind: 'run', write, shadowed: { reason, idempotencyKey: fittingKey(`${claim.key}~${hash(claim.runId).slice(0, 16)}`) } };
}

export function reportShadowed({ count, log }: Telemetry, { reason }: Shadowed, key: string, message: Message): void {
  count('ptk.dedup.shadowed', { reason });
  log.info({ key, messageId: message.messageId, traceId: traceIdOf(message), reason }, 'would not have run');
}
