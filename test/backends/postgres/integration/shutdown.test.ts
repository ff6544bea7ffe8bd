/** @module-tag postgres */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, inject, onTestFinished, test } from 'vitest';
import { newPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema, unmigratedStore } from '../../../support/databases/postgres-stores.ts';

const readyForQuery = Buffer.from('Z\0\0\0\x05I');
const fields = 'SFATAL\0C57P01\0Mterminating connection due to administrator command\0\0';
const shutdown = Buffer.concat([
  Buffer.from([0x45, 0, 0, 0, fields.length + 4]),
  Buffer.from(fields),
]);

/**
 * Starts a proxy, and returns the Postgres URL through it. The proxy sends the end of each login
 * together with a shutdown error, in one chunk, which is how a busy process would read them.
 */
async function shuttingDown(): Promise<string> {
  const url = new URL(inject('postgresUrl'));
  const proxy = createServer((client) => {
    const server = connect(Number(url.port || 5432), url.hostname);
    for (const socket of [client, server]) socket.on('error', () => {});
    client.pipe(server);
    server.on('data', (chunk: Buffer) =>
      chunk.includes(readyForQuery)
        ? client.end(Buffer.concat([chunk, shutdown]))
        : client.write(chunk),
    );
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void proxy.close());
  return Object.assign(new URL(url), { host: `127.0.0.1:${(proxy.address() as AddressInfo).port}` })
    .href;
}

test.each([
  ['the user’s pool', true],
  ['the toolkit’s pool', false],
])(
  'a shutdown just after a login of %s fails the transaction, and does not end the process',
  async (_, isUsers) => {
    const pool = newPool({ connectionString: await shuttingDown() });
    const store = unmigratedStore({ schema: newSchema() }, pool);
    await expect(store.transaction(async () => {}, { isUsers })).rejects.toMatchObject({
      code: 'STORE_UNAVAILABLE',
    });
    expect(pool.totalCount).toBe(0);
  },
);
