import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { outputOf, runProgram } from './programs.ts';

export type DoctorParts = {
  readonly repository: string;
  readonly projectId: string;
  readonly folder: string;
  /** The output of `terraform output -json`. */
  readonly outputs: string;
  readonly shell: NodeJS.ProcessEnv;
  readonly signal: AbortSignal;
};

export type Diagnosis = {
  readonly findings: readonly string[];
  readonly notChecked: readonly string[];
};

type Item = { readonly what: string; readonly why: string };

export const cliPath = 'dist/src/cli/main.js';

/** These variables of the user's own services would direct doctor to another deployment. */
const ignoredVariable =
  /^(DATABASE_|CLOUD_SQL_|REDIS_|RELEASE_|STORE$|CONSUMER$|SUBSCRIPTION$|DEAD_LETTER_TOPIC$|DRAINING_)/;

/**
 * Runs `doctor --live` twice: with the variables of the functions it checks their subscriptions, and
 * with those of a service it sends probes through the App Engine handler.
 * @throws Error if doctor could not run
 */
export async function diagnose(parts: DoctorParts): Promise<Diagnosis> {
  const { connect_environment, ...ofFunctions } = JSON.parse(parts.outputs);
  const functions = await runDoctor('functions', ofFunctions, parts);
  const handler = await runDoctor('handler', { connect_environment }, parts);
  return {
    findings: [...functions.findings, ...handler.findings],
    notChecked: [...functions.notChecked, ...handler.notChecked],
  };
}

async function runDoctor(subject: string, outputs: object, parts: DoctorParts): Promise<Diagnosis> {
  const { repository, projectId, folder, shell, signal } = parts;
  const file = join(folder, 'outputs.json');
  writeFileSync(file, JSON.stringify(outputs));
  const env = {
    ...Object.fromEntries(Object.entries(shell).filter(([name]) => !ignoredVariable.test(name))),
    // A user's credentials may name a quota project in which the APIs are disabled.
    GOOGLE_CLOUD_QUOTA_PROJECT: projectId,
  };
  const flags = ['--live', '--json', '--timeout', '3m', '--terraform', file];
  const args = [join(repository, cliPath), 'doctor', ...flags];
  const result = await runProgram(process.execPath, args, { env, cwd: folder, signal });
  const hasFindings = result.code === 1 && result.stdout.startsWith('{"doctor"');
  // With --json, the reason for a failure is on standard output.
  const json = hasFindings
    ? result.stdout
    : outputOf('doctor', { ...result, stderr: result.stdout + result.stderr });
  const { findings, notChecked } = JSON.parse(json).doctor;
  const lines = (items: readonly Item[]) =>
    items.map(({ what, why }) => `(${subject}) ${what}: ${why}`);
  return { findings: lines(findings), notChecked: lines(notChecked) };
}
