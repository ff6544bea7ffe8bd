import { TestRunner } from 'vitest';

/** Skips the current test. The reason is printed at the end of the run. */
export function endNotRun(reason: string): never {
  const test = TestRunner.getCurrentTest();
  if (!test) throw new Error(reason);
  return test.context.skip(reason);
}
