import type { Action, Outcome } from '../view/view.ts';

const mostKept = 1_000;

/**
 * Does what a form asks for once: sent again, by a second click or a reload, it hears what became of it. The form has an id of its own in the field `form`; one
 * without it is done each time.
 */
export function oncePerForm(act: Action): Action {
  const outcomes = new Map<string, Promise<Outcome>>();
  return async (view, form) => {
    const id = form.get('form') ?? '';
    if (id === '') return act(view, form);
    const before = outcomes.get(id);
    if (before !== undefined) return { ...(await before), kind: 'nothing' };
    const acting = act(view, form);
    outcomes.set(id, acting);
    const [oldest = ''] = outcomes.keys();
    if (outcomes.size > mostKept) outcomes.delete(oldest);
    const outcome = await acting.catch((error: unknown) => {
      outcomes.delete(id);
      throw error;
    });
    // Nothing was changed, and another try may be let through.
    if (outcome.kind === 'refused') outcomes.delete(id);
    return outcome;
  };
}
