import type { PoolClient } from 'pg';
import type { Toolkit } from 'pubsub-toolkit';

export async function syncPrices(
  ptk: Toolkit<PoolClient>,
  sync: (transaction: PoolClient) => Promise<void>,
) {
  await ptk.subscribe(
    'price-sync',
    async ({ dueAt }, { transaction }) => {
      // Postgres releases the lock when the transaction ends, also after a crash.
      const { rows } = await transaction.query(
        "SELECT pg_try_advisory_xact_lock(hashtext('price-sync')) AS locked",
      );
      if (rows[0].locked) await sync(transaction);
      else console.warn('skipped, because another run has not finished:', dueAt);
    },
    { transaction: true },
  );
  await ptk.delays.schedule('price-sync', { id: 'price-sync', json: {} }, { everyMs: 3_600_000 });
}
