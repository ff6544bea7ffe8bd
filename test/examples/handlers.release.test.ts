import { context, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import {
  InMemorySpanExporter,
  SimpleSpanProcessor,
  TracerProvider,
} from '@opentelemetry/sdk-trace';
import { expect, onTestFinished } from 'vitest';
import { addUpPayments } from '../../examples/batch-transaction.ts';
import { loadRows } from '../../examples/batches.ts';
import { shadowReport, subscribeInvoices } from '../../examples/existing-topic.ts';
import { healthServer } from '../../examples/health.ts';
import { checkOut } from '../../examples/traced.ts';
import { keepLedger, placeOrder } from '../../examples/transaction.ts';
import { billOrders } from '../../examples/typed-topic.ts';
import {
  burst,
  burstSize,
  documentsOf,
  eventually,
  example,
  orders,
  publishTwice,
  serve,
} from './example.ts';

/** These examples have no types. */
const load = (file: string) => import(new URL(`../../examples/${file}`, import.meta.url).href);

const ascending = (numbers: readonly number[]) => numbers.toSorted((a, b) => a - b);
const sum = burst.reduce((total, n) => total + n);

example('transaction.ts', 'each order has its ledger entry', async ({ connect }) => {
  const ptk = await connect();
  await keepLedger(ptk);
  await Promise.all(orders.map(({ key, json }) => placeOrder(ptk, key, json.total)));
  const expected = Object.fromEntries(orders.map(({ key, json }) => [key, json]));
  await eventually(() => documentsOf(ptk, 'ledger')).toEqual(expected);
  expect(await documentsOf(ptk, 'orders')).toEqual(expected);
});

example('batches.ts', 'each row is inserted once, after an overload', async ({ connect }) => {
  const ptk = await connect();
  const inserted: unknown[] = [];
  let calls = 0;
  const subscribed = await loadRows(ptk, {
    async insert(rows) {
      if (++calls === 1) return 'overloaded';
      inserted.push(...rows);
      return 'inserted';
    },
  });
  await publishTwice(ptk, 'rows', orders);
  await eventually(() => inserted.length).toBeGreaterThanOrEqual(burstSize);
  await subscribed.close();
  expect(inserted).toHaveLength(burstSize);
  expect(new Set(inserted)).toEqual(
    new Set(orders.map(({ key, json }) => ({ insertId: key, json }))),
  );
});

example('batch-transaction.ts', 'each payment is added and receipted once', async ({ connect }) => {
  const ptk = await connect();
  const receipts: number[] = [];
  await ptk.subscribe('receipts', (message) => void receipts.push(message.json().cents));
  await addUpPayments(ptk);
  const payments = burst.map((cents) => ({ key: `payment-${cents}`, json: { cents } }));
  await publishTwice(ptk, 'payments', payments);
  await eventually(() => ascending(receipts)).toEqual(burst);
  expect(await documentsOf(ptk, 'totals')).toEqual({ payments: { cents: sum } });
});

example(
  'retries.mjs',
  'outages are retried, and rejections given up',
  async ({ connect }) => {
    const ptk = await connect();
    const responses = [[200], [503, 200], [503, 503, 200], [422], [429]];
    const statuses = burst.map((): number[] => []);
    const send = async ({ total }: { total: number }, { attempt }: { attempt: number }) => {
      const status = responses[total % responses.length]?.[attempt - 1] ?? 0;
      statuses[total]?.push(status);
      return { status };
    };
    await (await load('retries.mjs')).syncToCrm(ptk, send);
    await ptk.publish('orders', orders);
    await eventually(() => statuses).toEqual(burst.map((n) => responses[n % responses.length]));
    await eventually(() => ptk.deadLetters.count({ reason: 'refused' })).toBe(
      burstSize / responses.length,
    );
  },
  { leaves: ['deadLetters', 'retrying'] },
);

example(
  'dead-letters.mjs',
  'only the failures of the outage run again',
  async ({ connect }) => {
    const ptk = await connect();
    const paid: number[] = [];
    let isDown = true;
    const pay = (total: number) => {
      if (total < 0) throw new Error('a bug');
      if (isDown) throw Object.assign(new Error('down'), { code: 'ECONNREFUSED' });
      paid.push(total);
    };
    await ptk.subscribe('payments', (message) => pay(message.json().total), {
      retry: { attempts: 1 },
    });
    await ptk.publish('payments', [...orders, { key: 'bug', json: { total: -1 } }]);
    await eventually(() => ptk.deadLetters.count()).toBe(burstSize + 1);
    isDown = false;
    expect(await (await load('dead-letters.mjs')).retryAfterOutage(ptk)).toBe(burstSize);
    await eventually(() => ascending(paid)).toEqual(burst);
    await eventually(() => ptk.deadLetters.count()).toBe(1);
  },
  { leaves: ['deadLetters'] },
);

example(
  'hooks.mjs',
  'each handler has its own key, and bad input is reported',
  async ({ connect }) => {
    const ptk = await connect();
    const { currentKey, subscribeToCrm } = await load('hooks.mjs');
    const events: string[] = [];
    await subscribeToCrm(ptk, {
      send: async ({ total }: { total: number }) =>
        void events.push(`${await total} ${currentKey.getStore()}`),
      report: ({ code }: { code: string }) => events.push(code),
      notify: (text: string) => events.push(text),
    });
    await ptk.publish('crm', { key: 'bad', text: '{' });
    await publishTwice(ptk, 'crm', orders);
    await eventually(() => events.toSorted()).toEqual(
      [...burst.map((n) => `${n} order-${n}`), 'MALFORMED_MESSAGE', 'bad: malformed'].sort(),
    );
  },
  { leaves: ['deadLetters'] },
);

example(
  'existing-topic.ts',
  'a trial counts duplicates, which are then dropped',
  async ({ connect }) => {
    const ptk = await connect();
    const topic = ptk.pubsub.topic('orders');
    const sendTwice = (ids: readonly number[]) =>
      Promise.all(
        ids.flatMap((id) =>
          [1, 2].map((sentAt) => topic.publishMessage({ json: { id, total: 20, sentAt } })),
        ),
      );
    const inTrial: number[] = [];
    const trial = await subscribeInvoices(ptk, (message) => inTrial.push(message.json().id), true);
    await sendTwice(burst);
    await eventually(() => inTrial).toHaveLength(2 * burstSize);
    await eventually(() => shadowReport(ptk)).toEqual({
      duplicates: burstSize,
      conflicts: 0,
      malformed: 0,
    });
    await trial.close();

    const handled: number[] = [];
    await subscribeInvoices(ptk, (message) => handled.push(message.json().id), false);
    const ids = burst.map((n) => burstSize + n);
    await sendTwice(ids);
    await eventually(() => ascending(handled)).toEqual(ids);
    expect(await ptk.deadLetters.count()).toBe(0);
  },
);

example(
  'typed-topic.ts',
  'the orders of each customer are billed in order',
  async ({ connect }) => {
    const ptk = await connect();
    const billed: [string, Date][] = [];
    await billOrders(ptk, async (...call) => void billed.push(call));
    const orderedAt = '2026-01-01T09:00:00Z';
    const ids = burst.map((n) => `later-${n}`);
    await ptk.publish(
      'orders',
      ids.map((id) => ({ key: id, stream: 'c-4', json: { id, customer: 'c-4', orderedAt } })),
    );
    await eventually(() => billed).toEqual(
      ['order-17', ...ids].map((id) => [id, new Date(orderedAt)]),
    );
  },
);

example(
  'health.ts',
  'the probe passes during a burst, and fails after close',
  async ({ connect }) => {
    const ptk = await connect();
    const server = healthServer(ptk);
    const url = await serve((request, response) => void server.emit('request', request, response));
    const probe = async () => (await fetch(url)).status;
    const statuses: number[] = [];
    await ptk.subscribe('orders', async () => void statuses.push(await probe()));
    await publishTwice(ptk, 'orders', orders);
    await eventually(() => statuses).toEqual(burst.map(() => 200));
    await ptk.close();
    expect(await probe()).toBe(503);
  },
);

// The example caches the first tracer that it gets, so all runs of its test must share this
// exporter and provider.
const exporter = new InMemorySpanExporter();
const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });

