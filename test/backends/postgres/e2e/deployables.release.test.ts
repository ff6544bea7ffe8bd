import { readFileSync } from 'node:fs';
import { PubSub } from '@google-cloud/pubsub';
import { strFromU8, unzipSync } from 'fflate';
import { afterAll, expect, inject, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../../../src/emulator/server.ts';
import { dropSchemas, testPool } from '../../../support/databases/postgres-schemas.ts';
import { emptyStore, newSchema } from '../../../support/databases/postgres-stores.ts';
import { post, pushBody, startFunction } from '../../../support/processes/deployables.ts';

const projectId = 'ptk-deployed';
const emulator = await startEmulator();
const pubsub = new PubSub({ projectId, apiEndpoint: emulator.pubsub.address });
await pubsub.createTopic('final');
afterAll(async () => {
  await pubsub.close();
  await Promise.all([emulator.close(), dropSchemas()]);
});

const common = {
  ...emulator.env,
  GOOGLE_CLOUD_PROJECT: projectId,
  CONSUMER: 'c',
  SINK: 'topic:final',
  DATABASE_URL: inject('postgresUrl'),
};
const dedupIds = async (schema: string) =>
  (
    await testPool().query(`select id from ${schema}.dedup where id not like 'ptk-check~%'`)
  ).rows.map(({ id }) => id);

async function pushedTwice(env: Readonly<Record<string, string>>, key: string) {
  const { url, log, kill } = await startFunction('dedup', { ...common, ...env });
  onTestFinished(kill);
  const body = pushBody({ 'ptk-key': key });
  expect([await post(url, body), await post(url, body)]).toEqual([204, 204]);
  await expect.poll(() => log.filter(({ reason }) => reason === 'duplicate')).toHaveLength(1);
}

test('with STORE=postgres a function keeps its keys there, and deletes expired rows without a schedule', async () => {
  const { schema } = await emptyStore();
  await testPool().query(`insert into ${schema}.dedup (id, version, created_at, written_at, expires_at)
    select 'expired ' || n, gen_random_uuid(), now(), now(), now() - interval '1 day' from generate_series(1, 700) n`);
  const before = emulator.firestore.usage();
  await pushedTwice({ STORE: 'postgres', DATABASE_SCHEMA: schema }, 'a');
  expect(await dedupIds(schema)).toEqual([expect.stringMatching(/^c~/)]);
  expect(emulator.firestore.usage()).toEqual(before);
});

test('DATABASE_URL alone leaves a function on Firestore: its sink may use that variable', async () => {
  const { schema } = await emptyStore();
  await pushedTwice({ DATABASE_SCHEMA: schema }, 'b');
  expect(await dedupIds(schema)).toEqual([]);
});

test('without the schema, or without DATABASE_URL, a function does not start and names the fix', async () => {
  const env = { ...common, STORE: 'postgres', DATABASE_SCHEMA: newSchema() };
  await expect(startFunction('dedup', env)).rejects.toThrow(
    /does not start.*pubsub-toolkit migrate/,
  );
  await expect(startFunction('fifo', { ...env, DATABASE_URL: '' })).rejects.toThrow(
    'DATABASE_URL is not set',
  );
});

test.each(['functions', 'appengine'])('%s.zip installs pg', (name) => {
  const files = unzipSync(
    readFileSync(new URL(`../../../../dist/deploy/${name}.zip`, import.meta.url)),
    {
      filter: (file) => file.name === 'package-lock.json',
    },
  );
  const { packages } = JSON.parse(strFromU8(files['package-lock.json'] ?? new Uint8Array()));
  expect(packages[''].dependencies).toHaveProperty('pg');
  expect(Object.keys(packages)).toEqual(
    expect.arrayContaining(['node_modules/pg', 'node_modules/pg-pool']),
  );
});
