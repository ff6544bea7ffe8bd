import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Firestore } from '@google-cloud/firestore';
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { projectId } from '../../../examples/shop/local/cloud.ts';
import { createService } from '../../../examples/shop/local/service.ts';
import { type Shop, startShop } from '../../../examples/shop/local/shop.ts';
import { root } from '../../package/archive.ts';
import { seed } from '../../support/runner/seed.ts';
import { startScript } from '../scripts.ts';

test('the example ships orders, serves a console for each service and stops on Ctrl-C', {
  timeout: 600_000,
}, async () => {
  const example = startScript('examples/shop/local/run.ts');
  await expect.poll(example.output, { timeout: 300_000 }).toMatch(/[1-9]\d* shipped/);
  const urls = [...example.output().matchAll(/^Console of \w+: (\S+)$/gm)].map(([, url]) => url);
  expect(urls).toHaveLength(3);
  for (const url of urls) expect((await fetch(String(url))).status, url).toBe(200);

  example.pressCtrlC();
  expect(await example.exitCode, example.output()).toBe(0);
  expect(example.output()).toMatch(/Stopping\.\nStopped\.$/);
});

describe('the services', () => {
  let shop: Shop;
  beforeAll(async () => {
    shop = await startShop({
      folder: join(root, 'examples/shop'),
      cli: join(root, 'dist/src/cli/main.js'),
      seed,
      faults: [],
      instances: { orders: 1, billing: 1, shipping: 1 },
      customers: 1,
      ordersPerSecond: 1,
      reminderDelayMs: 1,
      onLine() {},
    });
    return shop.stop;
  });

  test("a declined card does not block the customer's next order", {
    timeout: 600_000,
  }, async () => {
    const { customers, payments } = shop;
    const [declined, next] = [customers.newOrder(), customers.newOrder()];
    payments.inject((order) => (order === declined.id ? 'declined' : undefined));
    await Promise.all([customers.place(declined), customers.place(next)]);
    await expect.poll(() => payments.charges().map(({ order }) => order)).toEqual([next.id]);
  });

  test("a customer's document stays small, however many parcels are shipped", {
    timeout: 600_000,
  }, async () => {
    const { cloud, customers } = shop;
    const { firestore } = cloud.emulator;
    const order = customers.newOrder('regular');
    const path = `customers/${order.customer}`;
    const earlier = Array.from({ length: 1_000 }, (_, n) => `parcel-${n}`);
    const client = new Firestore({ projectId, host: firestore.address, ssl: false });
    onTestFinished(() => client.terminate());
    await client.doc(path).set({ parcels: earlier });
    await customers.place(order);
    await expect
      .poll(() => firestore.document(path))
      .toEqual({ parcels: [...earlier.slice(1), order.id] });
  });

  /** Places an order, and resolves to the HTTP status. */
  async function put(id: string, body: unknown) {
    const url = `http://127.0.0.1:${shop.services.orders.instances()[0]?.port}/orders/${id}`;
    return (await fetch(url, { method: 'PUT', body: JSON.stringify(body) })).status;
  }

  test('orders accepts a repeated request, and rejects another order with the same id', {
    timeout: 600_000,
  }, async () => {
    const order = { customer: 'ada', cents: 100 };
    expect(await Promise.all([put('a', order), put('a', order)])).toEqual([204, 204]);
    expect(await put('a', { ...order, cents: 200 })).toBe(409);
    expect(await put('a', { ...order, customer: 'bob' })).toBe(409);
    expect(await put('a', order)).toBe(204);
  });

  test('orders rejects what billing or shipping could not store, which would block the customer', {
    timeout: 600_000,
  }, async () => {
    const order = { customer: 'ada', cents: 100 };
    const statuses = [
      await put('a%2Fb', order),
      await put('__a__', order),
      await put('a'.repeat(2_000), order),
      await put('e', { ...order, customer: '__ada__' }),
      await put('b', { ...order, customer: 7 }),
      await put('c', { ...order, cents: 2 ** 31 }),
      await put('d', null),
    ];
    expect(statuses).toEqual(statuses.map(() => 400));
    expect(await put(crypto.randomUUID(), order)).toBe(204);
  });
});

test('a process that ignores SIGTERM is not taken for one that an incident has killed', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'shop-service-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const program = "process.on('SIGTERM', () => {}); process.stdin.resume(); console.log('ready')";
  writeFileSync(join(folder, 'hung.mjs'), program);
  const service = createService({ name: 'hung', count: 1, env: () => ({}), onLine() {} });
  await service.start(folder);
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  const stopped = service.stop();
  vi.runAllTimers();
  vi.useRealTimers();
  await stopped;
  expect(service.deaths).toEqual(['SIGKILL after it ignored SIGTERM']);
});
