import { allCells } from './cells.ts';
import { testTable } from './table.ts';

testTable(allCells.filter(({ store }) => store === 'redis'));
