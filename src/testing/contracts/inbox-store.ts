import assert from 'node:assert/strict';
import { system } from '../../shared/core/time.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import type { InboxStore } from '../../shared/dedup/inbox.ts';
import { assertStored, type ContractHooks, downTests, type OpenStore } from './contract.ts';
import { dedupRecordOf } from './record-store.ts';

/** An inbox, and an application write to include in its transactions. */
export type InboxUnderTest<Transaction> = {
  readonly inbox: InboxStore<Transaction>;
  readonly write: (transaction: Transaction, id: string) => unknown;
  /** Whether the write with this id was committed. */
  readonly isWritten: (id: string) => Promise<boolean>;
};

const keepMs = 60_000;

/**
 * Registers a test for each guarantee of `InboxStore`. The keys are new in each run, so the store
 * may hold other records.
 * @param openDown returns a store whose database is unreachable; if omitted, outages are not tested
 * @example
 * inboxStoreContract({ test }, () => ({
 *   inbox: postgresInbox(pool),
 *   write: (client, id) => client.query('insert into effects values ($1)', [id]),
 *   isWritten: async (id) => (await pool.query('select 1 from effects where id = $1', [id])).rows.length === 1,
 * }));
 */
export function inboxStoreContract<Transaction>(
  hooks: ContractHooks,
  open: OpenStore<InboxUnderTest<Transaction>>,
  openDown?: OpenStore<InboxUnderTest<Transaction>>,
): void {
  const { test } = hooks;
  const newKey = () => `contract~${system.randomId()}`;

  test('a record commits with the callback’s writes, and the next callback receives that record', async () => {
    const [{ inbox, write, isWritten }, key] = [await open(), newKey()];
    const told: (DedupRecord | undefined)[] = [];
    for (const rev of [1, 2]) {
      const transacted = await inbox.transact(
        key,
        async (stored, transaction) => {
          told.push(stored?.record);
          await write(transaction, `${key}-${rev}`);
          return dedupRecordOf('a', rev);
        },
        keepMs,
      );
      assert.equal(transacted, 'committed');
      assert.ok(
        await isWritten(`${key}-${rev}`),
        'the record is there without the writes of its work',
      );
      assertStored((await inbox.get(key))?.record, dedupRecordOf('a', rev));
    }
    assertStored(told, [null, dedupRecordOf('a', 1)]);
  });

  test('nothing is written if the callback returns undefined', async () => {
    const [{ inbox, write, isWritten }, key] = [await open(), newKey()];
    const work = async (_: unknown, transaction: Transaction) =>
      void (await write(transaction, key));
    assert.equal(await inbox.transact(key, work, keepMs), 'nothing');
    assert.deepEqual([await inbox.get(key), await isWritten(key)], [undefined, false]);
  });

  test('if the callback throws, transact rethrows the same error and writes nothing', async () => {
    const [{ inbox, write, isWritten }, key] = [await open(), newKey()];
    const error = new Error('the work fails');
    const work = async (_: unknown, transaction: Transaction) => {
      await write(transaction, key);
      throw error;
    };
    await assert.rejects(inbox.transact(key, work, keepMs), (thrown) => thrown === error);
    assert.deepEqual([await inbox.get(key), await isWritten(key)], [undefined, false]);
  });

  test('concurrent transactions on one key lose no update, and a contended transaction writes nothing', async () => {
    const [{ inbox, write, isWritten }, key] = [await open(), newKey()];
    let tries = 0;
    const committed: string[] = [];
    const contended: string[] = [];
    const raise = async () => {
      for (;;) {
        const id = `${key}-${++tries}`;
        const transacted = await inbox.transact(
          key,
          async (stored, transaction) => {
            await write(transaction, id);
            return dedupRecordOf('a', (stored?.record.rev ?? 0) + 1);
          },
          keepMs,
        );
        if (transacted === 'committed') return committed.push(id);
        contended.push(id);
      }
    };
    await Promise.all([1, 2, 3, 4, 5].map(raise));
    assert.equal((await inbox.get(key))?.record.rev, 5);
    for (const id of committed) assert.equal(await isWritten(id), true);
    for (const id of contended) assert.equal(await isWritten(id), false);
  });

  downTests(hooks, openDown, {
    get: ({ inbox }) => inbox.get(newKey()),
    transact: ({ inbox }) => inbox.transact(newKey(), async () => dedupRecordOf('a', 1), keepMs),
  });
}