example('traced.ts', 'each checkout has one trace through its delay', async ({ connect }) => {
  trace.setGlobalTracerProvider(provider);
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  onTestFinished(() => {
    trace.disable();
    context.disable();
    exporter.reset();
  });
  const ptk = await connect();
  await checkOut(ptk);
  await Promise.all(
    burst.map((n) =>
      trace
        .getTracer('shop')
        .startActiveSpan('checkout', (span) =>
          ptk
            .publish('orders', { key: `later-${n}`, text: '', delayMs: 100 })
            .finally(() => span.end()),
        ),
    ),
  );
  const traces = () =>
    [...Map.groupBy(exporter.getFinishedSpans(), (span) => span.spanContext().traceId).values()]
      .map((spans) => spans.map(({ name }) => name))
      .filter((names) => names.includes('checkout'));
  const names = expect.arrayContaining(['checkout', 'send orders', 'process billing', 'charge']);
  await eventually(traces).toEqual(Array(burstSize + 1).fill(names));
});

example(
  'transaction.ts',
  'with a stream, the transactions also run in order',
  async ({ connect }) => {
    const ptk = await connect();
    const db = ptk.firestore;
    await ptk.subscribe(
      'shipping',
      async (message, { transaction }) => {
        const shipment = await transaction.get(db.doc(`shipments/${message.json().id}`));
        const steps = [...(shipment.get('steps') ?? []), message.json().step];
        transaction.set(shipment.ref, { steps });
      },
      { topic: 'orders', transaction: true },
    );
    const steps = ['placed', 'paid', 'sent'];
    await Promise.all(
      burst.map(async (id) => {
        for (const step of [...steps, 'sent']) {
          const message = { key: `${id}/${step}`, stream: `order-${id}`, json: { id, step } };
          await db.runTransaction((transaction) => ptk.publish('orders', message, { transaction }));
        }
      }),
    );
    await eventually(() => documentsOf(ptk, 'shipments')).toEqual(
      Object.fromEntries(burst.map((id) => [id, { steps }])),
    );
  },
);
