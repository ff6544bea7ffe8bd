import { isReadable, settledGet } from '../../core/records.ts';
import { type CauseRange, scanPageSize } from './causes.ts';
import { isDeadLetterId, matches } from './decide.ts';
import { type Search, searchesFor } from './decide-search.ts';
import type { DeadLetterSelection } from './filter.ts';
import { hasCause } from './group-key.ts';
import type { DeadLetterInspection } from './inspection.ts';
import type { DeadLetterParts, LetterStoreParts } from './parts.ts';
import type { DeadLetterRecord, ListedDeadLetter } from './store.ts';

export const pageSize = 100;
/** So many records of a group are read at once, each within the store's timeout. */
const recordsAtOnce = 25;

/** Records of a later format are left to the version that wrote them. */
export async function* selected(
  parts: LetterStoreParts,
  { id, query }: DeadLetterSelection,
): AsyncGenerator<ListedDeadLetter> {
  const searches = searchesFor(query);
  if (id === undefined) {
    for (const search of searches) yield* searched(parts, search);
    return;
  }
  const found = isDeadLetterId(id) ? await settledGet(parts, id) : undefined;
  if (found && searches.some((search) => isFound(found.record, search))) yield { ...found, id };
}

const isFound = (record: DeadLetterRecord, { query, accepts }: Search): boolean =>
  isReadable(record) && matches(record, query) && accepts?.(record) !== false;

async function* searched(
  { store }: LetterStoreParts,
  { query, accepts }: Search,
): AsyncGenerator<ListedDeadLetter> {
  for (let after: string | undefined; ; ) {
    const page = await store.page(query, pageSize, after);
    yield* page.filter(({ record }) => isReadable(record) && accepts?.(record) !== false);
    if (page.length < pageSize) return;
    after = page.at(-1)?.id;
  }
}

export async function countSelected(
  parts: LetterStoreParts,
  selection: DeadLetterSelection,
): Promise<number> {
  if (selection.id !== undefined) return Number(!(await selected(parts, selection).next()).done);
  let count = 0;
  for (const search of searchesFor(selection.query))
    if (search.accepts) for await (const _ of searched(parts, search)) count += 1;
    else count += await parts.store.count(search.query);
  return count;
}

/**
 * The dead letters of a group, oldest first. One that changes while its page is read is left out.
 */
export async function* ofGroup(
  parts: DeadLetterParts,
  inspect: DeadLetterInspection,
  range: CauseRange,
): AsyncGenerator<ListedDeadLetter> {
  const queries = inspect.begin();
  for (let after: string | undefined; ; ) {
    const { rows, next } = await queries.deadLettersOfGroup(range, scanPageSize, after);
    for (const left = rows.filter((row) => hasCause(row, range.cause)); left.length > 0; ) {
      const some = left.splice(0, recordsAtOnce);
      const records = await Promise.all(some.map(({ id }) => settledGet(parts, id)));
      yield* some.flatMap(({ id, rev }, index) =>
        records[index]?.record.rev === rev ? { ...records[index], id } : [],
      );
    }
    if (next === undefined) return;
    after = next;
  }
}
