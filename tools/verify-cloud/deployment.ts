import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { AppEngineInput } from './decide-project.ts';
import { lockProject } from './lock.ts';
import { outputOf, runProgram } from './programs.ts';

/** The variables of `terraform/variables.tf`. */
export type Inputs = {
  readonly project_id: string;
  readonly region: string;
  readonly run: number;
  readonly timeout_seconds: number;
  readonly app_engine: AppEngineInput;
};

export type Versions = { readonly terraform: string; readonly provider: string };

/** A copy of `terraform/` with its own state, which holds only what the run has created. */
export type Deployment = {
  readonly folder: string;
  readonly cleanupCommand: string;
  /** Keeps other runs away from the folder until this process ends. @throws Refusal */
  lock(): void;
  /** Whether the state has a resource. */
  hasResources(): boolean;
  versions(): Promise<Versions>;
  init(signal: AbortSignal): Promise<void>;
  apply(inputs: Inputs, signal: AbortSignal): Promise<void>;
  /** What another apply would change, or undefined. */
  changes(signal: AbortSignal): Promise<string | undefined>;
  /** The output of `terraform output -json`. */
  outputs(signal: AbortSignal): Promise<string>;
  destroy(signal: AbortSignal): Promise<void>;
  removeFolder(): void;
};

/** These variables could select another state, or limit a destroy. */
const ignoredVariable = /^TF_(CLI_ARGS|VAR_|WORKSPACE$|DATA_DIR$)/;
const progressLine = /^.+: (Creation|Modifications|Destruction) complete after \w+/;
const plain = ['-no-color', '-input=false'];
const exitCodeOfChanges = 2;

export function openDeployment(
  repository: string,
  projectId: string,
  shell: NodeJS.ProcessEnv,
  print: (line: string) => void,
): Deployment {
  const states = join(repository, '.verify-cloud');
  const parent = join(states, projectId);
  // The copy is as deep in the repository as the original, so the module's relative path holds.
  const folder = join(parent, 'terraform');
  const env = {
    ...Object.fromEntries(Object.entries(shell).filter(([name]) => !ignoredVariable.test(name))),
    TF_IN_AUTOMATION: '1',
  };
  function onLine(line: string) {
    const [progress] = progressLine.exec(line) ?? [];
    if (progress) print(`  ${progress}`);
  }
  const attempt = (signal: AbortSignal, ...args: readonly string[]) =>
    runProgram('terraform', args, { env, cwd: folder, signal, onLine });
  const terraform = async (signal: AbortSignal, ...args: readonly string[]) =>
    outputOf(`terraform ${args[0]}`, await attempt(signal, ...args));

  return {
    folder,
    cleanupCommand: `terraform -chdir='${folder.replaceAll("'", "'\\''")}' destroy`,
    lock: () => lockProject(states, projectId),
    hasResources() {
      const file = join(folder, 'terraform.tfstate');
      if (!existsSync(file)) return false;
      // Terraform creates an empty file when it takes the lock.
      const { resources = [] } = JSON.parse(readFileSync(file, 'utf8') || '{}');
      return resources.some(({ mode }: { readonly mode: string }) => mode === 'managed');
    },
    async versions() {
      const cwd = existsSync(folder) ? folder : repository;
      const result = await runProgram('terraform', ['version', '-json'], { env, cwd });
      const found = JSON.parse(outputOf('terraform version', result));
      return {
        terraform: found.terraform_version,
        provider: Object.values(found.provider_selections ?? {}).join() || 'not installed by init',
      };
    },
    async init(signal) {
      rmSync(folder, { recursive: true, force: true });
      cpSync(join(import.meta.dirname, 'terraform'), folder, {
        recursive: true,
        filter: (path) => !/\/(\.terraform|terraform\.tf(state|vars))[^/]*$/.test(path),
      });
      await terraform(signal, 'init', ...plain);
    },
    async apply(inputs, signal) {
      // With the inputs in a file, the cleanup command needs no arguments.
      writeFileSync(join(folder, 'terraform.tfvars.json'), JSON.stringify(inputs));
      await terraform(signal, 'apply', '-auto-approve', ...plain);
    },
    async changes(signal) {
      const result = await attempt(signal, 'plan', '-detailed-exitcode', ...plain);
      if (result.code === exitCodeOfChanges)
        return result.stdout.replace(
          /^.*?(perform the following actions:|(?=Changes to Outputs))/s,
          '',
        );
      outputOf('terraform plan', result);
      return undefined;
    },
    outputs: (signal) => terraform(signal, 'output', '-json'),
    destroy: async (signal) => void (await terraform(signal, 'destroy', '-auto-approve', ...plain)),
    removeFolder: () => rmSync(parent, { recursive: true, force: true }),
  };
}
