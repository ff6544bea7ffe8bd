import type { TestProject } from 'vitest/node';
import { findProgram } from '../../../tools/scripts/servers/find-program.ts';

declare module 'vitest' {
  export interface ProvidedContext {
    /** The path of Chromium, or an empty string if it is not installed. */
    chromium: string;
  }
}

/** Chromium flags that disable background traffic, so that only test pages are requested. */
export const quietChromium: string[] = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
  '--no-first-run',
  '--disable-gpu',
];

/**
 * Finds Chromium by `CHROMIUM`, or on PATH. The headless shell is preferred, because it draws no
 * browser window around each page.
 */
export function chromiumPath(): string | undefined {
  if (process.env.CHROMIUM) return process.env.CHROMIUM;
  return findProgram('chromium-headless-shell') ?? findProgram('chromium');
}

/** Locates Chromium once for all test files. */
export default function setup(project: TestProject): void {
  project.provide('chromium', chromiumPath() ?? '');
}
