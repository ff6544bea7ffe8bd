import { testAllCellsOf } from './all-cells.ts';

testAllCellsOf('firestore');
