import { testSlowRowsOf } from './pairwise.ts';

testSlowRowsOf('redis', 'release');
