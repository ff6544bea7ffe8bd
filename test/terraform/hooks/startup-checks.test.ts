import { describe, expect, test } from 'vitest';
import { type Changes, worldWith } from '../rules/valid-deployment.ts';
import { codeIn, needGrants } from './startup-checks.ts';

const outside = () => [];
const archive = (name: string) => ({
  type: 'google_storage_bucket_object',
  values: { bucket: 'code', name: `${name}-1.zip`, source: `./../dist/deploy/${name}.zip` },
});
const cloud = { all: () => [archive('functions'), archive('appengine')], outside };

describe('a deployable', () => {
  test('runs the code of the archive that it is given', () => {
    expect(codeIn(cloud, 'code/functions-1.zip', 'functions-framework')).toMatch(
      /\/dist\/deploy\/functions$/,
    );
    const url = 'https://storage.googleapis.com/code/appengine-1.zip';
    expect(codeIn(cloud, url, 'node app.mjs')).toMatch(/\/dist\/deploy\/appengine$/);
  });

  test('rejects the archive of another deployable', () => {
    expect(() => codeIn(cloud, 'code/functions-1.zip', 'node app.mjs')).toThrow(
      'functions.zip is started by "functions-framework", and not by "node app.mjs"',
    );
    expect(() => codeIn(cloud, 'code/functions-2.zip', 'functions-framework')).toThrow(
      '404: there is no object code/functions-2.zip',
    );
  });
});

describe('a function', () => {
  const id = 'projects/p/locations/l/functions/fifo';
  const start = (changes: Changes) => () => {
    const world = worldWith({ 'google_cloudfunctions2_function.fifo': { id }, ...changes });
    needGrants({ id }, { all: () => world.all(), outside });
  };

  test('starts before the grant on its dead-letter topic exists', () => {
    expect(start({ 'google_pubsub_topic_iam_member.dead': null })).not.toThrow();
  });

  test('does not start before it may use its database', () => {
    expect(start({ 'google_project_iam_member.state': null })).toThrow(
      '403: worker@p.iam.gserviceaccount.com has no roles/datastore.user on projects/p/databases/ptk',
    );
  });
});
