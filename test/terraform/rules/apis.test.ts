import { expect, test } from 'vitest';
import { apiRules } from './apis.ts';
import { type Applied, createWorld } from './world.ts';

const enabled = (service: string): Applied => ({
  address: `module.services.google_project_service.this["${service}"]`,
  type: 'google_project_service',
  values: { service },
});
const topic = (...waitedFor: readonly string[]): Applied => ({
  address: 'google_pubsub_topic.a',
  type: 'google_pubsub_topic',
  values: {},
  waitedFor,
});
const found = (...resources: readonly Applied[]) =>
  apiRules.flatMap((rule) => rule.findings(createWorld(resources)));

test('a resource must wait for an API that the same apply enables', () => {
  const services = 'module.services.google_project_service.this';
  const missing = ['google_pubsub_topic.a: it does not wait for pubsub.googleapis.com'];
  expect(found(enabled('pubsub.googleapis.com'), topic(services))).toEqual([]);
  expect(found(enabled('pubsub.googleapis.com'), topic('google_project_service.mine'))).toEqual(
    missing,
  );
  expect(found(enabled('run.googleapis.com'), topic())).toEqual([
    'google_pubsub_topic.a: nobody enables pubsub.googleapis.com',
  ]);
});
