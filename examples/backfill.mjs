import { PGlite } from '@electric-sql/pglite';
import { connect } from 'pubsub-toolkit';
import { postgres } from 'pubsub-toolkit/postgres';

const db = new PGlite();
await db.exec(`
  CREATE TABLE orders (id int PRIMARY KEY, euros int, cents int);
  INSERT INTO orders SELECT n, n FROM generate_series(1, 2500) AS n;
  CREATE TABLE backfills (name text PRIMARY KEY, total int, done int, finished boolean)`);
const ptk = await connect({ projectId: 'shop', emulator: true, database: postgres(db) });

const chunk = (name, after) => ({ key: `${name}/${after}`, json: { name, after } });

// The changed rows, the progress and the message for the next chunk commit together.
async function fillChunk(message, { transaction, send }) {
  const { name, after } = message.json();
  const changed = await transaction.query(
    `WITH ids AS (SELECT id FROM orders WHERE id > $1 ORDER BY id LIMIT 1000),
       filled AS (UPDATE orders SET cents = euros * 100 WHERE id IN (TABLE ids))
     SELECT count(*)::int AS count, max(id) AS last FROM ids`,
    [after],
  );
  const [{ count, last }] = changed.rows;
  const progress = await transaction.query(
    'UPDATE backfills SET done = done + $2, finished = $3 WHERE name = $1 RETURNING done, total',
    [name, count, count === 0],
  );
  if (count === 0) return console.log(`${name}: finished`);
  await send({ topic: 'backfills', ...chunk(name, last) });
  const [{ done, total }] = progress.rows;
  console.log(`${name}: ${done} of ${total}`);
}
await ptk.subscribe('backfill', fillChunk, { topic: 'backfills', transaction: true });

const start = (name) =>
  ptk.transaction(async (transaction) => {
    const { rows } = await transaction.query(
      `INSERT INTO backfills SELECT $1, count(*), 0, false FROM orders
       ON CONFLICT DO NOTHING RETURNING name`,
      [name],
    );
    if (rows.length > 0) await ptk.publish('backfills', chunk(name, 0), { transaction });
  });
await start('cents');
await start('cents'); // starts nothing

await ptk.settled(); // emulator only: waits for the handlers
await ptk.close();
await db.close();
