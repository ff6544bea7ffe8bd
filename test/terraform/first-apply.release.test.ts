import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Case } from './cases.ts';
import { startProvider } from './provider/server.ts';
import { firstApplyRules } from './rules/first-apply.ts';
import { worldOf } from './rules/world.ts';
import { needTerraform } from './terraform-needed.ts';
import { deploymentOf } from './tiers/deployment.ts';
import { treeOfRepository } from './tiers/tier-b.ts';
import { copyOf, type Edit } from './workspace.ts';

const timeout = 600_000;
const guide = readFileSync(new URL('../../docs/deploy.md', import.meta.url), 'utf8');
const [, service = ''] = /```hcl\n(variable "image".*?)```/s.exec(guide) ?? [];
const ofGuide: Case = { name: 'guide', folder: 'guide', variables: { image: 'shop' } };

/** Applies a configuration to an empty project. */
async function firstApply(one: Case, edits: readonly Edit[] = []) {
  const { root, remove } = copyOf(treeOfRepository, edits);
  const provider = await startProvider();
  onTestFinished(() => provider.close().finally(remove));
  mkdirSync(join(root, 'guide'));
  writeFileSync(
    join(root, 'guide', 'main.tf'),
    service.replace('./node_modules/pubsub-toolkit/terraform', '..'),
  );
  const deployment = deploymentOf(needTerraform(), root, one, provider);
  const refused = [...(await deployment.init()), ...(await deployment.apply())];
  const world = worldOf(await deployment.state());
  const late = firstApplyRules.flatMap(({ findings }) => findings(world));
  return { deployment, refused, late };
}

test('the service of the deployment guide is applied at once, and can be destroyed', {
  timeout,
}, async () => {
  const { deployment, refused, late } = await firstApply(ofGuide);
  expect([refused, late]).toEqual([[], []]);
  expect(await deployment.destroy()).toEqual([]);
});

test('a service that could start before the field settings is found', { timeout }, async () => {
  const { late } = await firstApply(ofGuide, [
    { file: 'modules/firestore/outputs.tf', from: 'google_firestore_field.this, ', to: '' },
  ]);
  expect(late).toEqual([expect.stringMatching(/does not wait for \S+google_firestore_field/)]);
});
