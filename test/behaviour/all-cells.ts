import { seed } from '../support/runner/seed.ts';
import { alternatingCells, type Cell, pairwiseCells, titleOf } from './cells.ts';
import { crashRows } from './rows/crashes.ts';
import { testTable } from './table.ts';

/**
 * Tests every cell of a store. Each crash starts a process, which takes seconds, so those rows run
 * in the pairwise cells and in a twelfth of the others, which `TEST_SEED` selects.
 */
export function testAllCellsOf(store: Cell['store']): void {
  const pairwise = pairwiseCells.map(titleOf);
  const cells = alternatingCells(seed).filter((cell) => cell.store === store);
  for (const [index, cell] of cells.entries()) {
    const hasCrashes = pairwise.includes(titleOf(cell)) || (index + seed) % 12 === 0;
    testTable([cell], (row) => hasCrashes || !crashRows.includes(row));
  }
}
