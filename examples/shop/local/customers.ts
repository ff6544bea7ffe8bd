import { setTimeout } from 'node:timers/promises';

export type Order = { readonly id: string; readonly customer: string; readonly cents: number };

export type CustomersPlan = {
  readonly count: number;
  readonly ordersPerSecond: number;
  readonly random: () => number;
  readonly ordersUrl: string;
  readonly shippingUrl: string;
  readonly isShipped: (order: string) => boolean;
};

/** Customers who order, and collect nine of ten parcels. They repeat each request until it works. */
export function startCustomers(plan: CustomersPlan) {
  const { count, ordersPerSecond, random, ordersUrl, shippingUrl, isShipped } = plan;
  const accepted: Order[] = [];
  const toCollect = new Set<string>();
  /** Each customer waits for one order to be accepted before placing the next. */
  const latest = new Map<string, Promise<void>>();
  let isStopped = false;

  /** @returns false if the customers were stopped first */
  async function put(url: string, body?: object): Promise<boolean> {
    while (!isStopped) {
      const response = await fetch(url, { method: 'PUT', body: JSON.stringify(body ?? {}) }).catch(
        () => undefined,
      );
      await response?.body?.cancel().catch(() => {});
      if (response?.ok) return true;
      await setTimeout(500);
    }
    return false;
  }

  const pick = (choices: number) => Math.floor(random() * choices);
  const newOrder = (customer = `customer-${pick(count)}`): Order => ({
    id: [pick(2 ** 32), pick(2 ** 32)].map((part) => part.toString(36)).join('-'),
    customer,
    cents: 100 + pick(10_000),
  });

  function place(order: Order): Promise<void> {
    const willCollect = random() < 0.9;
    const placed = Promise.resolve(latest.get(order.customer)).then(async () => {
      if (!(await put(`${ordersUrl}/orders/${order.id}`, order))) return;
      accepted.push(order);
      if (willCollect) toCollect.add(order.id);
    });
    latest.set(order.customer, placed);
    return placed;
  }

  const collecting = new Set<Promise<unknown>>();
  const timer = setInterval(() => {
    for (const id of [...toCollect].filter(isShipped)) {
      toCollect.delete(id);
      const request = put(`${shippingUrl}/parcels/${id}/collected`);
      collecting.add(request);
      void request.then(() => collecting.delete(request));
    }
  }, 1_000);

  return {
    /** The orders that the shop has confirmed, each customer's in sequence. */
    accepted: accepted as readonly Order[],
    newOrder,
    place,
    /** Places orders at a steady pace, and resolves once all are accepted. */
    async placeMany(orders: number): Promise<void> {
      for (let placed = 0; placed < orders && !isStopped; placed++) {
        void place(newOrder());
        await setTimeout(1_000 / ordersPerSecond);
      }
      await Promise.all(latest.values());
    },
    isCollecting: () => collecting.size > 0,
    stop() {
      isStopped = true;
      clearInterval(timer);
    },
  };
}
