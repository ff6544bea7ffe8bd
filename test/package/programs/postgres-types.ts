import { Pool } from 'pg';
import { connect } from 'pubsub-toolkit';
import { fromPrisma, type PrismaTransaction, postgres } from 'pubsub-toolkit/postgres';
import { underFaults } from 'pubsub-toolkit/testing';

/** Only compiled: a handler gets the client of `pg`, and `publish` takes a client or an adapter. */
export async function usePostgres(tx: PrismaTransaction, pool = new Pool()): Promise<void> {
  const ptk = await connect({ database: postgres(pool, { schema: 'messages' }) });
  await ptk.publish('orders', { key: 'a', json: 1 }, { transaction: await pool.connect() });
  await ptk.publish('orders', { key: 'b', json: 2 }, { transaction: fromPrisma(tx) });
  await ptk.subscribe(
    'ledger',
    async (_, { transaction }) => {
      const { rows } = await transaction.query<{ total: number }>('select 1 as total');
      // @ts-expect-error The client is typed, and it is no Firestore transaction.
      transaction.create(rows);
    },
    { transaction: true },
  );
  await underFaults((own) => own.transaction((client) => client.escapeIdentifier('a')), {
    database: postgres(pool),
  });
}
