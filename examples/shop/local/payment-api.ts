import { json } from 'node:stream/consumers';
import { listen } from './listen.ts';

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
  const flakiness = (order: string): Fault | undefined =>
    seen.has(order) || random() >= 0.02 ? undefined : random() < 0.5 ? 'unavailable' : 'dropAnswer';

  const server = await listen((request, response) => {
    const charge = ({ order, cents }: Charge) => {
      const caller = request.url?.split('/')[1] ?? '';
      const fault = [...faults].map((of) => of(order, caller)).find(Boolean) ?? flakiness(order);
      seen.add(order);
      if (fault === 'hang') return;
      if (fault === 'unavailable') return void response.writeHead(503).end();
      if (fault === 'declined') return void response.writeHead(402).end();
      if (fault === 'drop') return void response.destroy();
      const key = String(request.headers['idempotency-key']);
      if (!charges.has(key)) charges.set(key, { chargeId: `ch_${charges.size}`, order, cents });
      if (fault === 'dropAnswer') return void response.destroy();
      response.end(JSON.stringify(charges.get(key)));
    };
    (json(request) as Promise<Charge>).then(charge, () => response.destroy());
  });
  return {
    ...server,
    charges: () => [...charges.values()],
    /** Asks `faultOf` at every call. @returns a function that ends this */
    inject(faultOf: FaultOf) {
      faults.add(faultOf);
      return () => void faults.delete(faultOf);
    },
  };
}
