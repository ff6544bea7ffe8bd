import { type Case, projectId } from './cases.ts';
import { type Deployment, deploymentOf } from './deployment.ts';
import { type Stage, type StageOptions, startStage } from './hooks/stage.ts';
import { copyOf, type Edit, treeOfRepository } from './workspace.ts';

export type Applied = {
  readonly projectId: string;
  readonly stage: Stage;
  readonly deployment: Deployment;
  /**
   * Terraform's outputs. They contain Google's URLs, which `stage.environment` turns into local
   * ones.
   */
  readonly outputs: Readonly<Record<string, unknown>>;
  /** The same deployment with other inputs. */
  with(variables: Case['variables']): Deployment;
  close(): Promise<void>;
};

type Options = Partial<Pick<StageOptions, 'container' | 'seed'>> & {
  readonly edits?: readonly Edit[];
};

/**
 * Applies a Terraform configuration to the emulator, and starts its functions and services, each as
 * its own service account.
 * @throws Error with Terraform's error messages
 */
export async function applied(
  binary: string,
  one: Case,
  { edits = [], container, seed = 1 }: Options = {},
): Promise<Applied> {
  const workspace = copyOf(treeOfRepository, edits);
  const stage = await startStage({
    projectId,
    seed,
    container,
    existing: one.existing ?? [],
    cloudSql: one.cloudSql,
  });
  const close = () => stage.close().finally(workspace.remove);
  const withVariables = (variables: Case['variables']) =>
    deploymentOf(
      binary,
      workspace.root,
      { ...one, variables: { ...one.variables, ...variables } },
      stage.provider,
    );
  const deployment = withVariables({});
  const refused = [...(await deployment.init()), ...(await deployment.apply())];
  if (refused.length === 0)
    return {
      projectId,
      stage,
      deployment,
      outputs: (await deployment.state()).outputs,
      with: withVariables,
      close,
    };
  await close();
  throw new Error(refused.join('\n'));
}
