import { join } from 'node:path';
import type { Case } from './cases.ts';
import type { Provider } from './provider/server.ts';
import type { Shown } from './rules/world.ts';
import { type Outcome, type Terraform, terraformIn } from './terraform.ts';

/**
 * Runs Terraform commands on one root module. `init`, `plan` and `apply` resolve to Terraform's
 * error messages, which are empty on success.
 */
export type Deployment = {
  readonly terraform: Terraform;
  init(): Promise<readonly string[]>;
  plan(): Promise<readonly string[]>;
  /** The planned state. `shown` is empty if the plan fails. */
  foreseen(): Promise<{ readonly refused: readonly string[]; readonly shown: Shown }>;
  apply(): Promise<readonly string[]>;
  /** The current Terraform state and its outputs. */
  state(): Promise<Shown & { readonly outputs: Readonly<Record<string, unknown>> }>;
  /** The changes that a new plan would make. Empty if the state matches the configuration. */
  changes(): Promise<readonly string[]>;
  /** Applies the plan of the last call of `changes`. */
  applyChanges(): Promise<readonly string[]>;
  destroy(): Promise<readonly string[]>;
  /** What is still in the state, or in the simulated provider's project. */
  leftovers(): Promise<readonly string[]>;
};

/** Flags that make the output independent of the terminal. */
const plain = ['-no-color', '-input=false'] as const;

const exitCodeOfChanges = 2;

export function deploymentOf(
  binary: string,
  root: string,
  { folder, variables }: Case,
  provider: Pick<Provider, 'env'> & Partial<Pick<Provider, 'cloud'>>,
): Deployment {
  // Environment variables need no quoting, and Terraform ignores those that are not declared.
  const given = Object.fromEntries(
    Object.entries(variables).map(([name, value]) => [
      `TF_VAR_${name}`,
      typeof value === 'string' ? value : JSON.stringify(value),
    ]),
  );
  const terraform = terraformIn(binary, join(root, folder), { ...provider.env, ...given });
  const step = async (...args: readonly string[]) => errorsOf(await terraform.run(...args));
  const savePlan = (flag: string) => terraform.run('plan', '-out=next.tfplan', flag, ...plain);
  const savedPlan = async (): Promise<PlanJson> =>
    JSON.parse((await terraform.run('show', '-json', 'next.tfplan')).stdout);
  return {
    terraform,
    // Skips the modules in tests/, because loading them would take most of the time of `init`.
    init: () => step('init', '-test-directory=none', ...plain),
    plan: () => step('plan', ...plain),
    async foreseen() {
      const refused = errorsOf(await savePlan('-refresh=false'));
      return { refused, shown: refused.length > 0 ? {} : await savedPlan() };
    },
    apply: () => step('apply', '-auto-approve', ...plain),
    async state() {
      const { stdout } = await terraform.run('show', '-json');
      const shown = JSON.parse(stdout);
      const outputs = Object.entries(
        (shown.values?.outputs ?? {}) as Record<string, { value: unknown }>,
      ).map(([name, { value }]) => [name, value]);
      return { ...shown, outputs: Object.fromEntries(outputs) };
    },
    async changes() {
      const outcome = await savePlan('-detailed-exitcode');
      if (outcome.code !== exitCodeOfChanges) return errorsOf(outcome);
      const shown = await savedPlan();
      const resources = (shown.resource_changes ?? []).filter(
        ({ change }) => !change.actions.every((action) => action === 'no-op' || action === 'read'),
      );
      const outputs = Object.entries(shown.output_changes ?? {}).filter(([, { actions }]) =>
        actions.some((action) => action !== 'no-op'),
      );
      return [
        ...resources.map(({ address, change }) => `${address}: ${change.actions.join(' and ')}`),
        ...outputs.map(([name]) => `output ${name} changes`),
      ];
    },
    applyChanges: () => step('apply', ...plain, 'next.tfplan'),
    destroy: () => step('destroy', '-auto-approve', '-refresh=false', ...plain),
    async leftovers() {
      const { stdout } = await terraform.run('state', 'list');
      const inState = stdout.split('\n').filter((line) => line !== '' && !line.includes('data.'));
      return [
        ...inState.map((address) => `${address} is in the state`),
        ...(provider.cloud?.all() ?? []).map(
          ({ type, values }) => `${type} ${String(values.id)} is there`,
        ),
      ];
    },
  };
}

type PlanJson = Shown & {
  readonly resource_changes?: readonly {
    readonly address: string;
    readonly change: { readonly actions: readonly string[] };
  }[];
  readonly output_changes?: Readonly<Record<string, { readonly actions: readonly string[] }>>;
};

/** Splits the output of a failed run into its error messages. */
export function errorsOf({ code, stdout, stderr }: Outcome): readonly string[] {
  if (code === 0) return [];
  const errors = stderr
    .replaceAll(/^[│╷╵] ?/gm, '')
    .split(/^(?=Error: )/m)
    .map((part) => part.trim())
    .filter((part) => part.startsWith('Error: '));
  return errors.length > 0 ? errors : [(stderr || stdout).trim().slice(-2_000)];
}

/** Joins errors and undoes Terraform's line wrapping. */
export const sentence = (errors: readonly string[]) => errors.join('\n').replaceAll(/\s+/g, ' ');
