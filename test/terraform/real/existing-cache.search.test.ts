import { test } from 'vitest';
import { projectId } from '../cases.ts';
import { sentence } from '../deployment.ts';
import { objectOf } from './mock/json.ts';
import { deployedVariables, openProject } from './project.ts';

const location = `projects/${projectId}/locations/europe-west1`;
const network = `projects/${projectId}/global/networks/data`;
const transitEncryptionMode = 'SERVER_AUTHENTICATION';
const endpoints = [{ connections: [{ pscAutoConnection: { network, projectId } }] }];
const engines = {
  redis: { api: 'redis', configs: 'redisConfigs', instance: 'keys' },
  valkey: { api: 'memorystore', configs: 'engineConfigs', instance: `${location}/instances/keys` },
};

test.concurrent.for([
  {
    engine: 'redis',
    fields: { authorizedNetwork: network, authEnabled: true, transitEncryptionMode },
    url: 'rediss://default:made-up@10.9.0.2:6378',
    variables: { REDIS_CA_FILE: '/etc/pubsub-toolkit/ca.pem', REDIS_CLUSTER: 'off' },
  },
  {
    engine: 'valkey',
    fields: { endpoints, mode: 'CLUSTER_DISABLED', transitEncryptionMode },
    url: 'rediss://10.9.0.2:6379',
    variables: { REDIS_CA_FILE: '/etc/pubsub-toolkit/ca.pem', REDIS_CLUSTER: 'off' },
  },
  {
    engine: 'valkey',
    fields: { endpoints, mode: 'CLUSTER' },
    url: 'redis://10.9.0.4:6379',
    variables: { REDIS_CA_FILE: '', REDIS_CLUSTER: 'on' },
  },
] as const)(
  "Google's provider reads an existing $engine at $url, and never changes it",
  { timeout: 1_800_000 },
  async ({ engine, fields, url, variables }, context) => {
    const { expect } = context;
    const { mock, configure } = await openProject(context);
    const { api, configs, instance } = engines[engine];
    const path = `/${api}/v1/${location}/instances`;
    await mock.call('POST', `${path}?instanceId=keys`, fields);
    const deployment = configure({ dedup_backend: engine, cache: { create: false, instance } });
    expect(await deployment.init()).toEqual([]);
    expect(sentence(await deployment.plan())).toMatch(
      new RegExp(`volatile-lru.* gcloud ${api} instances update keys .*policy=noeviction`),
    );

    await mock.call('PATCH', `${path}/keys`, { [configs]: { 'maxmemory-policy': 'noeviction' } });
    const before = await mock.call('GET', `${path}/keys`);
    expect(await deployment.apply()).toEqual([]);
    expect(await deployment.changes()).toEqual([]);
    expect(await deployedVariables(mock, 'ptk-dedup')).toMatchObject(variables);
    const secret = `/secretmanager/v1/projects/${projectId}/secrets/ptk-dedup-url/versions/1:access`;
    expect(objectOf((await mock.call('GET', secret)).body.payload).data).toBe(btoa(url));
    const connector = await mock.call('GET', `/vpcaccess/v1/${location}/connectors/ptk-vpc`);
    expect(connector.body.network).toBe('data');

    expect(await deployment.destroy()).toEqual([]);
    expect(await mock.inventory()).toEqual([`${api}/${location}/instances/keys`]);
    expect(await mock.call('GET', `${path}/keys`)).toEqual(before);
  },
);
