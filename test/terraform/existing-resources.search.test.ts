import { expect, test } from 'vitest';
import type { Deployment } from './deployment.ts';
import { held, openProjectWith, writeImports } from './existing-resources.ts';
import { worldOf } from './rules/world.ts';

/** A long timeout, because each test runs `terraform apply` several times. */
const timeout = 600_000;

test('an existing database fails the apply, and is used with create = false', {
  timeout,
}, async () => {
  const { withVariables } = await openProjectWith([held.database]);
  const refused = await withVariables({}).apply();
  expect(refused).toHaveLength(1);
  expect(refused[0]).toContain(
    '409: projects/my-project-1/databases/pubsub-toolkit already exists',
  );
  const reusing = withVariables({ firestore: { create: false } });
  expect(await reusing.apply()).toEqual([]);
  expect(await reusing.changes()).toEqual([]);
});

test('resources imported as the README says can be changed and destroyed', {
  timeout,
}, async () => {
  const { root, withVariables } = await openProjectWith(Object.values(held));
  writeImports(root);
  const features = {
    features: { delay: true },
    app_engine: { create: false, location: 'europe-west' },
  };
  const adopting = withVariables(features);
  expect(await adopting.apply()).toEqual([]);
  expect(await adopting.changes()).toEqual([]);
  const ending = withVariables({
    ...features,
    labels: { team: 'orders' },
    firestore: { delete_on_destroy: true },
  });
  expect(await ending.apply()).toEqual([]);
  expect(await ending.destroy()).toEqual([]);
  expect(await ending.leftovers()).toEqual([]);
});

test('the steps of the README deploy again after a destroy', { timeout }, async () => {
  const { withVariables } = await openProjectWith([]);
  const features = { features: { dedup: true, fifo: true, delay: true } };
  const first = withVariables(features);
  expect(await first.apply()).toEqual([]);
  expect(await first.destroy()).toEqual([]);
  const refused = (await first.apply())
    .map((error) => /409: .* already exists|-retries-1 was deleted/.exec(error)?.[0])
    .sort();
  expect(refused).toEqual([
    '-retries-1 was deleted',
    '-retries-1 was deleted',
    '409: my-project-1 already exists',
    '409: projects/my-project-1/databases/pubsub-toolkit already exists',
  ]);
  // A delay queue depends on the App Engine application, so the queue's own error appears only with
  // an existing application.
  const without = {
    ...features,
    firestore: { create: false, indexes: false },
    app_engine: { create: false, location: 'europe-west1', service: 'default' },
  };
  expect((await withVariables(without).apply()).join('\n')).toMatch(
    /400: a queue of the name \S+ was deleted a short while ago/,
  );
  const again = withVariables({ ...without, queues: { generation: 2 } });
  expect(await again.apply()).toEqual([]);
  expect(await again.changes()).toEqual([]);
});

test('a Valkey with the former default node type is resized in place, and nothing else changes', {
  timeout,
}, async () => {
  const { withVariables } = await openProjectWith([]);
  const valkey = { dedup_backend: 'valkey', features: { observability: false } };
  const cacheOf = async (deployment: Deployment) => {
    const [cache] = worldOf(await deployment.state()).all('google_memorystore_instance');
    return { ...cache?.values };
  };
  // The module's first version supported only this node type.
  const first = withVariables({ ...valkey, cache: { node_type: 'SHARED_CORE_NANO' } });
  expect(await first.apply()).toEqual([]);
  const before = await cacheOf(first);
  const next = withVariables(valkey);
  expect(await next.changes()).toEqual([
    'module.cache[0].google_memorystore_instance.this[0]: update',
  ]);
  expect(await next.apply()).toEqual([]);
  // The service rejects an update that changes the node type together with any other field except
  // engine_configs.
  expect(await cacheOf(next)).toEqual({ ...before, node_type: 'STANDARD_SMALL' });
  expect(await next.changes()).toEqual([]);
});
