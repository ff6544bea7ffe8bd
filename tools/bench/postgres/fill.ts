import type pg from 'pg';
import { ownerIdOf } from '../../../src/shared/failures/dead-letters/store.ts';
import { consumers } from './traffic.ts';

export type Filling = {
  /**
   * Rows of each kind of waiting message: outbox entries with and without a stream, parked, delayed
   * and retried messages.
   */
  readonly backlog: number;
  /** Rows of each kind of finished work: dedup records, published entries and released delays. */
  readonly finished: number;
  /**
   * Whether the backlog is due, and half of the finished rows have expired. No worker may run then,
   * because the rows are not valid records.
   */
  readonly isDue?: boolean;
};

/**
 * Adds rows to those of `startTraffic`. They use the same consumers, and half of the finished
 * entries use the same streams.
 */
export async function fill(
  pool: pg.Pool,
  schema: string,
  { backlog, finished, isDue = false }: Filling,
): Promise<void> {
  const insert = (
    table: string,
    kind: string,
    count: number,
    columns: Readonly<Record<string, string>>,
    idPrefix = '',
  ) =>
    pool.query(`INSERT INTO ${schema}.${table} (id, version, created_at, written_at, record, ${Object.keys(columns).join(', ')})
      SELECT '${idPrefix}' || md5('${kind}' || n) || md5(n::text), gen_random_uuid(), now(), now(), json_build_object('v', 1, 'filler', repeat('x', 300)),
      ${Object.values(columns).join(', ')} FROM generate_series(1, ${count}) n`);
  const dueAt = `date_trunc('second', now()) ${isDue ? '-' : '+'} interval '30 days' + n * interval '1 ms'`;
  const expiresAt = `now() + CASE WHEN ${isDue} AND n % 2 = 0 THEN interval '-1 day' ELSE interval '8 days' END`;
  const keyHash = 'left(md5(n::text), 16)';
  const owners = consumers.map((name) => ({ consumer: name, subscription: name }));
  const oneOf = (names: readonly string[]) =>
    `(ARRAY['${names.join("', '")}'])[n % ${names.length} + 1]`;
  const place = (stream: string) => ({ stream, epoch: '1', seq: 'n' });
  const spread = (one: string) => `CASE WHEN n % 4 < 2 THEN '${one}' ELSE 'other-' || n % 1000 END`;

  await insert('dedup', 'done', finished, { expires_at: expiresAt }, `${consumers[0]}~`);
  const published = { state: "'published'", key_hash: keyHash, expires_at: expiresAt };
  await insert('outbox', 'published', finished, { ...published, ...place(spread('stream-0')) });
  await insert('delays', 'fired', finished, { ...published, state: "'fired'", due_at: 'now()' });
  for (const table of ['streams', 'cursors'])
    await insert(table, 'idle', finished / 10, { expires_at: 'NULL' });
  await insert('relays', 'idle', finished / 10, { expires_at: expiresAt });

  const pending = { state: "'pending'", key_hash: keyHash, due_at: dueAt };
  await insert('outbox', 'numbered', backlog, {
    ...pending,
    ...place(spread(isDue ? 'stream-0' : 'stuck')),
  });
  await insert('outbox', 'unordered', backlog, { ...pending, ...place("''") });
  await insert('parked', 'early', backlog, {
    consumer: oneOf(consumers),
    due_at: dueAt,
    ...place(spread('stuck')),
  });
  await insert('delays', 'pending', backlog, pending);
  await insert('retries', 'waiting', backlog, {
    owner: oneOf(owners.map(ownerIdOf)),
    due_at: dueAt,
    position: '0',
  });
}
