import { expect, onTestFinished, test } from 'vitest';
import { type Case, routesAndReleaseFunctionCase } from './cases.ts';
import { deploymentOf } from './deployment.ts';
import { held, openProjectWith, writeImports } from './existing-resources.ts';
import { guideCase, writeGuides } from './guide.ts';
import { startProvider } from './provider/server.ts';
import { firstApplyRules } from './rules/first-apply.ts';
import { worldOf } from './rules/world.ts';
import { openSimulated } from './simulated.ts';
import { needTerraform } from './terraform-needed.ts';
import { copyOf, type Edit, treeOfRepository } from './workspace.ts';

const timeout = 600_000;

/** Applies a configuration to an empty project. */
async function firstApply(one: Case, edits: readonly Edit[] = []) {
  const { root, remove } = copyOf(treeOfRepository, edits);
  const provider = await startProvider();
  onTestFinished(() => provider.close().finally(remove));
  writeGuides(root);
  const deployment = deploymentOf(needTerraform(), root, one, provider);
  const refused = [...(await deployment.init()), ...(await deployment.apply())];
  const world = worldOf(await deployment.state());
  const late = firstApplyRules.flatMap(({ findings }) => findings(world));
  return { deployment, refused, late };
}

test('the service of the deployment guide is applied at once, and can be destroyed', {
  timeout,
}, async () => {
  const { deployment, refused, late } = await firstApply(guideCase);
  expect([refused, late]).toEqual([[], []]);
  expect(await deployment.destroy()).toEqual([]);
});

test('a service that starts before the field settings, and a late grant, are found', {
  timeout,
}, async () => {
  const { late } = await firstApply(guideCase, [
    { file: 'modules/firestore/outputs.tf', from: 'google_firestore_field.this, ', to: '' },
    {
      file: 'modules/library/grants.tf',
      from: '{var.firestore.name}',
      to: '{module.firestore.database}',
    },
  ]);
  expect(late).toEqual([
    expect.stringContaining('granted only after the indexes'),
    expect.stringMatching(/does not wait for \S+google_firestore_field/),
  ]);
});

test("routes without the relay follow every rule, and a destroy keeps the database's settings", {
  timeout,
}, async () => {
  const { variables } = routesAndReleaseFunctionCase;
  const features = { ...Object(variables.features), route_relay: false };
  const { cloud, deployment, checks, close } = await openSimulated({
    ...routesAndReleaseFunctionCase,
    variables: { ...variables, features },
  });
  onTestFinished(close);
  expect(await checks.apply()).toEqual([]);

  const settings = cloud.all().filter(({ type }) => /^google_firestore_(field|index)$/.test(type));
  expect(await deployment.destroy()).toEqual([]);
  expect(settings).not.toEqual([]);
  expect(cloud.outside()).toEqual(expect.arrayContaining(settings));
});

test("the README's import blocks adopt existing resources without replacing them", async () => {
  const { root, deployment } = await openProjectWith(Object.values(held));
  writeImports(root);
  const { stdout, stderr } = await deployment.terraform.run('plan', '-no-color');
  expect(stdout, stderr).toMatch(/Plan: 3 to import, .* 0 to destroy/);
});
