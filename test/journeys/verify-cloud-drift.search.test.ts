import { test } from 'vitest';
import { projectId } from '../terraform/cases.ts';
import { expectFailure, timeout } from './support/verify-cloud.ts';

/**
 * The App Engine application and default service that an earlier run of `verify:cloud` leaves in
 * the project.
 */
const existing = [
  { type: 'google_app_engine_application', values: { location_id: 'us-central' } },
  {
    type: 'google_app_engine_standard_app_version',
    values: { service: 'default', version_id: 'live' },
  },
].map(({ type, values }) => ({ type, values: { project: projectId, ...values } }));

test('beside an App Engine application, a value that always changes fails only the second plan', {
  timeout,
}, async () => {
  const edit = {
    file: 'terraform/modules/sources/main.tf',
    from: '"Pub/Sub toolkit: images of the functions"',
    to: 'timestamp()',
  };
  await expectFailure(
    { edits: [edit], existing },
    ['second plan'],
    /existing application in us-central.*google_artifact_registry_repository\.this will be updated/s,
  );
});
