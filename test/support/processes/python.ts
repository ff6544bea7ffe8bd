import { execFile, spawnSync } from 'node:child_process';
import { promisify } from 'node:util';
import { endNotRun } from '../runner/not-run.ts';

const hasPython = spawnSync('python3', ['--version']).status === 0;

export function needPython(): void {
  if (!hasPython) endNotRun('python3 is not installed');
}

/** Runs Python in a folder, and returns the lines that it printed. */
export async function runPython(
  cwd: URL,
  env: Readonly<Record<string, string>>,
  ...args: string[]
): Promise<string[]> {
  needPython();
  const { stdout } = await promisify(execFile)('python3', ['-B', ...args], {
    cwd,
    env: { ...process.env, ...env, PYTHONUTF8: '1', no_proxy: '*' },
  });
  return stdout.trim().split('\n');
}
