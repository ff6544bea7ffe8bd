import type { Operator } from '../operator/operator.ts';
import { toDelivered } from '../runtime/context/message.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { invalid, ToolkitError, textOf } from '../shared/core/errors.ts';
import { shortName } from '../shared/core/names.ts';
import {
  type DeadLetterFilter,
  type DeadLetterSelection,
  explicitSelectionOf,
  selectionOf,
} from '../shared/failures/dead-letters/filter.ts';
import type { Toolkit } from './api.ts';
import { refuseUnknown } from './unknown-name.ts';

const unavailable = (error: unknown) =>
  Promise.reject(new ToolkitError('STORE_UNAVAILABLE', textOf(error), error));

/** Each argument is checked and copied before the store opens. */
export function deadLetterCallsOf<Transaction>(
  { storesDeadLetters, whileOpen, subscriptions }: Runtime<Transaction>,
  operator: Operator,
): Toolkit['deadLetters'] {
  const { deadLetters } = operator;
  const check = async (
    subscription: string | undefined,
    selection: DeadLetterSelection,
    purpose: 'read' | 'change',
  ) => {
    if (!(await storesDeadLetters().catch(unavailable)))
      throw invalid(
        'dead letters are not stored without a database: create a Firestore database and grant access to it, or use deadLetterTopic',
      );
    await deadLetters.checkProject(subscription, selection, purpose);
  };
  const changing = (name: 'retry' | 'discard') => async (idOrFilter: string | DeadLetterFilter) => {
    const selection = explicitSelectionOf(`deadLetters.${name}`, idOrFilter);
    const subscription = typeof idOrFilter === 'string' ? undefined : idOrFilter.subscription;
    return whileOpen(async () => {
      await check(subscription, selection, 'change');
      const count = await deadLetters.change(name, selection);
      const { query } = selection;
      // A subscription of this process may not have registered yet.
      const isOwn = [...subscriptions].some(
        (own) => shortName(own.name) === query.subscription || own.consumer === query.consumer,
      );
      if (count === 0 && !isOwn) await refuseUnknown(operator, query);
      return count;
    });
  };
  return {
    async *list(filter) {
      const selection = selectionOf('deadLetters.list', filter);
      await whileOpen(() => check(filter?.subscription, selection, 'read'));
      const letters = deadLetters.list(selection);
      for (;;) {
        const next = await whileOpen(() => letters.next());
        if (next.done) return;
        yield { ...next.value, message: toDelivered(next.value.message, next.value.key) };
      }
    },
    async count(filter) {
      const selection = selectionOf('deadLetters.count', filter);
      return whileOpen(async () => {
        await check(filter?.subscription, selection, 'read');
        return deadLetters.count(selection);
      });
    },
    retry: changing('retry'),
    discard: changing('discard'),
  };
}
