import { axes, type Cell, pairwiseCells } from './cells.ts';
import type { Row } from './row.ts';
import { rows, rowsOf } from './rows.ts';
import { testTable } from './table.ts';

/**
 * Runs the fast behaviour tests in those `pairwiseCells` configurations that use this store. Each
 * store has its own test file, so that the stores run in parallel.
 */
export function testPairwiseCellsOf(store: Cell['store']): void {
  for (const cell of pairwiseCells.filter((one) => one.store === store))
    testTable([cell], (row) => quickCellsOf(row).includes(cell));
}

/**
 * The configurations that take turns, instead of each running every test: Firestore or Redis, with
 * a transaction or a batch, but no stream. They take twice as long as those with Postgres, and each
 * of their settings also occurs in another configuration.
 */
const rotatingCells = pairwiseCells.filter(
  ({ store, order, transaction, batch }) =>
    store !== 'postgres' && order !== 'stream' && (transaction || batch),
);

/**
 * The configurations in which `npm test` runs a test case. A test case that applies everywhere runs
 * in only one of `rotatingCells`; `npm run test:search` adds the others.
 */
export function quickCellsOf(row: Row): Cell[] {
  if (row.tier) return [];
  if (row.where) return pairwiseCells.filter(row.where);
  const selected = rotatingCells[rows.indexOf(row) % rotatingCells.length];
  return pairwiseCells.filter((cell) => cell === selected || !rotatingCells.includes(cell));
}

/**
 * The test tier (`long` or `release`) in which a slow test case runs in this configuration, if any.
 * The test case runs in one of `pairwiseCells` in its own tier. The release tier repeats it on the
 * other database, unless it sets `usualStore`. Configurations with keys in Redis count as
 * Firestore, which holds their other records.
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
