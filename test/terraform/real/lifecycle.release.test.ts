import { expect, test } from 'vitest';
import { billingRoute, projectId } from '../cases.ts';
import { serviceUri } from './mock/output-fields.ts';
import {
  cloudRunServices,
  deployedVariables,
  functionsWithUnknownVariables,
  openProject,
  routeTo,
} from './project.ts';

const first = {
  features: { fifo: true, delay: true, keep_dedup: true },
  routes: { billing: billingRoute },
  topics: { fifo: 'steps' },
  fifo: { relay_topics: ['audit'], max_delivery_attempts: 50 },
  delay: { mode: 'handler-less' },
  firestore: { delete_on_destroy: true },
};

/**
 * The inputs of the second apply. Together with `third`, they make every change that the table of
 * side effects in `terraform/README.md` lists.
 */
const second = {
  ...first,
  features: { ...first.features, route_relay: false },
  routes: { billing: { ...billingRoute, timeout_seconds: 120 } },
  subscription: {
    max_delivery_attempts: 5,
    ack_deadline_seconds: 120,
    retention_seconds: 2_678_400,
  },
  fifo: { relay_topics: [], max_delivery_attempts: 100 },
  settings: { fifo: { FIFO_MAX_ATTEMPTS: '3' } },
  delay: { mode: 'handler' },
  // Uses an existing App Engine application, because a new one can have only the service `default`.
  app_engine: { create: false, location: 'europe-west1' },
  sinks: { dedup: 'topic:audit' },
};

const third = {
  ...second,
  app_engine: { ...second.app_engine, service: 'delays' },
  routes: { ...second.routes, refunds: routeTo('refunds', 'refunds') },
  queues: { count: 2 },
};

const queue = (index: number) =>
  `projects/${projectId}/locations/europe-west1/queues/ptk-delay-1-${index}`;

// The soft assertions let one run report several faults.
test("Google's provider applies routes and the three functions, makes each allowed change in one apply, and destroys them", {
  timeout: 1_800_000,
}, async (context) => {
  const { mock, configure, createTopics } = await openProject(context);
  await createTopics('steps', 'audit');
  const before = await mock.inventory();

  const deployment = configure(first);
  expect(await deployment.init()).toEqual([]);
  const { refused, shown } = await deployment.foreseen();
  expect(refused).toEqual([]);
  expect.soft(functionsWithUnknownVariables(shown), 'unknown variables').toEqual([]);
  expect(await deployment.applyChanges()).toEqual([]);
  expect.soft(await deployment.changes(), 'the plan after the first apply').toEqual([]);

  expect(await configure(second).apply(), 'the changes with side effects').toEqual([]);
  expect(await deployedVariables(mock, 'ptk-delay')).toMatchObject({ DELAY_MODE: 'handler' });

  const extended = configure(third, cloudRunServices('refunds'));
  expect(await extended.apply(), 'a new route, queue and App Engine service').toEqual([]);
  expect(await deployedVariables(mock, 'ptk-delay')).toMatchObject({
    TASK_QUEUES: `${queue(0)},${queue(1)}`,
    RELEASE_SERVICE: 'delays',
  });
  expect(await deployedVariables(mock, 'ptk-route-refunds')).toMatchObject({
    SINK: serviceUri('refunds'),
  });
  expect.soft(await extended.changes(), 'the plan after the changes').toEqual([]);

  expect(await extended.destroy()).toEqual([]);
  // The table of side effects says that the former service remains.
  const formerService = `appengine/apps/${projectId}/services/release/versions/live`;
  expect(await mock.inventory()).toEqual([...before, formerService]);
});
