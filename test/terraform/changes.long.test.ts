import { sampleOfRefusals, testRefusedChanges } from './changes.ts';

testRefusedChanges(sampleOfRefusals);
