import { request as forward } from 'node:http';
import { pipeline } from 'node:stream';
import { listen } from './listen.ts';

export type Backend = { readonly port: number };

/**
 * Passes each request to the next backend, as the front end of Cloud Run does.
 * @param onFailure receives a line for each request that did not succeed
 */
export async function startLoadBalancer(onFailure: (line: string) => void) {
  const backends = new Set<Backend>();
  let turn = 0;
  const server = await listen((request, response) => {
    const { method, url: path, headers } = request;
    response.once('close', () => {
      if (!response.writableEnded) onFailure(`${method} ${path} was abandoned`);
      else if (response.statusCode >= 300) onFailure(`${method} ${path} ${response.statusCode}`);
    });
    const backend = [...backends][turn++ % backends.size];
    if (!backend) return void response.writeHead(503).end();
    const outgoing = forward({ host: '127.0.0.1', port: backend.port, method, path, headers });
    outgoing.on('response', (answer) => {
      // The caller may have given up, as Pub/Sub does at the ack deadline.
      if (response.destroyed) return void answer.resume();
      pipeline(answer, response.writeHead(answer.statusCode ?? 502, answer.headers), () => {});
    });
    outgoing.on('error', () => (response.headersSent ? response : response.writeHead(502)).end());
    request.pipe(outgoing);
  });
  return { ...server, backends };
}

export type LoadBalancer = Awaited<ReturnType<typeof startLoadBalancer>>;
