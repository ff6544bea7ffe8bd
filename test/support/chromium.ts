import { spawnSync } from 'node:child_process';
import type { TestProject } from 'vitest/node';
import { installed } from '../../demo/debian-packages.ts';

declare module 'vitest' {
  export interface ProvidedContext {
    /** Where Chromium is; empty where there is none. */
    chromium: string;
  }
}

/** It asks nobody but the pages of a test. */
export const quietChromium: string[] = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
  '--no-first-run',
  '--disable-gpu',
];

/**
 * By `CHROMIUM`, or on PATH, where Debian's package is installed if the machine lets us. The
 * headless shell comes first: it draws no browser window around each page.
 */
export function chromiumPath(): string | undefined {
  if (process.env.CHROMIUM) return process.env.CHROMIUM;
  const command = (['chromium-headless-shell', 'chromium'] as const).find(installed);
  return command && spawnSync('which', [command], { encoding: 'utf8' }).stdout.trim();
}

/** Looks for it once, for the tests of all files. */
export default function setup(project: TestProject): void {
  const path = chromiumPath();
  if (path === undefined)
    console.log(
      'The web console is not looked at: there is no chromium on PATH. Install Debian’s package, or set CHROMIUM to the path of one.',
    );
  project.provide('chromium', path ?? '');
}
