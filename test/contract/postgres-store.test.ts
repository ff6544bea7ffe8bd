import { createServer } from 'node:net';
import { afterAll, describe, test } from 'vitest';
import { dropSchemas, newPool } from '../support/postgres-schemas.ts';
import { effectsIn, emptyStore, unmigratedStore } from '../support/postgres-stores.ts';
import { storeContract, storeOutageContract } from './store.ts';

afterAll(dropSchemas);

describe('Store on Postgres', () => storeContract({ test }, () => emptyStore()));

const refusing = createServer((socket) => socket.destroy());
await new Promise<void>((resolve) => refusing.listen(0, '127.0.0.1', resolve));
afterAll(() => void refusing.close());

describe('Store on a Postgres that closes every connection', () =>
  storeOutageContract({ test }, () => {
    const pool = newPool({ connectionString: `postgres://nobody@127.0.0.1:${Object(refusing.address()).port}/none` });
    return { store: unmigratedStore({}, pool), ...effectsIn('none') };
  }));
