import { afterAll, beforeAll, expect, test } from 'vitest';
import { projectId } from './cases.ts';
import type { Resource } from './provider/cloud.ts';
import { type Provider, startProvider } from './provider/server.ts';
import { needTerraform, terraform } from './terraform-needed.ts';
import { deploymentOf } from './tiers/deployment.ts';
import { treeOfRepository } from './tiers/tier-b.ts';
import { copyOf, type Workspace } from './workspace.ts';

const existing = (type: string, values: Resource['values']): Resource => ({
  type,
  values: { project: projectId, ...values },
});
const named = (name: string) => existing('google_pubsub_topic', { name });
const deployed = {
  features: { dedup: true, delay: true },
  app_engine: { create: false, location: 'europe-west1' },
  delay: { target_topics: ['reminders'] },
  queues: { count: 2, draining: 1 },
  dedup_backend: 'redis',
  firestore: { delete_on_destroy: true },
};

export const sentence = (errors: readonly string[]) => errors.join('\n').replaceAll(/\s+/g, ' ');

const refusals: readonly (readonly [string, Readonly<Record<string, unknown>>, string])[] = [
  [
    'the release that tasks call',
    { delay: { mode: 'handler-less', target_topics: ['reminders'] } },
    'would lose their release service',
  ],
  [
    'App Engine for a function',
    { delay: { release: 'function', target_topics: ['reminders'] } },
    'The release app_engine would be deleted',
  ],
  [
    'the grant on a topic that messages wait for',
    { delay: {} },
    'may wait for projects/my-project-1/topics/reminders, and could no longer',
  ],
  [
    'a queue with its tasks',
    { queues: { count: 1, draining: 0 } },
    'queues/ptk-delay-1-1 and projects',
  ],
  [
    'a queue that may not be empty yet',
    { queues: { count: 2 } },
    'queues/ptk-delay-1-2 would be deleted, including pending tasks',
  ],
  [
    'the names of all queues',
    { queues: { count: 2, generation: 2 } },
    'queues/ptk-delay-1-0 and projects',
  ],
  [
    'a function with its queues',
    { features: { dedup: true } },
    'features.delay was true and is now false',
  ],
  [
    'a function that keeps nothing in Firestore',
    { features: { dedup: false, delay: true } },
    'features.dedup was true and is now false',
  ],
  [
    'messages of a week',
    { subscription: { retention_seconds: 86_400 } },
    'and ptk-dedup keeps messages for 604800s',
  ],
  [
    'dead letters of a month',
    { subscription: { dead_letter_retention_seconds: 2_678_399 } },
    'and ptk-delay-dead-letter keeps messages for 2678400s',
  ],
  [
    'the topic of a subscription',
    { topics: { final: 'orders' } },
    'the subscription would be recreated',
  ],
  [
    'the database that goes with us',
    { firestore: { create: false } },
    'firestore.create was "true" and is now "false"',
  ],
  [
    'the database',
    { firestore: { name: 'another' } },
    'firestore.name was "pubsub-toolkit" and is now "another"',
  ],
];

/**
 * Applies a deployment before the tests of a file, and defines one test for each refusal. Returns
 * the deployment for further tests.
 */
export function testRefusedChanges() {
  let provider: Provider;
  let workspace: Workspace;
  /** The deployment with messages in it, with other inputs. */
  const withChange = (change: Readonly<Record<string, unknown>>) => {
    const variables = { project_id: projectId, ...deployed, ...change };
    return deploymentOf(
      needTerraform(),
      workspace.root,
      { name: 'a change', folder: '.', variables },
      provider,
    );
  };
  beforeAll(async () => {
    provider = await startProvider({
      existing: [
        named('orders'),
        named('reminders'),
        existing('google_app_engine_application', { location_id: 'europe-west' }),
      ],
    });
    workspace = copyOf(treeOfRepository);
    if (terraform)
      expect([...(await withChange({}).init()), ...(await withChange({}).apply())]).toEqual([]);
  });
  afterAll(async () => {
    await provider.close();
    workspace.remove();
  });

  test.each(refusals)('the plan refuses to take away %s', async (_, change, says) => {
    expect(sentence(await withChange(change).plan())).toContain(says);
  });

  return { withChange, cloud: () => provider.cloud };
}
