import { firstIndex } from '../core/paging.ts';
import type { QueryPlan, Row } from './query-plan.ts';
import type { StoredDocument } from './values.ts';

/**
 * The documents of a collection in the order of a query, so that its first rows are found without
 * sorting all.
 */
export type OrderIndex = {
  replace(before: StoredDocument | undefined, after: StoredDocument | undefined): void;
  /**
   * From the first one on that does not come before the result of the query, to the last one that
   * may be in it.
   */
  within(position: QueryPlan['position']): Iterable<StoredDocument>;
};

/** Rows stand in blocks, so that a new one moves few others. */
const blockRows = 512;

export function createOrderIndex(
  { sortable, compare }: QueryPlan,
  documents: Iterable<StoredDocument>,
): OrderIndex {
  const rows = Array.from(documents, sortable).filter((row) => row !== undefined);
  const sorted = rows.sort(compare);
  const blocks: Row[][] = [];
  for (let at = 0; at < sorted.length; at += blockRows)
    blocks.push(sorted.slice(at, at + blockRows));

  /** The block that has a row, or would have it. */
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
    replace(before, after) {
      const [old, next] = [before && sortable(before), after && sortable(after)];
      if (old) remove(old);
      if (next) add(next);
    },
    *within(position) {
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
