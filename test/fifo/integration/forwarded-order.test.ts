import { expect, test, vi } from 'vitest';
import type { ConnectOptions, Toolkit, TransactionHandler } from '../../../src/connect/api.ts';
import type { Outgoing } from '../../../src/runtime/context/message.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { collected } from '../../support/data/collected.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();
const retry = { attempts: 5, minMs: 1, maxMs: 1 };

type Context = Parameters<TransactionHandler>[1];
type Forward = (
  ptk: Toolkit,
  message: Outgoing,
  context: Context,
) => Promise<{ readonly key: string }>;
const publish: Forward = (ptk, message) => ptk.publish('mails', message, { transaction: false });
const publishWithin: Forward = (ptk, message, { transaction }) =>
  ptk.publish('mails', message, { transaction });
const send: Forward = (_, message, context) => context.send({ topic: 'mails', ...message });

/** A connection that records the position and text of each message in `mails`. */
async function pipeline(options: ConnectOptions = {}) {
  const warn = vi.fn();
  const ptk = await connectedAnew({ log: { ...silentLog, warn }, ...options });
  const got: string[] = [];
  await ptk.subscribe(
    'mails',
    (one) =>
      void got.push(`${one.stream?.split('~')[0]} ${one.sequence} ${one.text().slice(0, 10)}`),
  );
  const run = async (texts: readonly string[], handle: TransactionHandler, transaction = false) => {
    await ptk.subscribe('orders', handle, { retry, transaction: transaction as true });
    await ptk.publish(
      'orders',
      texts.map((text) => ({ key: text, stream: 's', text })),
    );
  };
  const warnings = () =>
    warn.mock.calls.map(([, text]) => text).filter((text) => text.includes('loses the order'));
  return { ptk, got, run, warnings };
}

const routes = [
  ['publish', publish],
  ['publish in a transaction', publishWithin],
  ['send', send],
] as const;

test.each(routes)(
  '%s numbers forwarded messages without gaps when the handler filters, splits and is retried',
  async (_, forward) => {
    const { ptk, got, run } = await pipeline();
    const handle: TransactionHandler = async ({ key, attributes }, context) => {
      if (key === 'skipped') return;
      await forward(ptk, { text: `${key}1`, attributes }, context);
      if (key === 'a' && context.attempt === 1) throw new Error('outage');
      await forward(ptk, { text: `${key}2`, attributes: { ...attributes } }, context);
    };
    await run(['a', 'skipped', 'b'], handle, forward !== publish);
    await expect
      .poll(() => got)
      .toEqual(['s@mails 1 a1', 's@mails 2 a2', 's@mails 3 b1', 's@mails 4 b2']);
  },
);

test.each(routes.slice(0, 2))(
  '%s leaves a reused key with other data to the subscriber, and the stream continues',
  async (_, forward) => {
    const { ptk, got, run } = await pipeline({ numbering: onPostgres ? 'outbox' : 'compact' });
    const keys = new Set<string>();
    const handle: TransactionHandler = async ({ key: text, attributes }, context) =>
      void keys.add(
        (await forward(ptk, { key: text === 'c' ? 'other' : 'same', text, attributes }, context))
          .key,
      );
    await run(['a', 'b', 'c'], handle, forward !== publish);
    await expect.poll(() => got).toEqual(['s@mails 1 a', 's@mails 3 c']);
    await expect.poll(() => [...keys]).toEqual(['same', 'other']);
    expect(await collected(ptk.deadLetters.list())).toMatchObject([
      { consumer: 'mails', reason: 'conflict' },
    ]);
  },
);

test.each<[string, Forward]>([
  ['it is delayed', (ptk, message, context) => publish(ptk, { ...message, delayMs: 0 }, context)],
  [
    'it exceeds',
    (ptk, message, context) => publish(ptk, { ...message, text: 'a'.repeat(1_100_000) }, context),
  ],
  [
    'it has an orderingKey',
    (ptk, message, context) => publish(ptk, { ...message, orderingKey: 'customer' }, context),
  ],
  [
    'its handler also forwards',
    (ptk, message, context) =>
      send(ptk, message, context).then(() => publish(ptk, message, context)),
  ],
])(
  'a forwarded message is published without a stream, with a warning, if %s',
  async (reason, forward) => {
    const { ptk, got, run, warnings } = await pipeline();
    await run(
      ['a'],
      ({ attributes }, context) => forward(ptk, { text: 'a', attributes }, context),
      true,
    );
    await expect.poll(() => got).toContainEqual(expect.stringMatching(/^undefined undefined a/));
    expect(warnings()).toEqual([expect.stringContaining(reason)]);
  },
);

test('attributes that no handler of the connection received start no stream', async () => {
  const { ptk, warnings } = await pipeline();
  const message = {
    text: 'a',
    attributes: { 'ptk-stream': 's', 'ptk-seq': '2', 'ptk-epoch': '1' },
  };
  const first = await ptk.publish('mails', message);
  expect(first).not.toHaveProperty('sequence');
  expect(await ptk.publish('mails', message)).toMatchObject({ key: first.key });
  expect(warnings()).toEqual([expect.stringContaining('Set the stream option')]);
});

test('omitting ptk-stream forwards without a stream or a warning', async () => {
  const { ptk, got, run, warnings } = await pipeline();
  await run(['a'], ({ data, attributes: { 'ptk-stream': _, ...attributes } }) =>
    ptk.publish('mails', { data, attributes }),
  );
  await expect.poll(() => got).toEqual(['undefined undefined a']);
  expect(warnings()).toEqual([]);
});

test('each forwarding subscription has its own stream, so that services with separate databases do not share a counter', async () => {
  const ptk = await connectedAnew();
  const streams = new Set<string>();
  await ptk.subscribe(
    'mails',
    (one) => void streams.add(`${one.text()} ${one.stream} ${one.sequence}`),
  );
  let running = 0;
  for (const text of ['billing', 'stock']) {
    const forward = async ({ attributes }: Outgoing) => {
      running += 1;
      await expect.poll(() => running).toBe(2);
      await ptk.publish('mails', { text, attributes: { ...attributes } });
    };
    await ptk.subscribe(text, forward as never, { topic: 'orders' });
  }
  await ptk.publish('orders', { key: 'a', stream: 's', text: 'a' });
  await expect.poll(() => streams.size).toBe(2);
  expect([...streams].map((line) => line.split(' ')[2])).toEqual(['1', '1']);
});
