import { FieldValue } from '@google-cloud/firestore';
import type pg from 'pg';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { onFirestore, onPostgres } from '../../support/databases/database-under-test.ts';
import { postgresConnections } from '../../support/databases/postgres-connections.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

if (onFirestore)
  describe('ptk.transaction on Firestore', () => {
    const { connectedAnew, emulator } = connections();

    test.each([true, false])(
      'commits once if the response to its commit is lost (with a read: %s)',
      async (reads) => {
        const ptk = await connectedAnew({ relay: false });
        const account = ptk.firestore.doc('accounts/1');
        let runs = 0;
        const result = await ptk.transaction(async (transaction) => {
          if (reads) await transaction.get(account);
          transaction.set(account, { balance: FieldValue.increment(1) }, { merge: true });
          if (++runs === 1)
            emulator().faults.add({ kind: 'answer-lost', rpc: 'Firestore.Commit', times: 1 });
          return runs;
        });
        expect([result, runs, (await account.get()).data()]).toEqual([1, 1, { balance: 1 }]);
      },
    );

    test('reports an unknown outcome if Firestore stays unreachable', async () => {
      const ptk = await connectedAnew({ relay: false });
      const failing = ptk.transaction((transaction) => {
        transaction.set(ptk.firestore.doc('accounts/1'), {});
        // Fails with DATA_LOSS. The client would retry other error codes for minutes.
        const request = vi
          .spyOn(Object(ptk.firestore), 'request')
          .mockRejectedValue(Object.assign(new Error('lost'), { code: 15 }));
        onTestFinished(() => request.mockRestore());
      });
      await expect(failing).rejects.toMatchObject({
        code: 'STORE_UNAVAILABLE',
        committed: 'unknown',
      });
    });
  });

if (onPostgres)
  describe('ptk.transaction on Postgres', () => {
    const { begin } = postgresConnections();

    /**
     * Records a payment in a transaction whose connection breaks at COMMIT.
     * @param hasRestarted whether Postgres appears to have restarted when the toolkit reconnects
     */
    async function pay({ isApplied = false, hasRestarted = false }) {
      const { ptk, pool, effects, rows } = await begin();
      const { got, handle } = recorder();
      await ptk.subscribe('payments', handle);
      pool.once('acquire', (client: pg.PoolClient) => {
        const query = client.query.bind(client);
        client.query = (async (statement: string, values?: unknown[]) => {
          const isCommit = /COMMIT$/.test(statement);
          const result = isCommit && !isApplied ? undefined : await query(statement, values);
          if (isCommit) throw new Error('Connection terminated unexpectedly');
          if (hasRestarted && result?.rows?.[0]?.server) result.rows[0].server = 'an earlier start';
          return result;
        }) as never;
      });
      const outcome = await ptk
        .transaction(async (transaction) => {
          await transaction.query(`insert into ${effects} values ('paid')`);
          await ptk.publish('payments', { key: 'paid', text: 'paid' }, { transaction });
          return 'result';
        })
        .catch(({ code, committed }) => ({ code, committed }));
      return { outcome, got, booked: (await rows(`select from ${effects}`)).length };
    }

    test('resolves and publishes if only the response to COMMIT is lost', async () => {
      const { outcome, booked, got } = await pay({ isApplied: true });
      expect([outcome, booked]).toEqual(['result', 1]);
      await expect.poll(() => got).toEqual(['paid']);
    });

    test('rejects with a retryable error if COMMIT did not arrive', async () => {
      const { outcome, booked } = await pay({ isApplied: false });
      expect([outcome, booked]).toEqual([{ code: 'STORE_UNAVAILABLE', committed: undefined }, 0]);
    });

    test('reports an unknown outcome after a restart, which may reuse the transaction id', async () => {
      const { outcome } = await pay({ isApplied: true, hasRestarted: true });
      expect(outcome).toEqual({ code: 'STORE_UNAVAILABLE', committed: 'unknown' });
    });
  });
