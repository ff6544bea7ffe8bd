import { toDelivered } from '../runtime/context/message.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { invalid, ToolkitError, textOf } from '../shared/core/errors.ts';
import {
  type DeadLetterFilter,
  explicitSelectionOf,
  selectionOf,
} from '../shared/dead-letters/filter.ts';
import type { Toolkit } from './api.ts';

const unavailable = (error: unknown) =>
  Promise.reject(new ToolkitError('STORE_UNAVAILABLE', textOf(error), error));

/** Each argument is checked and copied before the store opens. */
export function deadLetterCallsOf<Transaction>({
  storesDeadLetters,
  deadLetterCommands,
  whileOpen,
}: Runtime<Transaction>): Toolkit['deadLetters'] {
  const open = async () => {
    if (await storesDeadLetters().catch(unavailable)) return deadLetterCommands();
    throw invalid(
      'dead letters are not stored without a database: create a Firestore database and grant access to it, or use deadLetterTopic',
    );
  };
  const changing = (name: 'retry' | 'discard') => async (idOrFilter: string | DeadLetterFilter) => {
    const selection = explicitSelectionOf(`deadLetters.${name}`, idOrFilter);
    return whileOpen(async () => (await open())[name](selection));
  };
  return {
    async *list(filter) {
      const selection = selectionOf('deadLetters.list', filter);
      const letters = (await whileOpen(open)).list(selection);
      for (;;) {
        const next = await whileOpen(() => letters.next());
        if (next.done) return;
        yield { ...next.value, message: toDelivered(next.value.message, next.value.key) };
      }
    },
    async count(filter) {
      const selection = selectionOf('deadLetters.count', filter);
      return whileOpen(async () => (await open()).count(selection));
    },
    retry: changing('retry'),
    discard: changing('discard'),
  };
}
