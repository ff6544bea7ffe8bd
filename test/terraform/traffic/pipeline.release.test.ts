import { expect, onTestFinished, test } from 'vitest';
import { resultOf } from '../../../examples/pipeline/local/decide-result.ts';
import { publishOrders } from '../../../examples/pipeline/local/publish.ts';
import { createResources } from '../../../src/stack/resources.ts';
import { searchSize, seed } from '../../support/runner/seed.ts';
import { until } from '../../support/time/until.ts';
import { applied } from '../applied.ts';
import { pipelineCase, projectId } from '../cases.ts';
import { missingGrants } from '../grants-used.ts';
import { violationsIn } from '../rules/all.ts';
import { needTerraform } from '../terraform-needed.ts';

const stores = searchSize<readonly ('firestore' | 'redis')[]>({
  usual: ['redis'],
  search: ['redis', 'firestore'],
});
const subscription = (name: string) => `projects/${projectId}/subscriptions/${name}`;

test.each(stores)(
  'the pipeline example on %s: its publisher’s messages pass the whole chain, and destroy leaves nothing',
  { timeout: 900_000 },
  async (store) => {
    const { stage, deployment, outputs, close } = await applied(
      needTerraform(),
      pipelineCase(store),
      { seed },
    );
    onTestFinished(close);
    expect.soft(violationsIn(await deployment.state(), stage.cloud)).toEqual([]);
    expect.soft(await deployment.changes()).toEqual([]);
    expect(stage.cloud.all('google_redis_instance')).toHaveLength(store === 'redis' ? 1 : 0);

    const env = await stage.environment(outputs.environment);
    const steps = { name: 'steps', topic: 'ptk-fifo-out', enableMessageOrdering: true };
    await createResources(env, { subscriptions: [steps], queues: [] });
    const { pubsub } = stage.emulator;
    expect(pubsub.subscriptions()).toContainEqual(
      expect.objectContaining({
        name: subscription('ptk-fifo'),
        topic: `projects/${projectId}/topics/ptk-dedup-out`,
      }),
    );

    const published = await publishOrders(['order-1', 'order-2'], env);
    const arrived = () => pubsub.messages(subscription('steps'));
    const isDrained = (name: string) => pubsub.backlog(subscription(name)) === 0;
    await until(
      'every message has passed the chain',
      () =>
        arrived().length >= published.length &&
        ['ptk-delay', 'ptk-dedup', 'ptk-fifo'].every(isDrained),
    );
    const calls = arrived().map(({ message: { attributes, publishTime } }) => ({
      key: attributes['ptk-key'] ?? '',
      stream: attributes['ptk-stream'] ?? '',
      sequence: Number(attributes['ptk-seq']),
      atMs: Number(publishTime.seconds) * 1_000 + Math.floor((publishTime.nanos ?? 0) / 1_000_000),
    }));
    expect(resultOf(published, calls, 0).text).toMatch(/^OK: .* 8 messages/);
    expect.soft(missingGrants(stage)).toEqual([]);

    expect(await deployment.destroy()).toEqual([]);
    expect(await deployment.leftovers()).toEqual([]);
  },
);
