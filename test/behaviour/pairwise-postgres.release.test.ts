import { testSlowRowsOf } from './pairwise.ts';

testSlowRowsOf('postgres', 'release');
