import { testPairwiseCellsOf } from './pairwise.ts';

testPairwiseCellsOf('postgres');
