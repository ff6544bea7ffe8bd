/** @module-tag git-history */
import { execFileSync } from 'node:child_process';
import { cpSync, globSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { commitOf } from '../../simulate/toolkit/released-versions.ts';
import { searchSize } from '../support/runner/seed.ts';
import {
  type Case,
  everyFeatureCase,
  existingPostgres,
  existingSecret,
  handlerLessCase,
  projectId,
  usedProjectCase,
} from './cases.ts';
import { deploymentOf } from './deployment.ts';
import { startProvider } from './provider/server.ts';
import { needTerraform } from './terraform-needed.ts';
import { copyOf, treeOfRepository } from './workspace.ts';

const timeout = 600_000;
const example = (name: string): Case => ({
  name: `examples/${name}`,
  folder: `examples/${name}`,
  variables: { project_id: projectId },
});

/**
 * Applies a case with the modules of 0.3.0, and then installs today's. The examples stay those of
 * 0.3.0, as a user's configuration would.
 */
async function upgraded(one: Case) {
  const today = copyOf(treeOfRepository);
  const { root, remove } = copyOf(treeOfRepository);
  const provider = await startProvider({
    existing: [existingSecret, ...(one.existing ?? [])],
  });
  onTestFinished(() => provider.close().finally(remove).finally(today.remove));
  rmSync(root, { recursive: true });
  const input = execFileSync('git', ['archive', commitOf('0.3.0'), 'terraform'], {
    cwd: dirname(treeOfRepository),
    maxBuffer: 64_000_000,
  });
  execFileSync('tar', ['-x', '-C', dirname(root)], { input });
  const withInputs = (inputs: Case['variables']) =>
    deploymentOf(
      needTerraform(),
      root,
      { ...one, variables: { ...one.variables, ...inputs } },
      provider,
    );
  const deployment = withInputs({});
  expect([...(await deployment.init()), ...(await deployment.apply())]).toEqual([]);

  for (const name of globSync(['*.tf', 'modules/*/*.tf'], { cwd: root })) rmSync(join(root, name));
  cpSync(today.root, root, { recursive: true, filter: (path) => !path.endsWith('/examples') });
  expect(await deployment.init()).toEqual([]);
  return { deployment, withInputs };
}

const upgrades = searchSize({
  usual: [everyFeatureCase],
  search: [handlerLessCase, usedProjectCase, example('library'), example('library-worker')],
});

test.each(upgrades)(
  '$name: an upgrade from 0.3.0 replaces and destroys nothing',
  { timeout },
  async (one) => {
    const { deployment } = await upgraded(one);
    const changes = await deployment.changes();
    expect(changes).not.toEqual([]);
    expect(changes.filter((change) => !/: (create|update)$|^output /.test(change))).toEqual([]);
    expect(await deployment.applyChanges()).toEqual([]);
    expect(await deployment.changes()).toEqual([]);
  },
);

const moves = searchSize<readonly Case[]>({
  usual: [
    {
      name: 'the library module',
      folder: 'modules/library',
      variables: { project_id: projectId, name: 'shop', queues: { count: 0 } },
    },
  ],
  search: [{ name: 'the root module', folder: '.', variables: { project_id: projectId } }],
});

test.each(moves)(
  '$name of 0.3.0 moves to Postgres only once it is drained',
  { timeout },
  async (one) => {
    const { withInputs } = await upgraded(one);
    const postgres = existingPostgres;
    expect((await withInputs({ postgres }).plan()).join()).toMatch(
      /firestore\.name was "pubsub-toolkit"/,
    );
    expect(await withInputs({ postgres, drained: ['firestore.name'] }).apply()).toEqual([]);
    expect(await withInputs({ postgres }).apply()).toEqual([]);
    const moved = await withInputs({ postgres: { ...postgres, schema: 'other' } }).plan();
    expect(moved.join()).toMatch(/postgres was "schema pubsub_toolkit/);
    expect((await withInputs({}).plan()).join()).toMatch(/firestore\.name was "none/);
  },
);
