import { errorCodeOf, textOf } from '../shared/core/errors.ts';
import type { Log } from '../shared/core/ports.ts';
import { type Caller, mayAct } from './guard.ts';
import { sections } from './sections.ts';
import { isAsking } from './view/confirm.ts';
import { html } from './view/html.ts';
import { pauseWarning } from './view/pause.ts';
import type { Action, ActionResult, View } from './view/view.ts';

const actions = new Map<string, Action>(
  sections.flatMap((section) => Object.entries(section.actions ?? {})),
);
const looks = new Map<string, Action>(
  sections.flatMap((section) => Object.entries(section.looks ?? {})),
);

const actionIn = (form: URLSearchParams): string => form.get('action') ?? '';

/** The actions that answer the field `ask` with a confirmation, and then change nothing. */
const asking = [
  'delay.reschedule',
  'fifo.resumeAll',
  'fifo.skipAll',
  'letters.discard',
  'letters.discardAll',
  'letters.import',
  'letters.retry',
  'letters.retryAll',
];

/** Whether the form only shows data or a confirmation. */
export const isRepeatable = (form: URLSearchParams): boolean =>
  looks.has(actionIn(form)) || (isAsking(form) && asking.includes(actionIn(form)));

/** The actions whose effect waits while their consumer is paused. */
const needingWorker = [
  'fifo.resume',
  'fifo.skip',
  'letters.retry',
  'message.retry',
  'message.retryAll',
];

/**
 * Whether the user may run the form's action. Actions that only show data need only read access.
 */
export const isAllowed = ({ access }: Caller, form: URLSearchParams): boolean =>
  looks.has(actionIn(form)) || mayAct(access, actionIn(form));

/** Whether the viewer may run all actions, some of them or none. */
export function permittedActions(view: Pick<View, 'may'>): 'all' | 'some' | 'none' {
  const { length } = [...actions.keys()].filter(view.may);
  return length === actions.size ? 'all' : length > 0 ? 'some' : 'none';
}

/** Runs the action of a form. */
export async function acted(view: View, form: URLSearchParams): Promise<ActionResult> {
  const act = actions.get(actionIn(form)) ?? looks.get(actionIn(form));
  if (!act) return { kind: 'refused', text: 'Unknown action.' };
  try {
    const outcome = await act(view, form);
    if (outcome.kind !== 'done' || !needingWorker.includes(actionIn(form))) return outcome;
    const paused = await pauseWarning(view, outcome.about?.consumer);
    return { ...outcome, text: html`${outcome.text}${paused}` };
  } catch (error) {
    const isOfForm = ['MALFORMED_MESSAGE', 'INVALID_SETTINGS'].includes(errorCodeOf(error) ?? '');
    if (isOfForm) return { kind: 'refused', text: `Nothing was changed: ${textOf(error)}.` };
    return {
      kind: 'refused',
      text: `The action failed and may be partly done. Check the state before you retry. ${textOf(error)}`,
    };
  }
}

/** Logs one line for each attempted action, whatever its outcome. */
export function noted(
  log: Log,
  { name }: Caller,
  form: URLSearchParams,
  { kind, about, text }: ActionResult,
): void {
  const asked = actionIn(form);
  const action = actions.has(asked) || looks.has(asked) ? asked : 'unknown';
  const reason = kind === 'refused' && typeof text === 'string' ? text : undefined;
  log[kind === 'refused' ? 'warn' : 'info'](
    { action, user: name, ...about, outcome: kind, reason },
    `console: ${action}`,
  );
}
