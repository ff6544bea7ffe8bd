import type pg from 'pg';
import type { Toolkit } from 'pubsub-toolkit';

type Ptk = Toolkit<pg.PoolClient>;

/**
 * Money moves between the accounts of one branch. A transfer that would overdraw its account is
 * refused, so their order matters.
 */
export type Transfer = { id: string; branch: string; from: string; to: string; cents: number };

export const tables = `
  CREATE TABLE accounts (id text PRIMARY KEY, cents bigint NOT NULL CHECK (cents >= 0));
  CREATE TABLE transfers (id text PRIMARY KEY, state text NOT NULL DEFAULT 'requested');`;

/**
 * The transfer and its message commit together. After an error or a crash, call it again with the
 * same id.
 */
export function requestTransfer(ptk: Ptk, transfer: Transfer) {
  return ptk.transaction(async (transaction) => {
    const { rowCount } = await transaction.query(
      'INSERT INTO transfers (id) VALUES ($1) ON CONFLICT DO NOTHING',
      [transfer.id],
    );
    if (rowCount === 1)
      await ptk.publish(
        'transfers',
        { key: transfer.id, stream: transfer.branch, json: transfer },
        { transaction },
      );
  });
}

/**
 * Books each transfer once, and those of a branch in the order of their requests. The handler has
 * no check for duplicates.
 */
export function bookTransfers(ptk: Ptk) {
  return ptk.subscribe(
    'booking',
    async (message, { transaction }) => {
      const { id, from, to, cents }: Transfer = message.json();
      const debit = await transaction.query(
        'UPDATE accounts SET cents = cents - $2 WHERE id = $1 AND cents >= $2',
        [from, cents],
      );
      const isCovered = debit.rowCount === 1;
      if (isCovered)
        await transaction.query('UPDATE accounts SET cents = cents + $2 WHERE id = $1', [
          to,
          cents,
        ]);
      await transaction.query('UPDATE transfers SET state = $2 WHERE id = $1', [
        id,
        isCovered ? 'booked' : 'refused',
      ]);
    },
    // Another worker takes over the branches of a dead one after 10 s, instead of a minute.
    {
      topic: 'transfers',
      transaction: true,
      fifo: { leaseMs: 10_000, sweepAfterMs: 5_000 },
      pull: { sweepEveryMs: 5_000 },
    },
  );
}
