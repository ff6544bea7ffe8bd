import { axes } from './cells.ts';
import { testSlowRowsOf } from './pairwise.ts';

for (const store of axes.store) testSlowRowsOf(store, 'long');
