import { execFile } from 'node:child_process';
import { expect } from 'vitest';

/** Runs `npm run simulate` with these arguments. */
export const simulate = (...args: string[]) =>
  new Promise<{ code: number; lines: string[] }>((resolve) =>
    execFile(
      process.execPath,
      ['simulate/main.ts', ...args],
      { maxBuffer: 64_000_000 },
      (error, stdout, stderr) =>
        // A process that a signal ended has no exit code.
        resolve({
          code: error ? Number(error.code ?? -1) : 0,
          lines: `${stdout}${stderr}`.trim().split('\n'),
        }),
    ),
  );

/** The simulator's summary line. Fails with the whole output unless it exits with 0. */
export async function summaryOfRuns(...args: string[]) {
  const { code, lines } = await simulate(...args);
  expect(code, lines.join('\n')).toBe(0);
  return JSON.parse(lines.findLast((line) => line.startsWith('{')) ?? '').simulate;
}
