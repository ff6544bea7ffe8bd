import { cpSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import type { Policy } from '../../../tools/verify-cloud/decide-project.ts';
import type { Inputs } from '../../../tools/verify-cloud/deployment.ts';
import type { StandIn } from './stand-ins.ts';
import { emptyFolder, openTerminal } from './terminal.ts';

const repository = join(import.meta.dirname, '../../..');

export type Script = {
  /** The IAM policy that the fake `gcloud` reports for the project. */
  readonly policy?: Policy;
  readonly waitSeconds?: number;
  /** Runs in place of each `terraform apply`, counted from 1. An error fails the apply. */
  apply(count: number, workspace: string): unknown;
};

export const commandFor = (projectId: string): string =>
  `PROJECT=${projectId} exec '${process.execPath}' tools/verify-cloud/main.ts --project ${projectId} --yes`;

/**
 * Copies the `verify:cloud` script, and fakes `gcloud` and `terraform` with scripted answers. The
 * fake project has no App Engine application, and delivers no message.
 */
export async function openScriptedCloud({ policy = {}, waitSeconds = 1, apply }: Script) {
  const folder = emptyFolder();
  for (const path of ['package.json', 'tools/verify-cloud'])
    cpSync(join(repository, path), join(folder, path), { recursive: true });
  symlinkSync(join(repository, 'dist'), join(folder, 'dist'));

  const gcloud: StandIn = async (args) => {
    const command = args.slice(0, 2).join(' ');
    if (command === 'app describe') throw new Error('does not contain an App Engine application');
    if (command === 'projects describe') return '{"projectNumber":"424242424242"}';
    return JSON.stringify(command === 'projects get-iam-policy' ? policy : []);
  };
  const applies: Inputs[] = [];
  const terraform: StandIn = async ([command], { PROJECT = '' }) => {
    if (command === 'version') return '{"terraform_version":"1.7.0"}';
    if (command !== 'apply') return '{}';
    const workspace = join(folder, '.verify-cloud', PROJECT, 'terraform');
    applies.push(JSON.parse(readFileSync(join(workspace, 'terraform.tfvars.json'), 'utf8')));
    await apply(applies.length, workspace);
    return '';
  };
  const env = { VERIFY_WAIT_SECONDS: String(waitSeconds) };
  const terminal = await openTerminal({ folder, env, standIns: { gcloud, terraform } });
  return {
    terminal,
    applies,
    report: () => readFileSync(join(folder, 'verify-cloud-report.md'), 'utf8'),
    /**
     * The names of the Terraform state and lock files that the script has left in `.verify-cloud`.
     */
    kept: () => readdirSync(join(folder, '.verify-cloud')),
  };
}
