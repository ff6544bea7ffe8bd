import { testPairwiseCellsOf } from './pairwise.ts';

testPairwiseCellsOf('redis');
