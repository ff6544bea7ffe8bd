import { type Html, html, type Shown } from './html.ts';
import { button, type Deed, facts, form } from './parts.ts';
import type { ActionResult, View } from './view.ts';

/**
 * A button for an irreversible action. It adds the form field `ask`, which makes the action
 * validate the form and return a confirmation page instead of acting. That page does not refresh,
 * and posts the form again without `ask`.
 */
export const confirmButton = (
  view: Pick<View, 'may'>,
  deed: Deed,
  kind?: string,
): Html | undefined => button(view, { ...deed, fields: { ...deed.fields, ask: 'first' } }, kind);

export const isAsking = (posted: URLSearchParams): boolean => posted.has('ask');

export type Question = {
  readonly title: Shown;
  /** Labelled facts about what the action affects, from a fresh read. */
  readonly about: readonly (readonly [string, Shown])[];
  /** A table of the affected items. */
  readonly list?: Shown;
  readonly consequence: Shown;
  /** Shown between the consequence and the button. */
  readonly warning?: Shown;
  /** The label of the button that was pressed. */
  readonly label: string;
};

/** Builds a confirmation page, whose button posts the same fields again. */
export function question(
  posted: URLSearchParams,
  { title, about, list, consequence, warning, label }: Question,
): ActionResult {
  const { action = '', ask: _, ...fields } = Object.fromEntries(posted);
  const confirm = form({ action, label: `Confirm: ${label}`, fields }, 'danger');
  return {
    kind: 'question',
    text: html`<h1>${title}</h1>${facts(about)}${list}<p>${consequence}</p>${warning}${confirm}`,
  };
}
