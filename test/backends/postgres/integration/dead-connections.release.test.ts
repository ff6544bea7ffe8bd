import { once } from 'node:events';
import pg from 'pg';
import { describe, expect, inject, onTestFinished, test } from 'vitest';
import { checkEveryMs } from '../../../../src/shared/backends/postgres/connection/dead-connections.ts';
import type { Owner } from '../../../../src/shared/backends/postgres/connection/driver.ts';
import { poolDriver } from '../../../../src/shared/backends/postgres/connection/pool.ts';
import { settingsOf } from '../../../../src/shared/backends/postgres/options.ts';
import { lazy } from '../../../../src/shared/core/lazy.ts';
import type { Clock } from '../../../../src/shared/core/ports.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { begun } from '../../../support/databases/postgres-connections.ts';
import { testPool } from '../../../support/databases/postgres-schemas.ts';
import { newSchema } from '../../../support/databases/postgres-stores.ts';
import { openNetwork } from '../../../support/servers/network.ts';
import { startPgBouncer } from '../../../support/servers/pgbouncer.ts';
import { patient, patientSystem } from '../../../support/time/patient-system.ts';

/** The timeouts of a check expire in real time. */
const timely = patient(patientSystem, checkEveryMs);

const dead = {
  code: 'STORE_UNAVAILABLE',
  message: 'Postgres: the connection has stopped responding',
};

/** A driver behind a proxy, on a pool without a timeout or a listener. Its checks follow each other at once. */
async function behindProxy({ serverConnections = 0, role = '' } = {}) {
  const name = newSchema();
  let url = new URL(inject('postgresUrl'));
  if (role) {
    await testPool().query(`create role ${name} login password 'test' ${role}`);
    onTestFinished(async () => void (await testPool().query(`drop role ${name}`)));
    Object.assign(url, { username: name, password: 'test' });
  }
  if (serverConnections > 0) {
    const bouncer = await startPgBouncer(url.href, { serverConnections });
    onTestFinished(bouncer.stop);
    url = new URL(bouncer.url);
  }
  const network = await openNetwork();
  network.leadTo(Number(url.port));
  url.port = String(network.port);
  const pool = new pg.Pool({ connectionString: url.href });
  let checks = 0;
  const after: Clock['after'] = (delayMs, run, options) => {
    const isCheck = delayMs === checkEveryMs && options?.ref === false;
    if (isCheck) checks += 1;
    return timely.clock.after(isCheck ? 20 : delayMs, run, options);
  };
  const driver = poolDriver(pool, settingsOf({}), {
    system: { ...timely, clock: { ...timely.clock, after } },
    log: silentLog,
  });
  onTestFinished(async () => {
    await network.close();
    await Promise.all([driver.close(), pool.on('error', () => {}).end()]);
  });
  const blocker = await begun();
  const lock = `select pg_advisory_xact_lock(hashtext('${name}'))`;
  await blocker.client.query(lock);
  const unblock = lazy(async () => void (await blocker.rollback()));
  onTestFinished(unblock);
  return {
    network,
    driver,
    lock,
    unblock,
    inTransaction: <T>(owner: Owner, work: (client: pg.PoolClient) => Promise<T>) =>
      driver.transaction(owner, ({ client }) => work(client)),
    async blocked() {
      const waiting = "select from pg_stat_activity where query = $1 and wait_event = 'advisory'";
      await expect.poll(async () => (await testPool().query(waiting, [lock])).rowCount).toBe(1);
    },
    /** More than a dead connection survives. */
    async manyChecks() {
      const before = checks;
      await expect.poll(() => checks).toBeGreaterThan(before + 5);
    },
  };
}

describe.each([
  ['directly', 0],
  ['behind PgBouncer', 3],
])('connected %s', (_, serverConnections) => {
  describe.each(['handler', 'user'] as const)('in a transaction of a %s', (owner) => {
    test('a statement whose request is lost rejects, and the next transaction works', async () => {
      const { network, inTransaction } = await behindProxy({ serverConnections });
      const lost = inTransaction(owner, (client) => {
        network.silence();
        return client.query('select 1');
      });
      await expect(lost).rejects.toMatchObject(dead);
      await inTransaction(owner, (client) => client.query('select 1'));
    });

    test('a slow statement keeps running, and rejects once its response is lost', async () => {
      const stage = await behindProxy({ serverConnections });
      let hasEnded = false;
      const slow = stage
        .inTransaction(owner, (client) => client.query(stage.lock))
        .catch((error: unknown) => error)
        .finally(() => (hasEnded = true));
      await stage.blocked();
      await stage.manyChecks();
      expect(hasEnded).toBe(false);
      stage.network.silence();
      await stage.unblock();
      expect(await slow).toMatchObject(dead);
    });
  });
});

test('a statement rejects while the whole network is silent', async () => {
  const { network, inTransaction, lock, blocked } = await behindProxy();
  const slow = inTransaction('user', (client) => client.query(lock));
  await blocked();
  network.silenceAll();
  await expect(slow).rejects.toMatchObject(dead);
});

test('a migration’s statement rejects if its request is lost', async () => {
  const { network, driver } = await behindProxy();
  const lost = driver.untimed?.((run) => {
    network.silence();
    return run('select 1');
  });
  await expect(lost).rejects.toThrow('the connection has stopped responding');
});

test.each([
  ['PgBouncer has no other server connection', { serverConnections: 1 }],
  ['the server refuses another connection', { role: 'connection limit 1' }],
])('a slow statement succeeds while %s', async (_, setup) => {
  const { inTransaction, lock, blocked, manyChecks, unblock } = await behindProxy(setup);
  const slow = inTransaction('user', (client) => client.query(lock));
  await blocked();
  await manyChecks();
  await unblock();
  expect(await slow).toMatchObject({ rowCount: 1 });
});

test('a cursor may rest between its rows', async () => {
  const { inTransaction, manyChecks } = await behindProxy();
  await inTransaction('user', async (client) => {
    const suspended = Promise.withResolvers<() => void>();
    class Cursor extends pg.Query {
      handlePortalSuspended = (connection: pg.Connection) =>
        suspended.resolve(() => connection.sync());
    }
    const cursor = new Cursor({ text: 'select generate_series(1, 2)', rows: 1 } as pg.QueryConfig);
    const ended = once(client.query(cursor), 'end');
    const close = await suspended.promise;
    await manyChecks();
    close();
    await ended;
  });
});

test('the first statement of ptk.transaction still takes the snapshot', async () => {
  const { inTransaction } = await behindProxy();
  // Postgres rejects this command once there is a snapshot.
  await inTransaction('user', (client) =>
    client.query('set transaction isolation level serializable'),
  );
});
