import { inject } from 'vitest';
import { type End, projectWith } from './archive.ts';

export { type End, root } from './archive.ts';

/** A project outside of the repository, with the package that this test run has packed. */
export const installed = (end: End, without: readonly string[] = []): string =>
  projectWith(inject('archive'), end, without);
