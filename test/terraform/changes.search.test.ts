import { afterAll, beforeAll, expect, test } from 'vitest';
import { projectId } from './cases.ts';
import { sentence } from './deployment.ts';
import type { Resource } from './provider/cloud.ts';
import { openSimulated, type Simulated } from './simulated.ts';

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
    'part of the message retention',
    { subscription: { retention_seconds: 86_400 } },
    'and ptk-dedup keeps messages for 604800s',
  ],
  [
    'part of the dead-letter retention',
    { subscription: { dead_letter_retention_seconds: 2_678_399 } },
    'and ptk-delay-dead-letter keeps messages for 2678400s',
  ],
  [
    'the topic of a subscription',
    { topics: { final: 'orders' } },
    'the subscription would be recreated',
  ],
  [
    'a database with delete_on_destroy',
    { firestore: { create: false } },
    'firestore.create was "true" and is now "false"',
  ],
  [
    'the database',
    { firestore: { name: 'another' } },
    'firestore.name was "pubsub-toolkit" and is now "another"',
  ],
];

let simulated: Simulated;
const withChange: Simulated['withVariables'] = (change) => simulated.withVariables(change);
beforeAll(async () => {
  simulated = await openSimulated({
    name: 'a change',
    folder: '.',
    variables: { project_id: projectId, ...deployed },
    existing: [
      named('orders'),
      named('reminders'),
      existing('google_app_engine_application', { location_id: 'europe-west' }),
    ],
  });
  expect(await simulated.deployment.apply()).toEqual([]);
}, 600_000);
afterAll(() => simulated?.close());

test.each(refusals)('the plan refuses to remove %s', async (_, change, says) => {
  expect(sentence(await withChange(change).plan())).toContain(says);
});

test('a plan accepts new queue counts and targets if the old queues drain and the old targets stay', async () => {
  const queues = { count: 1, draining: 2 };
  expect(
    await withChange({ queues, delay: { target_topics: ['reminders', 'orders'] } }).plan(),
  ).toEqual([]);
});

test('topics.final can change once it is drained, and the new value is then protected', {
  timeout: 600_000,
}, async () => {
  const change = {
    topics: { final: 'orders' },
    delay: { target_topics: ['reminders', 'ptk-final'] },
  };
  expect(await withChange({ ...change, drained: ['topics.final'] }).apply()).toEqual([]);
  expect(
    simulated.cloud.find('google_pubsub_topic', `projects/${projectId}/topics/ptk-final`),
  ).toBeDefined();
  expect(await withChange(change).apply()).toEqual([]);
  expect(await withChange(change).changes()).toEqual([]);
  expect(sentence(await withChange({ ...change, topics: {} }).plan())).toContain(
    'topics.final was "projects/my-project-1/topics/orders"',
  );
});
