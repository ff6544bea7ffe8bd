import { testSlowRowsOf } from './pairwise.ts';

testSlowRowsOf('firestore', 'release');
