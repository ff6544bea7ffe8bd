import { BoundedCache } from '../../shared/core/bounded-cache.ts';
import { isAsking } from '../view/confirm.ts';
import type { Action, ActionResult } from '../view/view.ts';

const mostKept = 1_000;

/**
 * Wraps an action so that it runs once for each nonce in the form field `form`. A second click
 * gets the first outcome. A form without a nonce runs every time.
 */
export function oncePerForm(act: Action): Action {
  const outcomes = new BoundedCache<string, Promise<ActionResult>>(mostKept);
  return async (view, form) => {
    const id = form.get('form') ?? '';
    if (id === '' || isAsking(form)) return act(view, form);
    const before = outcomes.get(id);
    if (before !== undefined) return { ...(await before), kind: 'nothing' };
    const acting = act(view, form);
    outcomes.set(id, acting);
    const outcome = await acting.catch((error: unknown) => {
      outcomes.delete(id);
      throw error;
    });
    // Nothing was changed, so the form may be sent again.
    if (outcome.kind === 'refused' || outcome.kind === 'question') outcomes.delete(id);
    return outcome;
  };
}
