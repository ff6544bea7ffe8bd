import { sampleOfMistakes, testBadInput } from './bad-input.ts';

testBadInput(sampleOfMistakes);
