import type pg from 'pg';
import { DataSource } from 'typeorm';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { deadLetter } from '../../../../src/entry/index.ts';
import { toTypeOrm } from '../../../../src/entry/postgres.ts';
import { collected } from '../../../support/data/collected.ts';
import { begun, postgresConnections } from '../../../support/databases/postgres-connections.ts';
import { testPool } from '../../../support/databases/postgres-schemas.ts';
import { reusedSchemas } from '../../support/postgres-reused-schemas.ts';

const { begin } = postgresConnections(reusedSchemas());

type Context = { transaction: pg.PoolClient; send(message: object, source: object): unknown };

describe.each([
  ['a single message', {}, {}],
  ['a batch', { batch: { size: 1 } }, {}],
  ['a message of a stream', {}, { stream: 'orders' }],
])('%s', (_, mode, position) => {
  /** Runs `handle` once for a message, and returns the outcome for that message. */
  async function attempt(
    { ptk }: Awaited<ReturnType<typeof begin>>,
    handle: (context: Context, message: object) => unknown,
    options: object = {},
  ) {
    const handler = vi.fn((input: object, context: Context) =>
      handle(context, [input].flat()[0] ?? {}),
    );
    await ptk.subscribe(
      'orders',
      handler as never,
      {
        transaction: true,
        retry: { attempts: 1 },
        fifo: { onPoison: 'deadLetter' },
        ...mode,
        ...options,
      } as never,
    );
    await ptk.publish('orders', { key: 'a', text: '', ...position });
    await expect.poll(() => ptk.deadLetters.count()).toBe(1);
    const [letter] = await collected(ptk.deadLetters.list());
    return { calls: handler.mock.calls.length, reason: letter?.reason, error: letter?.error?.name };
  }

  test.each([
    ['times out', { timeoutMs: 2_000 }, (publishing: unknown) => publishing, 'TimeoutError', []],
    ['throws', {}, () => Promise.reject(new RangeError('planned')), 'RangeError', ['blocked']],
  ])(
    'a handler that %s while its publish waits for a lock is rolled back',
    async (_, options, end, error, resolvedKeys) => {
      const world = await begin();
      const { ptk, effects, rows, schema } = world;
      // This async wrapper returns a different promise than `ptk.publish`, so a rejection that
      // nobody awaits would be reported as unhandled.
      const publish = async (transaction: pg.PoolClient, key: string) =>
        ptk.publish('events', { key, text: '', stream: 'hot' }, { transaction });
      await ptk.publish('events', { key: 'first', text: '', stream: 'hot' });
      const other = await begun();
      onTestFinished(async () => void (await other.rollback()));
      await publish(other.client, 'holder');

      const keys: string[] = [];
      const result = await attempt(
        world,
        async ({ transaction }) => {
          await transaction.query(`insert into ${effects} values ('a')`);
          await end(publish(transaction, 'blocked').then(({ key }) => keys.push(key)));
        },
        options,
      );
      expect(result).toEqual({ calls: 1, reason: 'attempts', error });
      await expect.poll(() => keys).toEqual(resolvedKeys);
      await rows(`set local lock_timeout = '30s'; insert into ${effects} values ('a')`);
      expect(await rows(`select from ${schema}.outbox where record like '%blocked%'`)).toEqual([]);
    },
  );

  test('a before-commit hook does not run after a dead letter, which keeps its reason', async () => {
    const { connectionString: url = '' } = testPool().options;
    const source = await new DataSource({ type: 'postgres', url }).initialize();
    onTestFinished(() => source.destroy());
    const beforeTransactionCommit = vi.fn(({ manager }) => manager.query('select 1'));
    source.subscribers.push({ beforeTransactionCommit });
    const result = await attempt(await begin(), ({ transaction }) =>
      toTypeOrm(transaction, source)
        .query('select 1 / 0')
        .catch(() => deadLetter('invalid')),
    );
    expect([result.reason, beforeTransactionCommit.mock.calls.length]).toEqual(['invalid', 0]);
  });

  test('a send that fails and is not awaited does not replace a dead letter', async () => {
    const result = await attempt(await begin(), ({ send }, message) => {
      void send({ topic: '' }, message);
      return deadLetter('invalid');
    });
    expect(result.reason).toBe('invalid');
  });
});
