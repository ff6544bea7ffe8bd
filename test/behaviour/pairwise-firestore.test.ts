import { testPairwiseCellsOf } from './pairwise.ts';

testPairwiseCellsOf('firestore');
