import type { Toolkit } from 'pubsub-toolkit';
import { z } from 'zod';

const Order = z.object({ id: z.string(), customer: z.string(), placedAt: z.iso.datetime().transform((text) => new Date(text)) });

export async function billOrders(ptk: Toolkit, bill: (id: string, placedAt: Date) => Promise<void>) {
  const orders = ptk.topic('orders', { schema: Order, key: (order) => order.id, stream: (order) => order.customer });
  await orders.subscribe('billing', ({ value }) => bill(value.id, value.placedAt));
  await orders.publish({ id: 'order-17', customer: 'c-4', placedAt: '2026-01-01T09:00:00Z' });
}
