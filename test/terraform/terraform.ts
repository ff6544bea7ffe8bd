import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { findProgram } from '../../tools/scripts/servers/find-program.ts';

/** Terraform on this machine, or nothing. */
export const findTerraform = (path?: string): string | undefined => findProgram('terraform', path);

export type Outcome = { readonly code: number; readonly stdout: string; readonly stderr: string };

export type Terraform = {
  /** Runs a command; its exit code is an answer, as the 2 of `plan -detailed-exitcode`. */
  run(...args: readonly string[]): Promise<Outcome>;
};

/**
 * Longest for one command. `test` plans dozens of times, which takes minutes where others
 * use the machine.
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
 * Terraform in a folder, with providers that run already and without registry, settings of the user
 * or a call home.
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
