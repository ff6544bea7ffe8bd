import { createServer, Socket } from 'node:net';
import { afterAll, describe, expect, test } from 'vitest';
import { manualTime } from '../../../../src/emulator/core/time.ts';
import { postgres } from '../../../../src/entry/postgres.ts';
import { dropSchemas, newPool } from '../../../support/databases/postgres-schemas.ts';
import {
  effectsIn,
  emptyStore,
  unmigratedStore,
} from '../../../support/databases/postgres-stores.ts';
import { patientSystem } from '../../../support/time/patient-system.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';
import { storeContract, storeOutageContract } from '../../support/store-suite.ts';

afterAll(dropSchemas);

const nextSchema = reusedSchemas();

describe('Store on Postgres', () =>
  storeContract({ test }, async () => emptyStore({ schema: await nextSchema() })));

test('a closed store refuses calls with an error that callers do not retry, and leaves no socket open to a silent server', async () => {
  const sockets: Socket[] = [];
  const stream = () => sockets[sockets.push(new Socket()) - 1];
  const { schema } = await emptyStore();
  const clock = manualTime();
  const store = postgres(newPool({ stream }), { schema }).openStore({
    system: { ...patientSystem, clock },
    log: console,
  });
  await store.ready();
  // Neither the client's Terminate message nor the closing of the socket reaches the server.
  for (const socket of sockets) Object.assign(socket, { write: () => true, end: () => socket });
  await Promise.all([store.close(), clock.advance(2_000)]);
  expect(sockets.map(({ destroyed }) => destroyed)).toEqual([true]);
  for (const call of [store.ready, () => store.transaction(async () => {})])
    await expect(call()).rejects.toMatchObject({ code: 'SERVICE_UNAVAILABLE' });
});

const refusing = createServer((socket) => socket.destroy());
await new Promise<void>((resolve) => refusing.listen(0, '127.0.0.1', resolve));
afterAll(() => void refusing.close());

describe('Store on a Postgres that closes every connection', () =>
  storeOutageContract({ test }, () => {
    const pool = newPool({
      connectionString: `postgres://nobody@127.0.0.1:${Object(refusing.address()).port}/none`,
    });
    return { store: unmigratedStore({}, pool), ...effectsIn('none') };
  }));
