import { expect, test } from 'vitest';
import { type Changes, findingsWith, withEnvironment } from './valid-deployment.ts';
import type { Applied } from './world.ts';

const release = 'release@p.iam.gserviceaccount.com';
const asRelease: Applied = {
  address: 'google_service_account_iam_member.enqueuer',
  type: 'google_service_account_iam_member',
  values: {
    service_account_id: `projects/p/serviceAccounts/${release}`,
    role: 'roles/iam.serviceAccountUser',
    member: 'serviceAccount:enqueuer@p.iam.gserviceaccount.com',
  },
};
const handlerLess: Changes = {
  ...withEnvironment('delay', { DELAY_MODE: 'handler-less', RELEASE_ACCOUNT: release }),
  'google_app_engine_standard_app_version.release': null,
  // Only tasks that call App Engine need the App Engine viewer role.
  'google_project_iam_member.enqueuer': null,
};

test.each<{
  what: string;
  changes?: Changes;
  grants?: readonly Applied[];
  findings: readonly string[];
}>([
  { what: 'have every grant', findings: [] },
  {
    what: 'may not publish',
    changes: { 'google_pubsub_topic_iam_member.release': null },
    findings: [
      `${release}, as which its tasks publish, has no roles/pubsub.publisher on projects/p/topics/out`,
    ],
  },
  {
    what: 'run as an account that the delay function may not use',
    grants: [],
    findings: [
      `enqueuer@p.iam.gserviceaccount.com has no roles/iam.serviceAccountUser on ${release}`,
    ],
  },
])('handler-less tasks that $what', ({ changes = {}, grants = [asRelease], findings }) => {
  const found = findings.map((finding) => `google_cloudfunctions2_function.delay: ${finding}`);
  expect(findingsWith({ ...handlerLess, ...changes }, grants)).toEqual(found);
});
