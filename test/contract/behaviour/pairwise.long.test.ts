import { pairwiseCells } from './cells.ts';
import { testTable } from './table.ts';

testTable(pairwiseCells, ({ tier }) => tier === 'long');
