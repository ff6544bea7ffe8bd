import { testAllCellsOf } from './all-cells.ts';

testAllCellsOf('redis');
