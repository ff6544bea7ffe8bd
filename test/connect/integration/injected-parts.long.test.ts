import { PubSub } from '@google-cloud/pubsub';
import { describe, expect, inject, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../../src/connect/connect.ts';
import { openToolkit } from '../../../src/connect/open.ts';
import { firestoreClient } from '../../../src/low-level/firestore-client.ts';
import { newKeyPrefix, newProjectId } from '../../support/data/unique-names.ts';
import {
  databaseOptions,
  onFirestore,
  onPostgres,
} from '../../support/databases/database-under-test.ts';
import { migrateSchemaOf } from '../../support/databases/postgres-schemas.ts';
import { connectedRedis } from '../../support/databases/redis-client.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';
import { keptMeter } from '../../support/setups/memory-dedup-workers.ts';

const { emulator, connected, connectedAnew } = connections();

describe('clients and stores passed to connect', () => {
  test('are used, and clients are left open', async () => {
    const { address } = emulator().pubsub;
    const pubsub = new PubSub({ projectId: 'given', apiEndpoint: address });
    const firestore = onFirestore
      ? firestoreClient({ projectId: 'given', host: emulator().firestore.address, ssl: false })
      : undefined;
    const meter = keptMeter();
    const ptk = await connectedAnew({ projectId: 'given', pubsub, firestore, meter });
    expect([ptk.pubsub, firestore && ptk.firestore]).toEqual([pubsub, firestore]);
    const { handle, until } = recorder();
    await ptk.subscribe('orders', handle, { consumer: 'billing', concurrency: 3 });
    await ptk.publish('orders', { key: 'a', text: 'a' });
    await until(1);
    await ptk.close();
    expect(meter.counts.get('ptk.dedup.handled processed')).toBe(1);
    expect(await storedIn(ptk, 'dedup').records()).toMatchObject([
      { id: expect.stringMatching(/^billing/) },
    ]);
    expect(await pubsub.topic('orders').exists()).toEqual([true]);
    await Promise.all([pubsub.close(), firestore?.terminate()]);
  });

  test.each(['redis', 'two-tier'] as const)(
    'with Redis dedup keys are kept there: %s',
    async (store) => {
      const redis = await connectedRedis(inject('redisUrl'));
      const ptk = await connectedAnew({ redis, store });
      const { got, handle, until } = recorder();
      await ptk.subscribe('orders', handle, { consumer: newKeyPrefix() });
      const message = { key: `${newKeyPrefix()}order`, text: 'once' };
      await ptk.publish('orders', message);
      await until(1);
      await ptk.publish('orders', [message, { key: `${message.key} next`, text: 'next' }]);
      await until(2);
      expect(got).toEqual(['once', 'next']);
      expect(await storedIn(ptk, 'dedup').count()).toBe(store === 'redis' ? 0 : 2);
      await ptk.close();
      redis.destroy();
    },
  );

  // The test uses no database, so it runs only in the Firestore variant of this file.
  if (onFirestore)
    test('with Redis alone and no Firestore, messages are handled once and nothing is logged', async () => {
      const redis = await connectedRedis(inject('redisUrl'));
      const log = { debug: vi.fn(), info() {}, warn: vi.fn(), error: vi.fn() };
      const ptk = await openToolkit(
        { projectId: newProjectId(), redis, log },
        { PUBSUB_EMULATOR_HOST: emulator().pubsub.address },
      );
      onTestFinished(() => ptk.close().then(() => redis.destroy()));
      const { got, handle, until } = recorder();
      await ptk.subscribe('orders', handle, { consumer: newKeyPrefix() });
      await expect
        .poll(() => log.debug.mock.calls.map(([, text]) => text))
        .toContain('there is no database, so no relay and no sweep runs');
      await ptk.publish('orders', { key: 'a', text: 'once' });
      await until(1);
      await ptk.publish('orders', [
        { key: 'a', text: 'once' },
        { key: 'b', text: 'next' },
      ]);
      await until(2);
      await ptk.close();
      expect([got, log.warn.mock.calls, log.error.mock.calls]).toEqual([['once', 'next'], [], []]);
    });

  // Firestore only: with the option `database`, retries are stored in Postgres, so Redis is never
  // the only store.
  if (onFirestore)
    test('with Redis alone, messages with an ordering key do not depend on Firestore', async () => {
      const redis = await connectedRedis(inject('redisUrl'));
      const ptk = await connectedAnew({ redis, relay: false });
      onTestFinished(() => ptk.close().then(() => redis.destroy()));
      await ptk.pubsub.createTopic('orders');
      await ptk.pubsub.createSubscription('orders', 'orders', { enableMessageOrdering: true });
      const { got, handle, until } = recorder();
      await ptk.subscribe('orders', handle, { consumer: newKeyPrefix() });
      const queries = vi.spyOn(
        Object.getPrototypeOf(ptk.firestore.collection('any').limit(1)),
        'get',
      );
      onTestFinished(() => queries.mockRestore());
      queries.mockRejectedValue(Object.assign(new Error('unreachable'), { code: 14 }));
      await ptk.publish('orders', { text: 'a', orderingKey: 'k' });
      await until(1);
      expect(got).toEqual(['a']);
    });

  test('with Redis alone, a subscriber finishes what was left in a database that exists', async () => {
    const publisher = await connectedAnew({ relay: false });
    await createSubscription(publisher, 'orders');
    await userData(publisher).transaction((transaction) =>
      publisher.publish('orders', { key: 'left', text: 'left', stream: 's' }, { transaction }),
    );
    const redis = await connectedRedis(inject('redisUrl'));
    const ptk = await connected({ redis, store: 'redis' });
    onTestFinished(() => ptk.close().then(() => redis.destroy()));
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    await until(1);
    expect(got).toEqual(['left']);
  });

  test('an unknown option and a Redis store without a client are rejected', async () => {
    await expect(connectedAnew({ project: 'shop' } as never)).rejects.toThrow(
      'connect has no option project; there are projectId, emulator',
    );
    const ptk = await connectedAnew({ store: 'redis' });
    await expect(ptk.subscribe('orders', recorder().handle)).rejects.toThrow(
      'store "redis" needs redis: a connected client',
    );
  });
});

describe('options', () => {
  test('that are null mean the default, and inherited options count', async () => {
    const projectId = newProjectId();
    if (onPostgres) await migrateSchemaOf(projectId);
    const given = { projectId, emulator: emulator(), log: null, ...databaseOptions(projectId) };
    const ptk = await connect(Object.assign(Object.create({ create: false }), given));
    onTestFinished(ptk.close);
    await expect(ptk.publish('orders', { text: 'a' })).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await createSubscription(ptk, 'orders');
    await expect(
      ptk.subscribe('orders', () => {}, { consumer: null as never }),
    ).resolves.toHaveProperty('close');
  });

  test('of a stream command are read at the call', async () => {
    const ptk = await connectedAnew();
    await ptk.subscribe('billing', () => {});
    await ptk.publish('billing', { stream: 's', text: 'a' });
    await expect
      .poll(() => ptk.streams.status('billing', 's'))
      .toMatchObject({ last: 1, heldMs: 0 });
    const position = { to: 5 };
    const reset = ptk.streams.reset('billing', 's', position);
    position.to = 99;
    expect(await reset).toMatchObject({ status: { last: 5 } });
  });
});
