// A push service that passes each message to an API, as the dedup function does with an HTTP sink.
import { createServer } from 'node:http';
import { connect } from 'pubsub-toolkit';

const { SUBSCRIPTION, SINK, PORT } = process.env;
const ptk = await connect({ cpu: 'requests' });
const call = async ({ key }, { signal }) => {
  const headers = { 'idempotency-key': key };
  const response = await fetch(SINK, { method: 'POST', headers, signal });
  await response.body?.cancel();
  if (!response.ok) throw new Error(`the API answered ${response.status}`);
};
const { listener } = await ptk.receive(SUBSCRIPTION, call, { token: 'platform' });
createServer(listener).listen(Number(PORT), '127.0.0.1');
