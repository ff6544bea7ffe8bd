import { expect, onTestFinished, test } from 'vitest';
import { projectId } from './cases.ts';
import { startProvider } from './provider/server.ts';
import { subscriptionRules } from './rules/subscriptions.ts';
import { worldOf } from './rules/world.ts';
import { needTerraform } from './terraform-needed.ts';
import { deploymentOf } from './tiers/deployment.ts';
import { treeOfRepository } from './tiers/tier-b.ts';
import { copyOf } from './workspace.ts';

test("the functions' subscriptions can retain acked messages, and their keys outlive those", async () => {
  const [provider, workspace] = [await startProvider({}), copyOf(treeOfRepository)];
  onTestFinished(() => provider.close().finally(() => workspace.remove()));
  const variables = {
    project_id: projectId,
    name_prefix: 'shop',
    features: { dedup: true, fifo: true, delay: false, observability: false },
    subscription: { retain_acked_messages: true, retention_seconds: 2_678_400 },
  };
  const one = { name: 'acked messages', folder: '.', variables };
  const deployment = deploymentOf(needTerraform(), workspace.root, one, provider);
  expect([...(await deployment.init()), ...(await deployment.apply())]).toEqual([]);
  const world = worldOf(await deployment.state());
  expect(
    world
      .all('google_pubsub_subscription')
      .filter(({ values }) => values.retain_acked_messages)
      .map(({ values }) => `${values.name} ${values.message_retention_duration}`)
      .sort(),
  ).toEqual(['shop-dedup 2678400s', 'shop-fifo 2678400s']);
  expect(subscriptionRules.flatMap(({ findings }) => findings(world))).toEqual([]);
});
