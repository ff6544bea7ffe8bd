import { TestRunner } from 'vitest';

/**
 * Ends the test that asks for it: counted as not run, and the reason is told at the end of the run.
 */
export function endNotRun(reason: string): never {
  const test = TestRunner.getCurrentTest();
  if (!test) throw new Error(reason);
  return test.context.skip(reason);
}
