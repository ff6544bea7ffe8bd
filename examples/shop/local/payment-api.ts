import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { PaymentReply, PaymentRequest } from './payment-server.ts';

export type Charge = { readonly chargeId: string; readonly order: string; readonly cents: number };

/** `drop` closes the connection without charging, and `dropAnswer` after charging. */
export type Fault = 'unavailable' | 'declined' | 'drop' | 'dropAnswer' | 'hang';

/** @param caller the first segment of the URL's path */
export type FaultOf = (order: string, caller: string) => Fault | undefined;

/** A payment provider that charges once per idempotency key. One order in 50 fails at first. */
export async function startPaymentApi(random: () => number) {
  const charges = new Map<string, Charge>();
  const faults = new Set<FaultOf>();
  const seen = new Set<string>();
  // A retry never fails by chance, so only an injected fault can use up a message's attempts.
  function flakiness(order: string): Fault | undefined {
    if (seen.has(order)) return undefined;
    // Even a short run loses the response to a charge.
    if (seen.size === 25) return 'dropAnswer';
    if (random() >= 0.02) return undefined;
    return random() < 0.5 ? 'unavailable' : 'dropAnswer';
  }

  function charge(request: PaymentRequest): PaymentReply | 'hang' {
    const { order, cents, caller, idempotencyKey: key } = request;
    const fault = [...faults].map((of) => of(order, caller)).find(Boolean) ?? flakiness(order);
    seen.add(order);
    if (fault === 'hang' || fault === 'drop') return fault;
    if (fault === 'unavailable') return { status: 503 };
    if (fault === 'declined') return { status: 402 };
    const body = charges.get(key) ?? { chargeId: `ch_${charges.size}`, order, cents };
    charges.set(key, body);
    return fault === 'dropAnswer' ? 'drop' : { status: 200, body };
  }

  const server = new Worker(new URL('./payment-server.ts', import.meta.url));
  const [url] = (await once(server, 'message')) as [string];
  server.on('message', (request: PaymentRequest) => {
    const reply = charge(request);
    if (reply !== 'hang') server.postMessage({ id: request.id, reply });
  });
  return {
    url,
    close: () => void server.terminate(),
    charges: () => [...charges.values()],
    /** Asks `faultOf` at every call. @returns a function that ends this */
    inject(faultOf: FaultOf) {
      faults.add(faultOf);
      return () => void faults.delete(faultOf);
    },
  };
}
