import { fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { ownPackage } from './command-line/package-folder.ts';

/**
 * Runs the built demo as a child process and resolves to its exit code. The published package does
 * not contain the demo.
 */
export async function startDemo(args: readonly string[]): Promise<number> {
  const script = join(ownPackage().folder, 'dist/demo/main.js');
  if (!existsSync(script))
    throw new Error('the demo runs only in a checkout of the repository: npm ci && npm run demo');
  const child = fork(script, args);
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => child.kill(signal));
  const [code, signal] = (await once(child, 'exit')) as [number, null] | [null, NodeJS.Signals];
  return signal === null ? code : 128 + constants.signals[signal];
}
