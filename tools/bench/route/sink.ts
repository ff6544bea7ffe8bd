import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { isWhole } from '../function/load.ts';
import { handlerWait } from '../measure/handler-time.ts';

export interface Sink {
  readonly url: string;
  calls(): number;
  /** @throws if a message was repeated or skipped, or came out of order */
  verify(): void;
}

/**
 * A sink that answers at once, or after a varying time in a run with latency. Node's own HTTP server
 * would take a large share of the two cores.
 */
export async function startSink(latencyMs = 0): Promise<Sink> {
  const lastOf = new Map<string, number>();
  let calls = 0;
  let fault: string | undefined;
  const receive = (request: string) => {
    const stream = /"ptk-stream":"([^"]+)"/.exec(request)?.[1] ?? '';
    const sequence = Number(/"ptk-seq":"(\d+)"/.exec(request)?.[1]);
    const last = lastOf.get(stream) ?? 0;
    if (sequence !== last + 1) fault ??= `${stream}: the sink got ${sequence} after ${last}`;
    lastOf.set(stream, sequence);
    calls += 1;
  };
  const server = createServer({ noDelay: true }, (socket) => {
    let request = '';
    socket.setEncoding('latin1').on('error', () => {});
    socket.on('data', async (chunk: string) => {
      request += chunk;
      if (!isWhole(request)) return;
      receive(request);
      request = '';
      await handlerWait(latencyMs);
      socket.write('HTTP/1.1 204 No Content\r\n\r\n');
    });
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    calls: () => calls,
    verify() {
      if (fault) throw new Error(fault);
    },
  };
}
