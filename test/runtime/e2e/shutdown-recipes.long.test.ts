import { afterAll, describe, expect, inject, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../../src/entry/emulator.ts';
import { connect } from '../../../src/entry/index.ts';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import { root, textOf } from '../../rules/source.ts';
import { isListening, openRequest } from '../../support/clients/open-request.ts';
import { longProbe } from '../../support/data/long-probe.ts';
import { newProjectId } from '../../support/data/unique-names.ts';
import { dropSchemas, schemaOf, testPool } from '../../support/databases/postgres-schemas.ts';
import { startNode } from '../../support/processes/node-process.ts';

// test/package/fastify.release.test.ts tests the recipe for Fastify.

afterAll(dropSchemas);

/** Starts a server as on Cloud Run, with the table and the document that the shop's routes need. */
async function startService(code: string) {
  const projectId = newProjectId();
  const emulator = await startEmulator();
  onTestFinished(emulator.close);
  const ptk = await connect({ projectId, emulator, relay: false });
  await ptk.firestore.doc('parcels/17').set({}).finally(ptk.close);
  const tables = schemaOf(`${projectId}-tables`);
  const [createTable] = textOf('examples/shop/orders.sql').split(';');
  await testPool().query(
    `create schema ${tables}; set local search_path = ${tables}; ${createTable}`,
  );
  const port = await freePort();
  const env = {
    ...emulator.env,
    ...longProbe,
    METADATA_SERVER_DETECTION: 'none',
    GOOGLE_CLOUD_PROJECT: projectId,
    K_SERVICE: 'shop',
    HOST: '127.0.0.1',
    PORT: String(port),
    DATABASE_URL: inject('postgresUrl'),
    DATABASE_SCHEMA: schemaOf(projectId),
    PGOPTIONS: `-c search_path=${tables}`,
  };
  const lines: string[] = [];
  const args = ['--input-type=module', '--eval', code];
  const { child, ended } = startNode({ args, env, cwd: `${root}/examples/shop` }, (line) =>
    lines.push(line),
  );
  onTestFinished(() => void child.kill('SIGKILL'));
  await expect.poll(() => isListening(port)).toBe(true);
  return {
    port,
    lines,
    ended,
    async terminate() {
      child.kill('SIGTERM');
      await expect.poll(() => isListening(port)).toBe(false);
    },
  };
}

/** Changes the time after which a recipe closes all connections, so that no test races with it. */
const withCutOff = (file: string, ms: number) =>
  textOf(`examples/${file}`).replace('7_000', String(ms));
const neverMs = 600_000;
const order = JSON.stringify({ customer: 'ada', cents: 20 });

describe.each([
  ['cloud-run.mjs', 'PUT /orders/17', order],
  ['shop/orders.mjs', 'PUT /orders/17', order],
  ['shop/shipping.mjs', 'PUT /parcels/17/collected', ''],
])('after SIGTERM, %s', (file, route, body) => {
  test('finishes a request in flight, closes the keep-alive connection and exits', async () => {
    const service = await startService(withCutOff(file, neverMs));
    const request = await openRequest(service.port, route, body);
    await service.terminate();
    expect(await request.finish()).toMatch(/^HTTP\/1.1 204.*connection: close/is);
    expect(await service.ended).toEqual({ code: 0, signal: null });
  });
});

test('after SIGTERM, cloud-run.mjs exits although a client never completes its request', async () => {
  const service = await startService(withCutOff('cloud-run.mjs', 1));
  await openRequest(service.port, 'PUT /orders/17', order);
  await service.terminate();
  expect(await service.ended).toEqual({ code: 0, signal: null });
});

test('after SIGTERM, cloud-run.mjs aborts a slow handler at 5 seconds, and answers the push', async () => {
  const slowHandler = `(_, { signal }) => new Promise((_, reject) => {
    console.log('running');
    signal.onabort = () => (console.log(signal.reason.message), reject(signal.reason));
  })`;
  const service = await startService(
    withCutOff('cloud-run.mjs', neverMs).replace(', ship,', `, ${slowHandler},`),
  );
  const push = JSON.stringify({ message: { messageId: '1', data: btoa('{}') } });
  const response = (await openRequest(service.port, 'POST /pubsub', push)).finish();
  await expect.poll(() => service.lines).toContain('running');
  await service.terminate();
  expect(await response).toMatch(/^HTTP\/1.1 .*connection: close/is);
  expect(await service.ended).toEqual({ code: 0, signal: null });
  expect(service.lines).toContainEqual(expect.stringContaining('5000 ms'));
});
