import type { ServerResponse } from 'node:http';
import { json } from 'node:stream/consumers';
import { parentPort } from 'node:worker_threads';
import { listen } from './listen.ts';

// The HTTP server of the payment API. It runs in a worker thread, because Node accepts one
// connection per turn of the event loop. Beside a busy emulator, the calls of a restarted service
// would time out before they are accepted, and so would their retries.

export type PaymentRequest = {
  readonly id: number;
  readonly caller: string;
  readonly idempotencyKey: string;
  readonly order: string;
  readonly cents: number;
};

export type PaymentReply = { readonly status: number; readonly body?: object } | 'drop';

const responses = new Map<number, ServerResponse>();
let lastId = 0;

const { url } = await listen((request, response) => {
  const id = ++lastId;
  responses.set(id, response);
  response.on('close', () => responses.delete(id));
  const caller = request.url?.split('/')[1] ?? '';
  const idempotencyKey = String(request.headers['idempotency-key']);
  json(request).then(
    (body) => parentPort?.postMessage({ ...(body as object), id, caller, idempotencyKey }),
    () => response.destroy(),
  );
});

parentPort?.on('message', ({ id, reply }: { id: number; reply: PaymentReply }) => {
  const response = responses.get(id);
  if (reply === 'drop') response?.destroy();
  else response?.writeHead(reply.status).end(JSON.stringify(reply.body));
});
parentPort?.postMessage(url);
