import { hash, randomUUID } from 'node:crypto';
import pg from 'pg';
import { jsonOf } from '../../../../src/shared/backends/postgres/finished-records.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import type { Guard } from './guards.ts';

// The minimal Postgres consumer with more and more guarantees, for messages that succeed at their
// first attempt. A transaction always takes four round trips and prepares no statement, so that
// two steps differ only in their work.

/** Each step includes the steps before it. */
export const guarantees = {
  record: 'A record with a fingerprint, to detect conflicts',
  indexes: 'Indexes for expiry and diagnosis',
  timeouts: 'Timeouts by `SET LOCAL`, for frozen and dead workers',
  keyLock: 'An advisory lock, to detect a running duplicate',
  claim: 'A claim before the transaction, to count crashes',
  rowLock: 'A row lock on the claim, instead of a lease',
  savepoint: 'A savepoint, to keep the locks after a failed statement',
};
export type Guarantee = keyof typeof guarantees;
export const steps = Object.keys(guarantees) as Guarantee[];

const table = `CREATE TABLE records (
  id text COLLATE "C" PRIMARY KEY, version uuid NOT NULL, record text,
  created_at timestamptz NOT NULL DEFAULT now(), written_at timestamptz NOT NULL DEFAULT now(),
  expires_at timestamptz DEFAULT now() + interval '8 days',
  failure text, renewed_at timestamptz, retrying_kind text, retrying_consumer text)`;
const indexes = ['expires_at', 'failure', 'renewed_at', 'retrying_kind', 'retrying_consumer'].map(
  (column) => `CREATE INDEX ON records (${column}) WHERE ${column} IS NOT NULL`,
);
const timeouts = [
  'SET LOCAL idle_in_transaction_session_timeout = 60000',
  'SET LOCAL client_connection_check_interval = 2000',
];
const insertRecord = 'INSERT INTO records VALUES ($1, $2, $3) ON CONFLICT DO NOTHING';
const insertClaims = `INSERT INTO records SELECT * FROM unnest($1::text[], $2::uuid[], $3::text[])
  ON CONFLICT DO NOTHING RETURNING id`;

/** The key stands in for the body and the message id, which are about as long. */
const recordOf = (key: string): Omit<DedupRecord, 'state'> => ({
  v: 1,
  rev: Date.now(),
  runId: randomUUID().slice(0, 7),
  attempts: 1,
  leaseMs: 60_000,
  ttlMs: 8 * 86_400_000,
  key,
  fingerprint: hash('sha256', `body of ${key}`),
  supersedes: null,
  seqRef: null,
  messageId: key,
  originId: key,
  firstSeenAtMs: Date.now(),
  result: null,
});

type Row = [id: string, version: string, record: string];

const claimsPerStatement = 50;

/**
 * Batches claims into shared statements, which stay at most two statements ahead of the handlers.
 * @returns a function that claims a key, and reports whether the claim was written
 */
function shareClaims(pool: pg.Pool, handlerPool: pg.Pool) {
  const waiting: { row: Row; resolve(isClaimed: boolean): void }[] = [];
  let isWriting = false;
  const flush = async () => {
    if (isWriting || waiting.length === 0 || handlerPool.waitingCount > claimsPerStatement) return;
    isWriting = true;
    const group = waiting.splice(0, claimsPerStatement);
    const columns = [0, 1, 2].map((column) => group.map(({ row }) => row[column]));
    const claimed = new Set((await pool.query(insertClaims, columns)).rows.map(({ id }) => id));
    for (const { row, resolve } of group) resolve(claimed.delete(row[0]));
    isWriting = false;
    setImmediate(flush);
  };
  handlerPool.on('release', flush);
  return (row: Row) =>
    new Promise<boolean>((resolve) => {
      if (waiting.push({ row, resolve }) === 1) setImmediate(flush);
    });
}

export async function guardUpTo(
  last: Guarantee,
  connectionString: string,
): Promise<Guard<pg.PoolClient>> {
  const included = new Set(steps.slice(0, steps.indexOf(last) + 1));
  const only = (step: Guarantee, ...statements: string[]) => (included.has(step) ? statements : []);
  const pool = new pg.Pool({ connectionString });
  const claimPool = new pg.Pool({ connectionString, max: 1 });
  const claim = shareClaims(claimPool, pool);
  await pool.query([table, ...only('indexes', ...indexes)].join('; '));
  return {
    async once(key, run) {
      const [id, version, record] = [hash('sha256', key), randomUUID(), recordOf(key)];
      const textOf = (state: DedupRecord['state']) => jsonOf({ ...record, state });
      if (included.has('claim') && !(await claim([id, version, textOf('running')]))) return;
      const isOwnClaim = `id = '${id}' AND version = '${version}'`;
      const locks = [
        `pg_try_advisory_xact_lock(hashtextextended('${id}', 0))`,
        ...only('rowLock', `(SELECT true FROM records WHERE ${isOwnClaim} FOR UPDATE)`),
      ];
      const opening = [
        'BEGIN',
        ...only('timeouts', ...timeouts),
        ...only('keyLock', `SELECT ${locks.join(', ')}`),
        ...only('savepoint', 'SAVEPOINT handler'),
      ];
      const client = await pool.connect();
      await client.query(opening.join('; '));
      if (included.has('claim')) {
        await run(client);
        const complete = `UPDATE records SET version = '${randomUUID()}', written_at = DEFAULT,
          expires_at = DEFAULT, record = ${pg.escapeLiteral(textOf('done'))} WHERE ${isOwnClaim}`;
        await client.query([...only('savepoint', 'RELEASE handler'), complete].join('; '));
      } else {
        const { rowCount } = await client.query(insertRecord, [id, version, textOf('done')]);
        if (rowCount) await run(client);
      }
      await client.query('COMMIT');
      client.release();
    },
    close: () => Promise.all([pool.end(), claimPool.end()]),
  };
}
