import { seed } from '../support/runner/seed.ts';
import { alternatingCells, type Cell, pairwiseCells, titleOf } from './cells.ts';
import { crashRows } from './rows/crashes.ts';
import { testTable } from './table.ts';

/**
 * Runs the behaviour tests in every configuration (`Cell`) of a store. The crash tests start
 * processes, which takes seconds, so they run only in `pairwiseCells` and in a twelfth of the other
 * configurations, which `TEST_SEED` selects.
 */
export function testAllCellsOf(store: Cell['store']): void {
  const pairwise = pairwiseCells.map(titleOf);
  const cells = alternatingCells(seed).filter((cell) => cell.store === store);
  for (const [index, cell] of cells.entries()) {
    const hasCrashes = pairwise.includes(titleOf(cell)) || (index + seed) % 12 === 0;
    testTable([cell], (row) => hasCrashes || !crashRows.includes(row));
  }
}
