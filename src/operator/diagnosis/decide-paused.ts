import type { Cause } from '../../shared/core/diagnosis.ts';
import { redeliveryMs } from '../../shared/dedup/retrying.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import { pauseOf } from '../subscriptions/decide-pause.ts';
import type { Finding } from './describe.ts';
import type { ConsumerFacts } from './facts.ts';

/** @param subscriptions those of one consumer; a pause for all workers comes first */
export function pauseFactsOf(subscriptions: readonly RegisteredSubscription[]): ConsumerFacts {
  const pauses = subscriptions.flatMap((one) => pauseOf(one) ?? []);
  const resumed = subscriptions.flatMap(({ resumedAtMs }) => resumedAtMs ?? []);
  return {
    pause: pauses.find(({ sinceMs }) => sinceMs !== undefined) ?? pauses[0],
    resumedAtMs: resumed.length > 0 ? Math.max(...resumed) : undefined,
  };
}

/** Work that became due during a pause is not overdue until the workers have had time for it. */
function afterPause(finding: Finding, resumedForMs: number): Finding {
  const { cause, action, isStalled } = finding;
  if (resumedForMs >= redeliveryMs) return finding;
  if (cause === 'not-swept')
    return { ...finding, cause: action ? 'parked' : 'undelivered', level: 'waiting' };
  if (!isStalled) return finding;
  return {
    ...finding,
    isStalled: false,
    level: cause === 'handler-failed' ? 'problem' : 'waiting',
  };
}

/** A pause looks like each of these: nothing is delivered, swept or retried. */
const explainedByPause: ReadonlySet<Cause> = new Set([
  'undelivered',
  'replaying',
  'parked',
  'not-swept',
  'not-delivered',
  'never-published',
  'publisher-unseen',
  'filtered',
  'set-aside',
  'epoch-ending',
  'retry-requested',
  'process-died',
]);

/** Corrects a finding that was made without regard to a pause. Other problems stay problems. */
export function withPauses(
  finding: Finding,
  { pause: paused, resumedAtMs, nowMs }: ConsumerFacts & { readonly nowMs: number },
): Finding {
  if (!paused)
    return resumedAtMs === undefined ? finding : afterPause(finding, nowMs - resumedAtMs);
  const { cause, level, isStream, sequence, epoch, attempts, failure, deadLetter } = finding;
  if (level === 'ok' && !isStream) return finding;
  const { subscription, sinceMs } = paused;
  const pause = { subscription, ...(sinceMs !== undefined && { sinceMs }) };
  const action = sinceMs === undefined ? undefined : 'resume-subscription';
  if (cause === 'handler-failed' || cause === 'publish-failed')
    return { ...finding, pause, action, isStalled: false, dueAtMs: undefined };
  // A message behind the head of its stream shows what holds up that head.
  if (!explainedByPause.has(cause) || finding.behind?.level === 'problem')
    return { ...finding, pause };
  const about = { sequence, epoch, attempts, failure, deadLetter, sinceMs };
  return { ...about, cause: 'paused', level: 'waiting', pause, action };
}
