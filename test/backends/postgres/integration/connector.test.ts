/** @module-tag postgres */
import { connect, type Socket } from 'node:net';
import { afterAll, expect, inject, test } from 'vitest';
import { postgres } from '../../../../src/entry/postgres.ts';
import { dropSchemas, newPool, testPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema } from '../../../support/databases/postgres-stores.ts';
import { clientConnections, handledOrders } from '../../support/postgres-clients.ts';

afterAll(dropSchemas);
const connected = clientConnections();

/**
 * Imitates the socket of Cloud SQL's connector: it is already connecting, and ignores the host and
 * port that `pg` passes to it.
 */
function connectorSocket({ hostname, port }: URL): Socket {
  const socket = connect(Number(port || 5432), hostname);
  return Object.assign(socket, { connect: () => socket });
}

test('all connections of the toolkit use the stream function and the password function of the pool', async () => {
  const url = new URL(inject('postgresUrl'));
  const schema = newSchema();
  const sockets: Socket[] = [];
  const pool = newPool({
    connectionString: undefined,
    application_name: schema,
    idleTimeoutMillis: 0,
    // The real address of the test server. A connection that bypasses the `stream` function
    // therefore succeeds, and shows up in the count below.
    host: url.hostname,
    port: Number(url.port || 5432),
    user: decodeURIComponent(url.username),
    database: url.pathname.slice(1),
    password: async () => decodeURIComponent(url.password),
    stream: () => sockets[sockets.push(connectorSocket(url)) - 1],
  });
  const ptk = await connected(postgres(pool, { schema }));
  const handled = await handledOrders(ptk);
  await ptk.transaction((transaction) =>
    ptk.publish('orders', { key: 'a', stream: 's', text: 'x' }, { transaction }),
  );
  expect(await handled.keys()).toEqual(['a']);

  const sessions = async () =>
    (
      await testPool().query(
        'select client_port, query from pg_stat_activity where application_name = $1',
        [schema],
      )
    ).rows;
  await expect
    .poll(async () => (await sessions()).some(({ query }) => /^listen/i.test(query)))
    .toBe(true);
  const ports = (await sessions()).map((session) => session.client_port);
  expect(ports.length).toBeGreaterThan(pool.totalCount + 1);
  expect(sockets.map(({ localPort }) => localPort)).toEqual(expect.arrayContaining(ports));
});
