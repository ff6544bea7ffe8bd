import type { DeadLetterSearch } from '../../operator/dead-letters/search.ts';
import type { Operator } from '../../operator/operator.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import { invalid } from '../../shared/core/errors.ts';
import type { CauseRange } from '../../shared/failures/dead-letters/causes.ts';
import type { DeadLetterSelection } from '../../shared/failures/dead-letters/filter.ts';
import type { Context, Invocation } from '../command-line/invocation.ts';
import type { Choice } from './input.ts';

export type Call = Invocation<'dead-letters'>;

/**
 * Validates the command line before any connection is opened. Returns a function that runs the verb
 * and resolves to the exit code.
 */
export type Runner = (
  call: Call,
  context: Context,
) => (operator: Operator, runtime: OpenRuntime) => Promise<number>;

export const missingIndex = () =>
  invalid('an index of ptk-dead-letters is missing or still being built; doctor prints the fix');

/**
 * Resolves a choice to the dead letters to act on; `undefined` if the group has no dead letters.
 */
export async function targetOf(
  search: DeadLetterSearch,
  choice: Choice,
): Promise<DeadLetterSelection | CauseRange | undefined> {
  if (!('groupId' in choice)) return choice;
  const range = await search.findGroup(choice.groupId);
  if (search.summary().lacksIndex) throw missingIndex();
  return range;
}
