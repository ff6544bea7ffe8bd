import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, globSync, mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';

export interface Command {
  readonly command: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly output: 'inherit' | 'ignore';
}

/** A temporary folder, which also holds the temporary files of the commands that run in it. */
export interface Sandbox {
  readonly folder: string;
  /**
   * Resolves to whether the command succeeded, once all of its processes have ended.
   * @throws the abort reason, if the signal has aborted
   */
  run(command: Command): Promise<boolean>;
  remove(): Promise<void>;
}

/** @returns whether the process group exists */
function signalGroup(leader: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-leader, signal);
  } catch {
    return false;
  }
}

/** Gives up after ten seconds. */
async function waitWhile(condition: () => boolean): Promise<void> {
  for (let attempt = 0; attempt < 100 && condition(); attempt++) await setTimeout(100);
}

async function endGroup(leader: number): Promise<void> {
  signalGroup(leader, 'SIGTERM');
  await waitWhile(() => signalGroup(leader, 0));
  signalGroup(leader, 'SIGKILL');
}

export function openSandbox(signal: AbortSignal): Sandbox {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'released-')));
  const temporary = join(folder, 'tmp');
  mkdirSync(temporary);
  // Under root, Postgres runs as another user.
  for (const path of [folder, temporary]) chmodSync(path, 0o755);
  // With EMULATORS, the released configuration would choose other tests.
  const { EMULATORS: _, ...inherited } = process.env;
  const env = { ...inherited, TMPDIR: temporary };
  return {
    folder,
    async run({ command, args, cwd, output }) {
      signal.throwIfAborted();
      const child = spawn(command, args, {
        cwd,
        env,
        stdio: ['ignore', output, output],
        detached: true,
      });
      try {
        const [code] = await once(child, 'exit', { signal });
        return code === 0;
      } catch (error) {
        throw signal.reason ?? error;
      } finally {
        if (child.pid) await endGroup(child.pid);
      }
    },
    async remove() {
      // Postgres is outside the process group. A watchdog stops it, and needs this file to do so.
      await waitWhile(() => globSync('*/*/postmaster.pid', { cwd: temporary }).length > 0);
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}
