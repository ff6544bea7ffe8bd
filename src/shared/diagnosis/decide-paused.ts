import type { Cause } from '../core/diagnosis.ts';
import type { Pause } from '../services/decide-pause.ts';
import type { Finding } from './describe.ts';

/** A pause looks like each of these: nothing is delivered, swept or retried. */
const explainedByPause: ReadonlySet<Cause> = new Set([
  'undelivered',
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
export function whilePaused(finding: Finding, paused: Pause | undefined): Finding {
  const { cause, level, isStream, sequence, epoch, attempts, failure, deadLetter } = finding;
  if (!paused || (level === 'ok' && !isStream)) return finding;
  const { subscription, sinceMs } = paused;
  const pause = { subscription, ...(sinceMs !== undefined && { sinceMs }) };
  const action = sinceMs === undefined ? undefined : 'resume-subscription';
  if (cause === 'handler-failed')
    return { ...finding, pause, action, isStalled: false, dueAtMs: undefined };
  // A message behind the head of its stream shows what holds up that head.
  if (!explainedByPause.has(cause) || finding.behind?.level === 'problem')
    return { ...finding, pause };
  const about = { sequence, epoch, attempts, failure, deadLetter, sinceMs };
  return { ...about, cause: 'paused', level: 'waiting', pause, action };
}
