import { describe, expect, test } from 'vitest';
import { apisOf, needApis } from './apis.ts';
import { createCloud } from './cloud.ts';
import { googleSchema } from './schema.ts';

const project = { id: 'p', number: '12', region: 'europe-west1' };
const service = (name: string) => ({
  type: 'google_project_service',
  values: { project: 'p', service: name },
});

describe('a resource', () => {
  test('is refused while its API is not enabled', () => {
    const cloud = createCloud(() => project, [service('run.googleapis.com')]);
    const create = () => needApis('google_pubsub_topic', cloud);
    expect(create).toThrow(
      '403: pubsub.googleapis.com has not been used in project p before or it is disabled; google_pubsub_topic needs it',
    );
    cloud.create('google_project_service', {
      id: 'p/pubsub.googleapis.com',
      service: 'pubsub.googleapis.com',
    });
    expect(create).not.toThrow();
  });

  test('is accepted if its API was already enabled, or if it needs no API', () => {
    const cloud = createCloud(() => project, [service('pubsub.googleapis.com')]);
    expect(() => needApis('google_pubsub_subscription_iam_member', cloud)).not.toThrow();
    expect(() => needApis('google_project_iam_member', cloud)).not.toThrow();
  });

  test('that is a function also needs the build and runtime APIs', () => {
    expect(apisOf('google_cloudfunctions2_function')).toEqual([
      'cloudfunctions.googleapis.com',
      'artifactregistry.googleapis.com',
      'cloudbuild.googleapis.com',
      'run.googleapis.com',
    ]);
  });

  test('has a known API, unless it belongs to the prerequisites of a project', () => {
    const without = [...googleSchema.resources.keys()].filter((type) => apisOf(type).length === 0);
    expect(without).toEqual(['google_project_iam_member', 'google_project_service']);
  });
});
