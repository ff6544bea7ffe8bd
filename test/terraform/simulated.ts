import type { Case } from './cases.ts';
import { deploymentOf } from './deployment.ts';
import { startProvider } from './provider/server.ts';
import { violationsIn } from './rules/all.ts';
import { needTerraform } from './terraform-needed.ts';
import { copyOf, treeOfRepository } from './workspace.ts';

export type Simulated = Awaited<ReturnType<typeof openSimulated>>;

/** Initializes a case on the simulated provider. Unlike `applied`, this starts no emulator. */
export async function openSimulated(one: Case) {
  const binary = needTerraform();
  const { root, remove } = copyOf(treeOfRepository);
  const provider = await startProvider({ existing: one.existing ?? [] });
  const close = () => provider.close().finally(remove);
  /** The same project and state, with some variables replaced. */
  const withVariables = (variables: Case['variables']) =>
    deploymentOf(binary, root, { ...one, variables: { ...one.variables, ...variables } }, provider);
  const deployment = withVariables({});
  const errors = await deployment.init();
  if (errors.length > 0) {
    await close();
    throw new Error(errors.join('\n'));
  }
  /**
   * The checks that can detect a mistake in the modules. Each returns a list of problems.
   * `planted/fault.ts` describes them.
   */
  const checks = {
    plan: deployment.plan,
    async rules() {
      const { refused, shown } = await deployment.foreseen();
      return refused.length > 0 ? refused : violationsIn(shown, provider.cloud);
    },
    apply: async () => [
      ...(await deployment.apply()),
      ...violationsIn(await deployment.state(), provider.cloud),
      ...(await deployment.changes()),
    ],
  };
  return { root, cloud: provider.cloud, deployment, withVariables, checks, close };
}
