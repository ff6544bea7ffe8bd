/** A scenario that rolls savepoints back while publishes are still running. */

import { expect } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import type { Queryable } from '../../../src/entry/postgres.ts';
import { handledOrders } from './postgres-clients.ts';

/** A transaction, or a savepoint inside one, as an SQL library exposes it. */
export type Level = {
  readonly transaction: Queryable;
  run(text: string): PromiseLike<unknown>;
  nested(work: (inner: Level) => Promise<unknown>): Promise<unknown>;
};

export function withStatements(
  transaction: Queryable,
  run: Level['run'],
  begin: string,
  undo: string,
): Level {
  const level: Level = {
    transaction,
    run,
    async nested(work) {
      await run(begin);
      await work(level).finally(() => run(undo));
    },
  };
  return level;
}
export const withSavepoints = (
  transaction: Queryable,
  run: Level['run'] = (text) => transaction.query(text, []),
) => withStatements(transaction, run, 'SAVEPOINT item', 'ROLLBACK TO item');

export const kinds = { plain: {}, stream: { stream: 's' }, delayed: { delayMs: 1 } };
const statementsBeforeFailure = [['SELECT 1 / 0'], [], ['SELECT 1'], ['SELECT 1', 'SELECT 2']];
export const keptKeys = Object.keys(kinds)
  .flatMap((kind) => statementsBeforeFailure.map((_, index) => `kept ${kind} ${index}`))
  .sort();

type Publish = (message: { key: string; text: string }, transaction: Queryable) => Promise<unknown>;

/** Publishes before and inside savepoints that roll back, without waiting for either call. */
export async function reserveAll(outer: Level, publish: Publish): Promise<void> {
  for (const [kind, more] of Object.entries(kinds))
    for (const [index, statements] of statementsBeforeFailure.entries()) {
      const calls: Promise<unknown>[] = [];
      const start = (name: string, { transaction }: Level) => {
        calls.push(publish({ key: `${name} ${kind} ${index}`, text: 'x', ...more }, transaction));
        return calls.at(-1);
      };
      const reserve = async ({ run }: Level) => {
        if (statements.length > 0) await Promise.all(statements.map(run));
        throw new Error('no stock');
      };
      await Promise.all([
        start('kept', outer),
        expect(
          outer.nested((inner) =>
            Promise.all([
              reserve(inner),
              start('rolled back', inner),
              start('also rolled back', inner),
            ]),
          ),
        ).rejects.toThrow(/no stock|division by zero|1 \/ 0/),
      ]);
      await Promise.allSettled(calls);
    }
}

export async function expectOnlyKept<Transaction>(
  ptk: Toolkit<Transaction>,
  work: (publish: Publish) => Promise<unknown>,
) {
  const handled = await handledOrders(ptk);
  await work((message, transaction) =>
    ptk.publish('orders', message, { transaction: transaction as never }),
  );
  await expect.poll(async () => (await handled.keys()).sort()).toEqual(keptKeys);
}
