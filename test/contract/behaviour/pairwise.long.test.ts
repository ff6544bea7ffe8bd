import { type Cell, pairwiseCells } from './cells.ts';
import type { Row } from './row.ts';
import { rows, rowsOf } from './rows.ts';
import { testTable } from './table.ts';

/** A slow row runs in one pairwise cell of each store. The search tier runs it in every cell. */
function isSampled(row: Row, cell: Cell): boolean {
  const candidates = pairwiseCells.filter(
    (other) => other.store === cell.store && rowsOf(other).includes(row),
  );
  return candidates[rows.indexOf(row) % candidates.length] === cell;
}

for (const cell of pairwiseCells)
  testTable([cell], (row) => row.tier === 'long' && isSampled(row, cell));
