import { execFile } from 'node:child_process';

type Result = { readonly code: number; readonly lines: string[] };

/** Runs `npm run simulate` with these arguments. */
export const simulate = (...args: string[]) =>
  new Promise<Result>((resolve) =>
    execFile(
      process.execPath,
      ['tools/simulate/main.ts', ...args],
      { maxBuffer: 64_000_000 },
      (error, stdout, stderr) =>
        // A process that a signal ended has no exit code.
        resolve({
          code: error ? Number(error.code ?? -1) : 0,
          lines: `${stdout}${stderr}`.trim().split('\n'),
        }),
    ),
  );
