import { expect, test } from 'vitest';
import { rules } from './all.ts';
import { findingsWith, withEnvironment, worldWith } from './valid-deployment.ts';
import { createWorld, type Fields } from './world.ts';

const fifo = 'google_cloudfunctions2_function.fifo';
const delay = 'google_cloudfunctions2_function.delay';
const queue = 'projects/p/locations/europe-west1/queues';

test.each<{ what: string; name: 'delay' | 'fifo'; variables: Fields; finding: string }>([
  {
    what: 'a topic of dead letters',
    name: 'fifo',
    variables: { DEAD_LETTER_TOPIC: 'projects/p/topics/deadletter' },
    finding: 'DEAD_LETTER_TOPIC names projects/p/topics/deadletter',
  },
  { what: 'a sink', name: 'fifo', variables: { SINK: 'topic:outs' }, finding: 'SINK names outs' },
  {
    what: 'a subscription',
    name: 'fifo',
    variables: { SUBSCRIPTION: 'other' },
    finding: 'SUBSCRIPTION names other',
  },
  {
    what: 'one of its targets',
    name: 'delay',
    variables: { TARGET_TOPICS: 'projects/p/topics/out,projects/q/topics/out' },
    finding: 'TARGET_TOPICS names projects/q/topics/out',
  },
  {
    what: 'one of its queues',
    name: 'delay',
    variables: { TASK_QUEUES: `${queue}/q,${queue}/r` },
    finding: `TASK_QUEUES names ${queue}/r`,
  },
  {
    what: 'a draining queue',
    name: 'delay',
    variables: { DRAINING_QUEUES: `${queue}/r` },
    finding: `DRAINING_QUEUES names ${queue}/r`,
  },
  {
    what: 'a database',
    name: 'delay',
    variables: { FIRESTORE_DATABASE: 'other' },
    finding: 'FIRESTORE_DATABASE names other',
  },
  {
    what: 'no database, which is the default one',
    name: 'delay',
    variables: { FIRESTORE_DATABASE: undefined },
    finding: 'FIRESTORE_DATABASE names (default)',
  },
])(
  'a missing resource is reported when the environment of $name names $what',
  ({ name, variables, finding }) => {
    const found = `google_cloudfunctions2_function.${name}: ${finding}, which is not there`;
    expect(findingsWith(withEnvironment(name, variables))).toContain(found);
  },
);

test.each(['https://example.com/orders', 'module:./orders.mjs'])(
  'the sink %s needs no topic',
  (sink) => {
    expect(findingsWith(withEnvironment('fifo', { SINK: sink }))).toEqual([]);
  },
);

test('an environment may name a resource that existed before the apply', () => {
  const resources = worldWith({ 'google_pubsub_topic.out': null }).all();
  const found = (...existing: string[]) => {
    const topics = existing.map((id) => ({ type: 'google_pubsub_topic', values: { id } }));
    return rules.flatMap((rule) => rule.findings(createWorld(resources, topics)));
  };
  expect(found('projects/p/topics/out')).toEqual([]);
  expect(found()).toContain(`${fifo}: SINK names out, which is not there`);
});

test('a draining queue that still gets new tasks is reported', () => {
  expect(findingsWith(withEnvironment('delay', { DRAINING_QUEUES: `${queue}/q` }))).toEqual([
    `google_cloudfunctions2_function.delay: TASK_QUEUES names ${queue}/q, which is among DRAINING_QUEUES`,
    `google_app_engine_standard_app_version.release: TASK_QUEUES names ${queue}/q, which is among DRAINING_QUEUES`,
  ]);
});

test('tasks for a service that is not deployed are reported', () => {
  const routed = {
    'google_cloud_tasks_queue.main': { app_engine_routing_override: [{ service: 'default' }] },
  };
  const finding = 'its tasks go to the service default; deployed is release';
  expect(findingsWith(routed)).toEqual([`google_cloud_tasks_queue.main: ${finding}`]);
  expect(findingsWith(withEnvironment('delay', { RELEASE_SERVICE: 'default' }))).toEqual([
    `${delay}: ${finding}`,
  ]);
  expect(findingsWith(withEnvironment('delay', { RELEASE_SERVICE: 'release' }))).toEqual([]);
});
