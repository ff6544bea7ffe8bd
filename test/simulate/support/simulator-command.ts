import { execFile } from 'node:child_process';

type Result = { readonly code: number; readonly lines: string[] };

const run = (program: string, args: readonly string[]) =>
  new Promise<Result>((resolve) =>
    execFile(program, args, { maxBuffer: 64_000_000 }, (error, stdout, stderr) =>
      // A process that a signal ended has no exit code.
      resolve({
        code: error ? Number(error.code ?? -1) : 0,
        lines: `${stdout}${stderr}`.trim().split('\n'),
      }),
    ),
  );

/** Runs `npm run simulate` with these arguments. */
export const simulate = (...args: string[]) => run(process.execPath, ['simulate/main.ts', ...args]);

/** The same at a low priority, because a long simulation would starve the tests beside it. */
export const simulateInBackground = (...args: string[]) =>
  run('nice', ['-n', '8', process.execPath, 'simulate/main.ts', ...args]);
