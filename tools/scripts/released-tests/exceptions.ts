import type { Exception } from './decide-exceptions.ts';

/** The assertions and paths of the last release that no longer hold. CONTRIBUTING.md has the rules. */
export const exceptions: readonly Exception[] = [];
