import { otherMistakes, testBadInput } from './bad-input.ts';

testBadInput(otherMistakes);
