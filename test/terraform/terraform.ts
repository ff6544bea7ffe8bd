import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { findProgram } from '../../tools/scripts/servers/find-program.ts';

/** The path of the Terraform binary, or `undefined` if it is not installed. */
export const findTerraform = (path?: string): string | undefined => findProgram('terraform', path);

export type Outcome = { readonly code: number; readonly stdout: string; readonly stderr: string };

export type Terraform = {
  /**
   * Runs a command. A non-zero exit code, such as 2 from `plan -detailed-exitcode`, is returned and
   * not thrown.
   */
  run(...args: readonly string[]): Promise<Outcome>;
};

/**
 * The timeout of one command. `test` plans dozens of times, which takes minutes on a busy machine.
 */
const timeoutMs = 900_000;

/** Fewer threads and garbage collections save CPU time, and other tests use the other cores. */
export const goSettings = { GOMAXPROCS: '1', GOGC: '1000', GOMEMLIMIT: '1GiB' };

/** Terraform then ignores the user's configuration, asks no registry, and checks for no update. */
export const offlineSettings = {
  TF_CLI_CONFIG_FILE: join(import.meta.dirname, 'offline.tfrc'),
  CHECKPOINT_DISABLE: '1',
};

/**
 * Runs Terraform in a folder against providers that are already running. Terraform uses no registry
 * and no user settings, and does not check for updates.
 */
export function terraformIn(
  binary: string,
  folder: string,
  env: Readonly<Record<string, string>>,
): Terraform {
  return {
    run: (...args) =>
      new Promise((resolve, reject) => {
        const child = spawn(binary, args, {
          cwd: folder,
          env: {
            PATH: process.env.PATH,
            HOME: process.env.HOME,
            ...offlineSettings,
            TF_IN_AUTOMATION: '1',
            ...goSettings,
            ...env,
          },
          stdio: ['ignore', 'pipe', 'pipe'],
          timeout: timeoutMs,
        });
        let stdout = '';
        let stderr = '';
        child.stdout.on('data', (chunk: Buffer) => {
          stdout += chunk;
        });
        child.stderr.on('data', (chunk: Buffer) => {
          stderr += chunk;
        });
        child.once('error', reject);
        child.once('close', (code) => resolve({ code: code ?? 1, stdout, stderr }));
      }),
  };
}
