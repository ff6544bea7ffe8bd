import { isReadable, settledGet } from '../core/records.ts';
import { isDeadLetterId, matches } from './decide.ts';
import type { DeadLetterSelection } from './filter.ts';
import type { DeadLetterInspection, GroupRange } from './inspection.ts';
import type { DeadLetterParts, LetterStoreParts } from './parts.ts';
import type { ListedDeadLetter } from './store.ts';

export const pageSize = 100;
/** The records of a page of a group are read at once, each within the store's timeout. */
const groupPageSize = 25;

/** Records of a later format are left to the version that wrote them. */
export async function* selected(
  parts: LetterStoreParts,
  { id, query }: DeadLetterSelection,
): AsyncGenerator<ListedDeadLetter> {
  if (id !== undefined) {
    const found = isDeadLetterId(id) ? await settledGet(parts, id) : undefined;
    if (found && isReadable(found.record) && matches(found.record, query)) yield { ...found, id };
    return;
  }
  for (let after: string | undefined; ; ) {
    const page = await parts.store.page(query, pageSize, after);
    yield* page.filter(({ record }) => isReadable(record));
    if (page.length < pageSize) return;
    after = page.at(-1)?.id;
  }
}

/**
 * The dead letters of a group, oldest first. One that changes while its page is read is left out.
 */
export async function* ofGroup(
  parts: DeadLetterParts,
  inspect: DeadLetterInspection,
  range: GroupRange,
): AsyncGenerator<ListedDeadLetter> {
  const queries = inspect.begin();
  for (let after: string | undefined; ; ) {
    const { rows, next } = await queries.deadLettersOfGroup(range, groupPageSize, after);
    const records = await Promise.all(rows.map(({ id }) => settledGet(parts, id)));
    yield* rows.flatMap(({ id, rev }, index) =>
      records[index]?.record.rev === rev ? { ...records[index], id } : [],
    );
    if (next === undefined) return;
    after = next;
  }
}
