import { expect, test } from 'vitest';
import { findingsWith, withEnvironment } from './valid-deployment.ts';
import type { Applied, Fields } from './world.ts';

const fifo = 'google_cloudfunctions2_function.fifo';
const url = 'rediss://default:secret@10.0.0.1:6378';
const redis: Applied = {
  address: 'google_redis_instance.keys',
  type: 'google_redis_instance',
  values: {
    host: '10.0.0.1',
    port: 6378,
    auth_string: 'secret',
    transit_encryption_mode: 'SERVER_AUTHENTICATION',
    server_ca_certs: [{ cert: 'PEM' }],
    redis_configs: { 'maxmemory-policy': 'noeviction' },
  },
};
const connection = (connection_type: string, ip_address: string) => ({
  psc_auto_connection: [{ connection_type, ip_address, port: 6379 }],
});
const valkey: Applied = {
  address: 'google_memorystore_instance.keys',
  type: 'google_memorystore_instance',
  values: {
    endpoints: [
      {
        connections: [
          connection('CONNECTION_TYPE_READER', '10.0.0.3'),
          connection('CONNECTION_TYPE_PRIMARY', '10.0.0.2'),
        ],
      },
    ],
    transit_encryption_mode: 'SERVER_AUTHENTICATION',
    managed_server_ca: [{ ca_certs: [{ certificates: ['PEM', 'PEM 2'] }] }],
    engine_configs: { 'maxmemory-policy': 'noeviction' },
  },
};

const secret = (id: string, secret_data: string): readonly Applied[] => [
  {
    address: `google_secret_manager_secret_version.${id}`,
    type: 'google_secret_manager_secret_version',
    values: { secret: `projects/p/secrets/${id}`, version: '1', secret_data },
  },
  {
    address: `google_secret_manager_secret_iam_member.${id}`,
    type: 'google_secret_manager_secret_iam_member',
    values: {
      secret_id: id,
      role: 'roles/secretmanager.secretAccessor',
      member: 'serviceAccount:worker@p.iam.gserviceaccount.com',
    },
  },
];

type Given = {
  readonly cache?: Applied;
  readonly url?: string;
  readonly ca?: string;
  readonly service?: Fields;
};
/** The findings for a function that stores its keys in a cache. */
function found({
  cache = redis,
  url: given = url,
  ca = 'PEM',
  service = {},
}: Given): readonly string[] {
  const more = {
    vpc_connector: 'projects/p/locations/l/connectors/c',
    secret_environment_variables: [{ key: 'REDIS_URL', secret: 'url', version: '1' }],
    secret_volumes: [
      { mount_path: '/etc/keys', secret: 'ca', versions: [{ path: 'ca.pem', version: '1' }] },
    ],
    ...service,
  };
  const told = withEnvironment('fifo', { STORE: 'redis', REDIS_CA_FILE: '/etc/keys/ca.pem' }, more);
  return findingsWith(told, [cache, ...secret('url', given), ...secret('ca', ca)]);
}

test.each<{ what: string; given: Given; findings: readonly string[] }>([
  { what: 'its URL', given: {}, findings: [] },
  {
    what: 'a URL without TLS',
    given: { url: url.replace('rediss:', 'redis:') },
    findings: ['REDIS_URL begins with redis:; google_redis_instance.keys takes rediss:'],
  },
  {
    what: 'another password',
    given: { url: url.replace('secret', 'other') },
    findings: ['REDIS_URL has not the password of google_redis_instance.keys'],
  },
  {
    what: 'another host',
    given: { url: url.replace('10.0.0.1', '10.0.0.9') },
    findings: ['REDIS_URL names 10.0.0.9:6378, where no cache is'],
  },
  {
    what: 'another certificate',
    given: { ca: url },
    findings: ['REDIS_CA_FILE has not the certificates of google_redis_instance.keys'],
  },
  {
    what: 'no way into its network',
    given: { service: { vpc_connector: null } },
    findings: ['without vpc_connector it does not reach google_redis_instance.keys'],
  },
  {
    what: 'the primary of Valkey',
    given: { cache: valkey, url: 'rediss://10.0.0.2:6379', ca: 'PEM\nPEM 2' },
    findings: [],
  },
  {
    what: 'a replica, which only reads',
    given: { cache: valkey, url: 'rediss://10.0.0.3:6379', ca: 'PEM\nPEM 2' },
    findings: ['REDIS_URL names 10.0.0.3:6379, where no cache is'],
  },
])('a function with a cache is given $what', ({ given, findings }) => {
  expect(found(given)).toEqual(findings.map((finding) => `${fifo}: ${finding}`));
});

test('swapped secrets are reported', () => {
  expect(found({ url: '-----BEGIN CERTIFICATE-----', ca: url })).toEqual([
    expect.stringMatching(/fifo: REDIS_URL is .* has an invalid format/),
  ]);
});

test('a secret needs a version, and a grant', () => {
  const service = {
    secret_environment_variables: [{ key: 'REDIS_URL', secret: 'other', version: '1' }],
  };
  expect(found({ service })).toEqual([
    `${fifo}: worker@p.iam.gserviceaccount.com has no roles/secretmanager.secretAccessor on other`,
    `${fifo}: REDIS_URL is not set; STORE=redis needs it`,
  ]);
});
