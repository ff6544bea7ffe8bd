import { firstIndex } from '../core/paging.ts';
import type { QueryPlan, Row } from './query-plan.ts';
import type { StoredDocument } from './values.ts';

/**
 * A collection's documents, kept sorted in a query's order so that the first rows are found without
 * a full sort.
 */
export type OrderIndex = ReturnType<typeof createOrderIndex>;

/** Rows are stored in blocks of about this size, so that an insert shifts few rows. */
const blockRows = 512;

export function createOrderIndex(
  { sortable, compare }: QueryPlan,
  documents: Iterable<StoredDocument>,
) {
  const rows = Array.from(documents, sortable).filter((row) => row !== undefined);
  const sorted = rows.sort(compare);
  const blocks: Row[][] = [];
  for (let at = 0; at < sorted.length; at += blockRows)
    blocks.push(sorted.slice(at, at + blockRows));

  /** The index of the block in which a row belongs. */
  const blockOf = (row: Row) =>
    Math.max(
      firstIndex(blocks, ([first]) => first !== undefined && compare(first, row) > 0) - 1,
      0,
    );
  const add = (row: Row) => {
    const at = blockOf(row);
    const block = blocks[at] ?? [];
    blocks[at] = block;
    const place = firstIndex(block, (other) => compare(other, row) > 0);
    block.splice(place, 0, row);
    if (block.length > 2 * blockRows) blocks.splice(at + 1, 0, block.splice(blockRows));
  };
  const remove = (row: Row) => {
    const at = blockOf(row);
    const block = blocks[at] ?? [];
    const place = firstIndex(block, (other) => compare(other, row) >= 0);
    block.splice(place, 1);
    if (block.length === 0) blocks.splice(at, 1);
  };
  return {
    replace(before: StoredDocument | undefined, after: StoredDocument | undefined): void {
      const [old, next] = [before && sortable(before), after && sortable(after)];
      if (old) remove(old);
      if (next) add(next);
    },
    /** Iterates in order over the documents inside the query's range. */
    *within(position: QueryPlan['position']): Iterable<StoredDocument> {
      const isReached = ({ document }: Row) => position(document) !== 'before';
      const first = firstIndex(blocks, (block) => isReached(block.at(-1) as Row));
      for (const block of blocks.slice(first))
        for (const { document } of block) {
          const where = position(document);
          if (where === 'behind') return;
          if (where === 'within') yield document;
        }
    },
  };
}
