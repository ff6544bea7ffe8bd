import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, type TestContext } from 'vitest';
import { type Case, projectId } from '../cases.ts';
import { type Deployment, deploymentOf } from '../deployment.ts';
import { type Shown, worldOf } from '../rules/world.ts';
import { findTerraform } from '../terraform.ts';
import { copyOf, treeOfRepository } from '../workspace.ts';
import { startIsolatedProvider } from './isolated-provider.ts';
import { type Json, objectOf, objectsOf } from './mock/json.ts';
import type { Mock } from './mock/server.ts';

/** An empty project on the mock, and a copy of the modules that Google's provider applies to it. */
export interface Project {
  /** The copy of `terraform/`. */
  readonly root: string;
  readonly mock: Mock;
  createTopics(...names: readonly string[]): Promise<void>;
  /** Runs Terraform on a configuration in a folder of `examples/`. */
  deploymentOf(one: Case): Deployment;
  /**
   * Writes a user's configuration, which calls the root module as `module.toolkit`. Each call
   * replaces the configuration and keeps the state.
   *
   * @param resources the user's own resources, in Terraform's JSON syntax
   */
  configure(inputs: Json, resources?: Json): Deployment;
}

const userFolder = 'examples/user';

/**
 * Raises Terraform's parallelism, because the provider spends most of an apply in fixed waits,
 * which can overlap.
 */
const parallel = Object.fromEntries(
  ['plan', 'apply', 'destroy'].map((command) => [`TF_CLI_ARGS_${command}`, '-parallelism=100']),
);

export async function openProject(context: TestContext): Promise<Project> {
  const terraform = findTerraform() ?? context.skip('there is no terraform on PATH');
  const { root, remove } = copyOf(treeOfRepository);
  context.onTestFinished(remove);
  // The provider resolves an archive's relative path from its own working folder, so that folder
  // must be nested as deeply as the configuration.
  const providerFolder = join(root, '../provider', userFolder);
  mkdirSync(providerFolder, { recursive: true });
  const { env, mock } = await startIsolatedProvider(context, providerFolder);
  const deploy = (one: Case) =>
    deploymentOf(terraform, root, one, { env: { ...env, ...parallel } });
  return {
    root,
    mock,
    async createTopics(...names) {
      for (const name of names) {
        const reply = await mock.call('PUT', `/pubsub/v1/projects/${projectId}/topics/${name}`);
        expect(reply).toMatchObject({ status: 200 });
      }
    },
    deploymentOf: deploy,
    configure(inputs, resources) {
      const toolkit = { source: '../..', project_id: projectId, ...inputs };
      mkdirSync(join(root, userFolder), { recursive: true });
      writeFileSync(
        join(root, userFolder, 'main.tf.json'),
        JSON.stringify({ module: { toolkit }, resource: resources }),
      );
      return deploy({ name: 'user', folder: userFolder, variables: {} });
    },
  };
}

/** Cloud Run services for `configure`. The `uri` of a new service is unknown in the plan. */
export const cloudRunServices = (...names: readonly string[]): Json => ({
  google_cloud_run_v2_service: Object.fromEntries(
    names.map((name) => [
      name,
      {
        project: projectId,
        location: 'europe-west1',
        name,
        deletion_protection: false,
        template: { containers: { image: name } },
      },
    ]),
  ),
});

/** A route to one of `cloudRunServices`. */
export const routeTo = (service: string, topic: string): Json => ({
  topic,
  service,
  url: `\${google_cloud_run_v2_service.${service}.uri}`,
});

const variablesOf = (serviceConfig: unknown, field: string): Json =>
  objectOf(objectOf(serviceConfig)[field]);

/** The variables that a deployed function has. */
export async function deployedVariables(mock: Mock, name: string): Promise<Json> {
  const path = `/cloudfunctions/v2/projects/${projectId}/locations/europe-west1/functions/${name}`;
  return variablesOf((await mock.call('GET', path)).body.serviceConfig, 'environmentVariables');
}

/**
 * The names of the functions that have an environment variable whose value is unknown at plan time.
 * The provider can create such a function, but fails to update it. A plan omits the whole map of
 * variables if one value is unknown.
 */
export const functionsWithUnknownVariables = (plan: Shown): readonly unknown[] =>
  worldOf(plan)
    .all('google_cloudfunctions2_function')
    .filter(({ values }) => {
      const [config] = objectsOf(values.service_config);
      return !variablesOf(config, 'environment_variables').GOOGLE_CLOUD_PROJECT;
    })
    .map(({ values }) => values.name);
