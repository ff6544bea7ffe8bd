import { expect, test } from 'vitest';
import { grantRules } from './grants.ts';
import { type Changes, findingsWith, validResources, worldWith } from './valid-deployment.ts';
import { createWorld } from './world.ts';

const database = 'projects/p/databases/ptk';
const onDatabase = (expression: string): Changes => ({
  'google_project_iam_member.state': { condition: [{ expression }] },
});
const lacksDatabase = `google_cloudfunctions2_function.fifo: worker@p.iam.gserviceaccount.com has no roles/datastore.user on ${database}`;

test.each<{ what: string; changes: Changes; findings: readonly string[] }>([
  {
    what: 'another database',
    changes: onDatabase('resource.name == "projects/p/databases/(default)"'),
    findings: [lacksDatabase],
  },
  {
    what: 'a condition of another kind',
    changes: onDatabase('request.time < timestamp("2026-01-01")'),
    findings: [lacksDatabase],
  },
  {
    what: 'a database that is granted by a name prefix',
    changes: onDatabase('resource.name.startsWith("projects/p/databases/p")'),
    findings: [],
  },
  {
    what: 'a sink that nobody granted',
    changes: { 'google_pubsub_topic_iam_member.out': null },
    findings: [
      'google_cloudfunctions2_function.fifo: worker@p.iam.gserviceaccount.com has no roles/pubsub.publisher on out',
    ],
  },
  {
    what: 'dead letters that nobody granted',
    changes: { 'google_pubsub_topic_iam_member.dead': null },
    findings: [
      'google_cloudfunctions2_function.fifo: worker@p.iam.gserviceaccount.com has no roles/pubsub.publisher on projects/p/topics/dead',
    ],
  },
  {
    what: 'a queue in which it may only delete',
    changes: { 'google_cloud_tasks_queue_iam_member.main': null },
    findings: [
      'google_cloudfunctions2_function.delay: enqueuer@p.iam.gserviceaccount.com has no roles/cloudtasks.enqueuer on projects/p/locations/europe-west1/queues/q',
    ],
  },
  {
    what: 'a queue for the next hop of a long delay',
    changes: { 'google_cloud_tasks_queue_iam_member.release': { role: 'roles/cloudtasks.viewer' } },
    findings: [
      'google_app_engine_standard_app_version.release: release@p.iam.gserviceaccount.com has no roles/cloudtasks.enqueuer on projects/p/locations/europe-west1/queues/q',
    ],
  },
  {
    what: 'an application that it may not see',
    changes: { 'google_project_iam_member.enqueuer': null },
    findings: [
      'google_cloudfunctions2_function.delay: enqueuer@p.iam.gserviceaccount.com has no roles/appengine.appViewer on projects/p',
    ],
  },
  {
    what: 'a subscription that it may not ask about',
    changes: { 'google_pubsub_subscription_iam_member.viewer': null },
    findings: [
      'google_cloudfunctions2_function.delay: enqueuer@p.iam.gserviceaccount.com has no roles/pubsub.viewer on projects/p/subscriptions/later',
    ],
  },
])('the grants of a deployable whose environment names $what', ({ changes, findings }) => {
  expect(findingsWith(changes)).toEqual(findings);
});

test('a function must wait for its grants, except those on resources that depend on the function', () => {
  const needed = ['google_project_iam_member.state', 'google_pubsub_topic_iam_member.out'];
  const found = (waitedFor: readonly string[]) => {
    const resources = worldWith()
      .all()
      .map((resource) =>
        resource.address === 'google_cloudfunctions2_function.fifo'
          ? { ...resource, waitedFor }
          : resource,
      );
    return grantRules.flatMap((rule) => rule.findings(createWorld(resources)));
  };
  expect(Object.keys(validResources)).toEqual(expect.arrayContaining(needed));
  expect(found(needed)).toEqual([]);
  expect(found(needed.slice(1))).toEqual([
    'google_cloudfunctions2_function.fifo: it does not wait for google_project_iam_member.state',
  ]);
});
