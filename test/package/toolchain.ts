import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';

const { PATH, HOME } = process.env;

/**
 * Runs a command without the environment variables of this test run, such as NODE_OPTIONS and those
 * that npm sets.
 */
export const run = (cwd: string, [command = '', ...args]: readonly string[], env = {}) =>
  promisify(execFile)(command, args, {
    cwd,
    env: { PATH, HOME, METADATA_SERVER_DETECTION: 'none', ...env },
  });

export function emptyFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'toolchain-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}
