import pg from 'pg';
import { connect, deadLetter } from 'pubsub-toolkit';
import { postgres } from 'pubsub-toolkit/postgres';

// Charges each order. The payment row, the `paid` message and the stream's position commit together.

const { DATABASE_URL, DATABASE_SCHEMA, PAYMENT_API_URL } = process.env;
const pool = new pg.Pool({ connectionString: DATABASE_URL, query_timeout: 30_000, max: 20 });
// Without a listener, a lost connection crashes the process.
pool.on('connect', (client) => client.on('error', (error) => console.error(error.message)));
const ptk = await connect({ database: postgres(pool, { schema: DATABASE_SCHEMA }) });

async function charge(message, { transaction, send, signal, idempotencyKey }) {
  const { id, customer, cents } = message.json();

  // No transaction can undo this call. The key makes a repeated call return the first charge.
  const response = await fetch(`${PAYMENT_API_URL}/charges`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': idempotencyKey },
    body: JSON.stringify({ order: id, cents }),
    signal,
  });
  // A retry cannot change a declined card, and would hold up the customer's later orders.
  if (response.status === 402) return deadLetter('declined');
  if (!response.ok) throw new Error(`the payment API answered ${response.status}`);
  const { chargeId } = await response.json();

  await transaction.query(
    'INSERT INTO payments (order_id, customer, cents, charge_id) VALUES ($1, $2, $3, $4)',
    [id, customer, cents, chargeId],
  );
  // No timestamp: after a restore, the same message is sent again, and must be a duplicate.
  await send({ topic: 'payments', key: `${id}/paid`, stream: customer, json: { id, customer } });
}

await ptk.subscribe('billing', charge, {
  topic: 'orders',
  transaction: true,
  timeoutMs: 5_000,
  // After five failures the customer's stream is blocked, and `doctor` prints how to resume it.
  retry: { attempts: 5 },
  // After a crash, another worker takes a stream over when its lease ends.
  fifo: { leaseMs: 10_000 },
});

process.once('SIGTERM', () => ptk.close().then(() => pool.end()));
console.log('ready');
