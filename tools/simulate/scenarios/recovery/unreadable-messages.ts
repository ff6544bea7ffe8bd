import { type Checked, each } from '../../checks/guarantee.ts';
import { isCalm } from '../../engine/fault-plan.ts';
import { about, type Outcome } from './outcome.ts';

/** The previous release makes such a message a dead letter at once, so mixed runs are left out. */
export function keepsItsPlace({ plan, letters, attempts }: Outcome): Checked {
  const unreadable = plan.items.filter(({ stream, flaw }) => stream && flaw?.kind === 'schema');
  return each(plan.release ? [] : unreadable, ({ id }) => {
    // The retry of a dead letter runs outside its stream.
    const [first] = about(letters, id);
    if (first?.reason !== 'malformed') return false;
    const tried = about(attempts, id).filter(({ beganAtMs }) => beganAtMs <= first.atMs).length;
    const isAllowed =
      plan.setup.onPoison === 'deadLetter' && (!isCalm(plan) || tried >= plan.setup.attempts);
    return !isAllowed && `${id} could not be read, and lost its place after ${tried} attempts`;
  });
}
