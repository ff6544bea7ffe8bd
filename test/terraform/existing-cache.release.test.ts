import { expect, test } from 'vitest';
import { projectId } from './cases.ts';
import { sentence } from './deployment.ts';
import { openProjectWith } from './existing-resources.ts';
import type { Resource } from './provider/cloud.ts';
import { worldOf } from './rules/world.ts';

const timeout = 600_000;
const keeps = { 'maxmemory-policy': 'noeviction' };
const redis = (name: string, values: Resource['values']): Resource => ({
  type: 'google_redis_instance',
  values: {
    project: projectId,
    region: 'europe-west1',
    name,
    host: '10.0.0.3',
    port: 6379,
    server_ca_certs: [],
    authorized_network: `projects/${projectId}/global/networks/data`,
    redis_configs: keeps,
    ...values,
  },
});
const instances: readonly Resource[] = [
  redis('keys', {}),
  redis('evicting', { redis_configs: { 'maxmemory-policy': 'allkeys-lru' } }),
  redis('ptk-dedup', {
    redis_version: 'REDIS_5_0',
    authorized_network: 'projects/host/global/networks/shared',
  }),
  {
    type: 'google_memorystore_instance',
    values: {
      project: projectId,
      location: 'europe-west1',
      instance_id: 'iam',
      authorization_mode: 'IAM_AUTH',
      endpoints: [],
      managed_server_ca: [],
    },
  },
];
const using = (instance: string, more = {}) => ({
  dedup_backend: 'redis',
  cache: { create: false, instance, ...more },
});

test('the plan rejects an instance that cannot keep keys, and names each fix', {
  timeout,
}, async () => {
  const { withVariables } = await openProjectWith(instances);
  const refusal = async (variables: Record<string, unknown>) =>
    sentence(await withVariables(variables).plan());
  expect(await refusal(using('evicting'))).toContain(
    `gcloud redis instances update evicting --project=${projectId} --region=europe-west1 --update-redis-config=maxmemory-policy=noeviction`,
  );
  expect(await refusal(using('evicting', { two_tier: true }))).toBe('');
  expect(await refusal(using('ptk-dedup'))).toMatch(
    /needs Redis 6.* Set cache.vpc_connector.* this module's own instance/,
  );
  expect(await refusal({ ...using('iam'), dedup_backend: 'valkey' })).toMatch(
    /IAM_AUTH.* volatile-lru.* no automatically created endpoint/,
  );
  const sizes = {
    memory_size_gb: 2,
    node_type: 'HIGHMEM_MEDIUM',
    tier: 'STANDARD_HA',
    replica_count: 1,
    version: 'REDIS_7_2',
    network: 'data',
  };
  const sized = await refusal(using('keys', sizes));
  for (const name of Object.keys(sizes)) expect(sized).toContain(`Remove cache.${name},`);
});

test('an existing Redis without TLS or a password is used, and another one must be drained', {
  timeout,
}, async () => {
  const { withVariables } = await openProjectWith(instances);
  const deployment = withVariables(using('keys'));
  expect(await deployment.apply()).toEqual([]);
  const state = await deployment.state();
  const world = worldOf(state);
  expect([...world.all('google_redis_instance'), ...world.all('google_compute_network')]).toEqual(
    [],
  );
  expect(state.outputs).toMatchObject({
    cache_address: '10.0.0.3:6379',
    environment: { dedup: { REDIS_CA_FILE: '' } },
  });
  const secrets = world.all('google_secret_manager_secret_version');
  expect(secrets.map(({ values }) => values.secret_data)).toContain('redis://10.0.0.3:6379');

  const fullName = `projects/${projectId}/locations/europe-west1/instances/keys`;
  expect(await withVariables(using(fullName)).changes()).toEqual([]);
  expect(sentence(await withVariables({ dedup_backend: 'redis' }).plan())).toContain(
    `dedup_backend was "redis on ${fullName}" and is now "redis"`,
  );
});
