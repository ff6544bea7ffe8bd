import { isDeadLetterId } from '../../shared/failures/dead-letters/decide.ts';
import {
  type DeadLetterSelection,
  selectionOf,
} from '../../shared/failures/dead-letters/filter.ts';
import { UsageError } from '../command-line/failure.ts';
import type { Invocation } from '../command-line/invocation.ts';

/** A group by its short id, or the dead letters that match a filter. */
export type Choice = { readonly groupId: string } | DeadLetterSelection;

export function checkedId(id: string): string {
  if (isDeadLetterId(id)) return id;
  throw new UsageError(
    `"${id}" is not a dead letter id; an id has 32 hex digits, as \`dead-letters list\` prints it. --key selects by key`,
  );
}

/**
 * @throws UsageError for flags that contradict each other, and for a change without any selection
 */
export function choiceOf({ verb, operands: [id], flags }: Invocation<'dead-letters'>): Choice {
  const { subscription, consumer, key, stream, reason, group } = flags;
  const given = {
    id: id === undefined ? id : checkedId(id),
    subscription,
    consumer,
    key,
    stream,
    reason,
  };
  const filter = {
    ...given,
    errorName: flags.error,
    errorCode: flags.code,
    state: flags.retrying ? ('retrying' as const) : undefined,
  };
  const isFiltered = Object.values(filter).some((value) => value !== undefined);
  if (flags.all && (isFiltered || group !== undefined))
    throw new UsageError('--all selects every dead letter, so it takes no id or filter');
  if (group !== undefined) {
    if (isFiltered)
      throw new UsageError('--group selects one group, so it takes no id or other filter');
    if (!/^[\da-f]{12}$/.test(group))
      throw new UsageError(
        `--group is "${group}"; it must have 12 hex digits, as \`dead-letters groups\` prints it`,
      );
    return { groupId: group };
  }
  if (verb !== 'list' && !isFiltered && !flags.all)
    throw new UsageError(`${verb} needs an id, --group, a filter or --all`);
  return selectionOf(`dead-letters ${verb}`, filter);
}
