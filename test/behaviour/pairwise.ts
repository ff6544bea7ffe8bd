import { axes, type Cell, pairwiseCells } from './cells.ts';
import type { Row } from './row.ts';
import { rows, rowsOf } from './rows.ts';
import { testTable } from './table.ts';

/**
 * Tests the quick rows in the pairwise cells of a store. Each store has its own test file, so that
 * the stores run in parallel.
 */
export function testPairwiseCellsOf(store: Cell['store']): void {
  for (const cell of pairwiseCells.filter((one) => one.store === store))
    testTable([cell], (row) => quickCellsOf(row).includes(cell));
}

/**
 * The cells of Firestore and Redis that have a transaction or a batch, but no stream. They cost
 * twice as much as the cells of Postgres, and each of their values also occurs in another cell.
 */
const rotatingCells = pairwiseCells.filter(
  ({ store, order, transaction, batch }) =>
    store !== 'postgres' && order !== 'stream' && (transaction || batch),
);

/**
 * The cells in which `npm test` runs a row. A row that applies to every cell runs in only one of
 * the rotating cells, and a search adds the others.
 */
export function quickCellsOf(row: Row): Cell[] {
  if (row.tier) return [];
  if (row.where) return pairwiseCells.filter(row.where);
  const selected = rotatingCells[rows.indexOf(row) % rotatingCells.length];
  return pairwiseCells.filter((cell) => cell === selected || !rotatingCells.includes(cell));
}

/**
 * The tier in which a slow row runs in a cell, if any. The row runs in one pairwise cell in its own
 * tier. The release tier repeats the row in a cell of the other database, unless the row has a
 * `usualStore`. Cells with keys in Redis count as Firestore, which holds their other records.
 */
function tierOfRun(row: Row, cell: Cell): Row['tier'] {
  const index = rows.indexOf(row);
  const sampled = axes.store.flatMap((store) => {
    const cells = pairwiseCells.filter((one) => one.store === store && rowsOf(one).includes(row));
    return cells[index % cells.length] ?? [];
  });
  if (!row.tier || !sampled.includes(cell)) return undefined;
  if (row.usualStore) return cell.store === row.usualStore ? row.tier : undefined;
  const first = sampled[Math.floor(index / axes.store.length) % sampled.length];
  if (cell === first) return row.tier;
  return cell.store === (first?.store === 'postgres' ? 'firestore' : 'postgres')
    ? 'release'
    : undefined;
}

export function testSlowRowsOf(store: Cell['store'], tier: NonNullable<Row['tier']>): void {
  for (const cell of pairwiseCells.filter((one) => one.store === store)) {
    const isSelected = (row: Row) => tierOfRun(row, cell) === tier;
    if (rows.some(isSelected)) testTable([cell], isSelected);
  }
}
