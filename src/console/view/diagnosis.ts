import { lacksTextIn } from '../../operator/diagnosis/hidden-text.ts';
import type { Cause, Diagnosis } from '../../shared/core/diagnosis.ts';
import { failureLine, hiddenTextHint } from './failure.ts';
import { type Html, html, type Shown } from './html.ts';
import { replayCommands } from './order.ts';
import { distance, facts, prose } from './parts.ts';
import { diagnosisBadge } from './states.ts';

/** The CSS class that colours a diagnosis panel (`.why`). */
export const toneOf = ({
  level,
  state,
  cause,
  deadLetters,
}: Diagnosis): 'bad' | 'wait' | 'good' | 'plain' =>
  level === 'ok'
    ? cause === 'done' && !deadLetters
      ? 'good'
      : 'plain'
    : level === 'problem' && state !== 'retrying'
      ? 'bad'
      : 'wait';

const dueLabels: Partial<Record<Cause, string>> = {
  'handler-failed': 'Next attempt',
  'retry-requested': 'Next attempt',
  'publish-failed': 'Next attempt',
  unpublished: 'Next attempt',
  parked: 'Next sweep',
  'not-swept': 'Sweep was due',
};

/**
 * The contents of a diagnosis panel (`.why`): the summary, the advice, the error and the times.
 * @param nowMs the current time by the store's clock
 */
export function diagnosisOf(
  diagnosis: Diagnosis,
  nowMs: number,
  more: readonly (readonly [string, Shown])[] = [],
): Html {
  const { summary, advice, cause, failure, behind, sinceMs, dueAtMs, notChecked } = diagnosis;
  const rows = [
    ['Last error', failure && failureLine(failure)],
    [
      `Error at ${diagnosis.queuedBehind?.key ?? behind?.sequence}`,
      behind?.failure && failureLine(behind.failure),
    ],
    ['Since', sinceMs === undefined || sinceMs === dueAtMs ? undefined : distance(sinceMs, nowMs)],
    [dueLabels[cause] ?? 'Due', dueAtMs === undefined ? undefined : distance(dueAtMs, nowMs)],
    ...more,
  ] as const;
  return html`<p>${diagnosisBadge(diagnosis)} ${prose(summary)}</p>
${advice !== '' && html`<span class="hint">${prose(advice)}</span>`}${replayCommands(diagnosis.outOfOrder)}${[diagnosis, behind].some((one) => one && lacksTextIn(one)) && hiddenTextHint}${notCheckedHints(notChecked)}
${rows.some(([, value]) => value !== undefined) && facts(rows)}`;
}

export const notCheckedHints = (checks: Diagnosis['notChecked'] = []): readonly Html[] =>
  checks.map(({ what, why }) => html`<span class="hint">Not checked: ${what}: ${why}</span>`);
