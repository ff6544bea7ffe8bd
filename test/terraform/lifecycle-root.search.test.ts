import { rootCases } from './cases.ts';
import { testLifecycles } from './lifecycle.ts';

testLifecycles(rootCases);
