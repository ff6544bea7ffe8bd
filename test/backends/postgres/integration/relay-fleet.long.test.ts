import pg from 'pg';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { configOfOptions } from '../../../../src/connect/toolkit.ts';
import type { PostgresOptions } from '../../../../src/entry/postgres.ts';
import { createRuntime } from '../../../../src/runtime/runtime.ts';
import { silentLog } from '../../../../src/testing/doubles.ts';
import { statementIn } from '../../../support/databases/pg-calls.ts';
import { begun } from '../../../support/databases/postgres-connections.ts';
import { dropSchemas, newPool } from '../../../support/databases/postgres-schemas.ts';
import { emptyStore, unmigratedStore } from '../../../support/databases/postgres-stores.ts';
import { recordingPublisher } from '../../../support/fakes/recording-publisher.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';
import { patientSystem } from '../../../support/time/patient-system.ts';

afterAll(dropSchemas);

/** A pool that records in `sent` the statements about the outbox and its relays. */
function recordingPool(sent: string[]) {
  class Recording extends pg.Client {
    override query(...call: never[]): never {
      const { text } = statementIn(call);
      if (/\.(outbox|relays)\b/.test(text)) sent.push(text);
      return Reflect.apply(super.query, this, call) as never;
    }
  }
  return newPool({ Client: Recording });
}

/**
 * Simulates several processes that never poll. Their monotonic clock stands still, so no periodic
 * search is ever due.
 */
async function fleet(options: PostgresOptions = {}) {
  const { schema } = await emptyStore();
  const publisher = recordingPublisher();
  const system = { ...patientSystem, clock: { ...patientSystem.clock, monotonicMs: () => 0 } };
  const start = async (sent: string[] = []) => {
    const settings = { schema, pollMs: 3_600_000, connections: 2, ...options };
    const store = unmigratedStore(settings, recordingPool(sent));
    const runtime = createRuntime(configOfOptions({ projectId: 'shop' }, {}), {
      store: async () => store,
      broker: { publisher, getTopic: async () => ({}), mayPublish: async () => true } as never,
      tasks: { schedulerFor: () => ({}), load: async () => {} } as never,
      system,
      log: silentLog,
    });
    onTestFinished(runtime.close);
    await runtime.startBackground();
    return runtime;
  };
  const writer = await start();
  // All of the application's transactions use the same database connection.
  const pool = newPool({ max: 1 });
  let count = 0;
  const publish = async (stream?: string) => {
    const { client, commit } = await begun(pool);
    await writer.publish('orders', [{ key: `k${++count}`, text: 'a', stream }], client);
    await commit();
    await expect.poll(() => publisher.published.length, { interval: 2 }).toBe(count);
  };
  return { start, publish };
}

test.each(['s', undefined])(
  'other processes stop sending statements for the messages of a writer, with stream %s',
  async (stream) => {
    const { start, publish } = await fleet();
    const sent: string[] = [];
    for (let count = 0; count < 3; count++) await start(sent);
    const costOfFive = async () => {
      for (let count = 0; count < 5; count++) await publish(stream);
      return sent.splice(0).length;
    };
    expect(await costOfFive()).toBeGreaterThan(0);
    await expect.poll(costOfFive).toBe(0);
  },
);

test('a writer observes its commits without notifications', async () => {
  const { publish } = await fleet({ listen: false });
  for (const stream of ['s', 's', undefined]) await publish(stream);
});

test('watchCommit reports neither an open transaction nor a rollback', async () => {
  const { store } = await emptyStore();
  const reported: string[] = [];
  const watched = async (name: string) => {
    const transaction = await begun();
    const watch = async () => {
      await store.streams.lookWithin(transaction.client, name, []);
      store.watchCommit?.(transaction.client, () => reported.push(name));
    };
    await store.streams.callsIn(transaction.client)?.run(watch);
    return transaction;
  };
  const slow = await watched('slow');
  await (await watched('rolled back')).rollback();
  await (await watched('fast')).commit();
  await expect.poll(() => reported).toEqual(['fast']);
  await slow.commit();
  await expect.poll(() => reported).toEqual(['fast', 'slow']);
});

test("an idle relay's watches share the statement that polls for due delayed messages", async () => {
  const { schema } = await emptyStore();
  const [system, sent] = [manualSystem(), [] as string[]];
  const settings = { schema, listen: false, pollMs: 1_000 };
  const store = unmigratedStore(settings, recordingPool(sent), system);
  await new Promise((resolve, reject) =>
    store.waitingDelays.watch({ state: 'pending', limit: 1 }, resolve, reject),
  );
  await system.time.advance(300);
  await new Promise((resolve, reject) => store.streams.watch(0, resolve, reject));
  await new Promise((resolve, reject) => store.watchRelayLease('key', resolve, reject));
  await store.ready();
  sent.length = 0;
  await system.time.advance(700);
  await expect.poll(() => sent).toEqual([expect.stringMatching(/\.delays.*\.outbox.*\.relays/s)]);
});
