import { type Cell, pairwiseCells } from './cells.ts';
import { testTable } from './table.ts';

/**
 * Tests the quick rows in the pairwise cells of a store. Each store has its own test file, so that
 * the stores run in parallel.
 */
export function testPairwiseCellsOf(store: Cell['store']): void {
  testTable(
    pairwiseCells.filter((cell) => cell.store === store),
    ({ tier }) => tier === undefined,
  );
}
