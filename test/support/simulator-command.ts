import { execFile } from 'node:child_process';
import { expect } from 'vitest';

/** Runs `npm run simulate` with these arguments. */
export const simulate = (...args: string[]) =>
  new Promise<{ code: number; lines: string[] }>((resolve) =>
    execFile(process.execPath, ['simulate/main.ts', ...args], { maxBuffer: 64_000_000 }, (error, stdout, stderr) =>
      // A process that a signal ended has no exit code.
      resolve({ code: error ? Number(error.code ?? -1) : 0, lines: `${stdout}${stderr}`.trim().split('\n') }),
    ),
  );

/** Expects that `seeds` runs break no promise, and that removing any one protection breaks one. */
export async function expectSoundRuns(seeds: number, from: number): Promise<void> {
  const { code, lines } = await simulate('--seeds', String(seeds), '--from', String(from), '--threads', '1');
  expect(code, lines.join('\n')).toBe(0);
  const { simulate: sum } = JSON.parse(lines.findLast((line) => line.startsWith('{')) ?? '');
  expect(sum).toMatchObject({ seeds, broken: 0, found: sum.planted });
  expect(sum.mixed).toBeGreaterThanOrEqual(Math.floor(seeds / 5));
  expect(sum.planted).toBeGreaterThanOrEqual(30);
}
