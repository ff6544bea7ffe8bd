import { pairwiseCells } from './cells.ts';
import { testTable } from './table.ts';

testTable(pairwiseCells, ({ isLong }) => isLong === true);
