import type { Diagnosis, WaitState } from '../../shared/core/diagnosis.ts';
import { type Html, html } from './html.ts';

/** The states of a diagnosis, plus the states that apply only to a sequence number. */
export type ShownState = WaitState | 'parked' | 'skipped' | 'paused' | End;

/** How a publisher or an operator can end a message. */
const ends = ['cancelled', 'discarded', 'redriven', 'erased'] as const;
type End = (typeof ends)[number];

export const isEnd = (cause: Diagnosis['cause']): cause is End => ends.some((end) => end === cause);

export const meanings: Readonly<Record<ShownState, string>> = {
  running: 'a handler is working on it',
  retrying: 'failed, and will be retried',
  delayed: 'waiting for its due time',
  pending: 'on its way to a handler',
  parked: 'stored until its turn in the stream',
  paused: 'waits until the subscription is resumed',
  missing: 'not delivered',
  blocked: 'stopped, and needs attention',
  hung: 'its handler has not finished',
  dead: 'a dead letter',
  done: 'handled',
  skipped: 'not handled',
  cancelled: 'cancelled or replaced before it was due',
  discarded: 'a dead letter that was discarded',
  redriven: 'a dead letter that was published again',
  erased: 'removed by an erasure',
  unknown: 'nothing is stored',
};

/**
 * Renders a state as a word, a symbol and a colour. A problem's badge is filled, and has a warning
 * symbol unless the message is retried automatically.
 */
export const stateBadge = (
  state: ShownState,
  { label, isProblem }: { readonly label?: string; readonly isProblem?: boolean } = {},
): Html =>
  html`<span class="state ${state}${isProblem && (state === 'retrying' ? ' urgent' : ' bad')}" title="${label === undefined && meanings[state]}">${label ?? (state === 'dead' ? 'dead letter' : state)}</span>`;

/** Labels for the causes that are more informative than their state. */
const causeLabels: Partial<Record<Diagnosis['cause'], string>> = {
  skipped: 'skipped',
  cancelled: 'cancelled',
  discarded: 'discarded',
  redriven: 'redriven',
  erased: 'erased',
  'process-died': 'process died',
  releasing: 'releasing',
  overdue: 'overdue',
  'release-failed': 'release failed',
  'queue-stopped': 'queue stopped',
  'queue-purged': 'task missing',
  unpublished: 'unpublished',
  parked: 'parked',
  replaying: 'replaying',
  'refused-by-topic': 'refused',
  diverted: 'diverted',
  'set-aside': 'set aside',
};

export function diagnosisBadge({
  state,
  cause,
  level,
  queuedBehind,
  deadLetters,
}: Pick<Diagnosis, 'state' | 'cause' | 'level' | 'queuedBehind' | 'deadLetters'>): Html {
  if (state === 'done' && deadLetters) return stateBadge('dead', { label: 'has dead letters' });
  const label = queuedBehind ? 'queued' : causeLabels[cause];
  const shown =
    state === 'done' && cause !== 'done' ? 'skipped' : cause === 'paused' ? cause : state;
  return stateBadge(shown, { ...(label && { label }), isProblem: level === 'problem' });
}

export const legend = (states: readonly ShownState[]): Html =>
  html`<p class="legend">${states.map((state) => html`<span>${stateBadge(state)} ${meanings[state]}</span>`)}</p>`;
