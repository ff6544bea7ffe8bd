import { exampleCases } from './cases.ts';
import { testLifecycles } from './lifecycle.ts';

testLifecycles(exampleCases);
