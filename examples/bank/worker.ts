import pg from 'pg';
import { connect } from 'pubsub-toolkit';
import { postgres } from 'pubsub-toolkit/postgres';
import { bookTransfers, requestTransfer, type Transfer } from './bank.ts';

// One instance of the bank's service. run.ts starts it, sends it transfers to request, and kills
// it.

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on('error', (error) => console.error(`an idle connection was lost: ${error.message}`));

// A service that always has CPU need not wait for Pub/Sub after a commit: the relay publishes in
// the background.
const ptk = await connect({ database: postgres(pool), cpu: 'always' });
await bookTransfers(ptk);

process.on('message', (transfer: Transfer) => {
  const answer = (isAccepted: boolean) => () => process.send?.({ id: transfer.id, isAccepted });
  requestTransfer(ptk, transfer).then(answer(true), answer(false));
});
process.on('disconnect', () => process.exit());
process.send?.('ready');
