import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';

/** Shared with the threads of all links. */
const isSuspended: Int32Array = isMainThread
  ? new Int32Array(new SharedArrayBuffer(4))
  : workerData.isSuspended;

/**
 * Turns off the latency of all links until the returned function is called. Call this while the
 * links are idle.
 */
export function suspendLatency(): () => void {
  Atomics.store(isSuspended, 0, 1);
  return () => void Atomics.store(isSuspended, 0, 0);
}

/**
 * @returns the address of a proxy to `address` that adds `roundTripMs` of latency, or `address`
 *   itself if the latency is 0
 */
export async function slowLink(address: string, roundTripMs: number): Promise<string> {
  if (roundTripMs === 0) return address;
  const worker = new Worker(new URL(import.meta.url), {
    workerData: { address, roundTripMs, isSuspended },
  });
  const [port] = await once(worker, 'message');
  worker.unref();
  return `127.0.0.1:${port}`;
}

export async function slowUrl(url: string, roundTripMs: number): Promise<string> {
  const slow = new URL(url);
  slow.host = await slowLink(slow.host, roundTripMs);
  return slow.href;
}

/** The order is kept, because timers of equal duration fire in the order in which they were set. */
function forward(from: Socket, to: Socket, delayMs: number): void {
  from.on('data', (chunk) =>
    Atomics.load(isSuspended, 0) ? to.write(chunk) : setTimeout(() => to.write(chunk), delayMs),
  );
  from.on('close', () => setTimeout(() => to.end(), delayMs));
  from.on('error', () => to.destroy());
}

if (!isMainThread) {
  const { hostname: host, port } = new URL(`tcp://${workerData.address}`);
  const server = createServer({ noDelay: true }, (client) => {
    const onward = connect({ host, port: Number(port), noDelay: true });
    forward(client, onward, workerData.roundTripMs / 2);
    forward(onward, client, workerData.roundTripMs / 2);
  });
  server.listen(0, '127.0.0.1', () =>
    parentPort?.postMessage((server.address() as AddressInfo).port),
  );
}
