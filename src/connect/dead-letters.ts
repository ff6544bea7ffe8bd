import { checkDeadLetterProject } from '../operator/subscriptions/projects.ts';
import { toDelivered } from '../runtime/context/message.ts';
import type { Runtime } from '../runtime/runtime.ts';
import { invalid, ToolkitError, textOf } from '../shared/core/errors.ts';
import {
  type DeadLetterFilter,
  type DeadLetterSelection,
  explicitSelectionOf,
  selectionOf,
} from '../shared/failures/dead-letters/filter.ts';
import type { Toolkit } from './api.ts';
import { warnIfUnknown } from './unknown-name.ts';

const unavailable = (error: unknown) =>
  Promise.reject(new ToolkitError('STORE_UNAVAILABLE', textOf(error), error));

/** Each argument is checked and copied before the store opens. */
export function deadLetterCallsOf<Transaction>(
  runtime: Runtime<Transaction>,
): Toolkit['deadLetters'] {
  const { storesDeadLetters, deadLetterCommands, whileOpen } = runtime;
  const open = async (
    subscription: string | undefined,
    selection: DeadLetterSelection,
    purpose: 'read' | 'change',
  ) => {
    if (!(await storesDeadLetters().catch(unavailable)))
      throw invalid(
        'dead letters are not stored without a database: create a Firestore database and grant access to it, or use deadLetterTopic',
      );
    await checkDeadLetterProject(runtime, subscription, selection, purpose);
    if (purpose === 'change') await warnIfUnknown(runtime, selection.query);
    return deadLetterCommands();
  };
  const changing = (name: 'retry' | 'discard') => async (idOrFilter: string | DeadLetterFilter) => {
    const selection = explicitSelectionOf(`deadLetters.${name}`, idOrFilter);
    const subscription = typeof idOrFilter === 'string' ? undefined : idOrFilter.subscription;
    return whileOpen(async () => (await open(subscription, selection, 'change'))[name](selection));
  };
  return {
    async *list(filter) {
      const selection = selectionOf('deadLetters.list', filter);
      const commands = await whileOpen(() => open(filter?.subscription, selection, 'read'));
      const letters = commands.list(selection);
      for (;;) {
        const next = await whileOpen(() => letters.next());
        if (next.done) return;
        yield { ...next.value, message: toDelivered(next.value.message, next.value.key) };
      }
    },
    async count(filter) {
      const selection = selectionOf('deadLetters.count', filter);
      return whileOpen(async () =>
        (await open(filter?.subscription, selection, 'read')).count(selection),
      );
    },
    retry: changing('retry'),
    discard: changing('discard'),
  };
}
