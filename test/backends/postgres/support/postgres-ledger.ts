import type pg from 'pg';

/**
 * The tables of a sample application. They have no unique constraint, so only the toolkit prevents
 * a message from being written to the ledger twice.
 */
export const ledgerTables = `
  CREATE TABLE orders (line serial, key text, stream text);
  CREATE TABLE ledger (consumer text, key text, stream text, predecessors integer, worker text, at timestamptz DEFAULT clock_timestamp());
  CREATE INDEX ON ledger (consumer, stream)`;

type Client = Pick<pg.PoolClient, 'query'>;
type Order = { readonly key?: string | undefined; readonly stream?: string | undefined };

/**
 * Records a message that every consumer is expected to write to the ledger. In a transaction, call
 * this after `publish`: the stream is then locked, so the column `line` follows commit order.
 */
export const recordOrder = (client: Client, { key, stream }: Order): Promise<unknown> =>
  client.query('INSERT INTO orders (key, stream) VALUES ($1, $2)', [key, stream]);

/**
 * Inserts a ledger row for a handled message. The row includes how many rows of the same stream
 * were committed before it.
 */
export const book = (
  client: Client,
  consumer: string,
  { key, stream }: Order,
  worker: string,
): Promise<unknown> =>
  client.query(
    `INSERT INTO ledger (consumer, key, stream, predecessors, worker)
      SELECT $1, $2, $3, count(*), $4 FROM ledger WHERE consumer = $1 AND stream = $3`,
    [consumer, key, stream, worker],
  );

export type LedgerFaults = Record<'lost' | 'repeated' | 'unexpected' | 'reordered', string[]>;

export const noFaults: LedgerFaults = { lost: [], repeated: [], unexpected: [], reordered: [] };

/** Compares the ledger with the orders. It uses none of the toolkit's tables or sequence numbers. */
export async function ledgerFaults(
  client: Client,
  consumers: readonly string[],
): Promise<LedgerFaults> {
  const { rows } = await client.query(
    `WITH expected AS (
      SELECT consumer, key, CASE WHEN stream IS NULL THEN 0 ELSE rank() OVER (PARTITION BY consumer, stream ORDER BY line) - 1 END AS predecessors
      FROM orders, unnest($1::text[]) consumer
    ), booked AS (SELECT consumer, key, count(*), min(predecessors) AS predecessors FROM ledger GROUP BY 1, 2)
    SELECT consumer || ' ' || key AS name,
      CASE WHEN count IS NULL THEN 'lost' WHEN count > 1 THEN 'repeated' WHEN e.predecessors IS NULL THEN 'unexpected' ELSE 'reordered' END AS fault
    FROM expected e FULL JOIN booked b USING (consumer, key)
    WHERE count > 1 OR e.predecessors IS DISTINCT FROM b.predecessors ORDER BY 1`,
    [consumers],
  );
  const named = (kind: string) =>
    rows.filter(({ fault }) => fault === kind).map(({ name }) => name);
  return {
    lost: named('lost'),
    repeated: named('repeated'),
    unexpected: named('unexpected'),
    reordered: named('reordered'),
  };
}
