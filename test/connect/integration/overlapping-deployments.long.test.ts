import { expect, test } from 'vitest';
import type { Toolkit, TransactionHandler } from '../../../src/connect/api.ts';
import { userData } from '../../support/databases/user-data.ts';
import { searchSize, seed } from '../../support/runner/seed.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';

const { connected, connectedAnew, emulator, backlog } = connections({
  faults: { seed, rules: [] },
});

const range = (from: number, count: number) => Array.from({ length: count }, (_, n) => from + n);

test('deployments that overlap and change numbering and transaction handle each message once and in order, through faults', async () => {
  await createSubscription(await connectedAnew({ relay: false }), 'ledger');
  emulator().faults.replace([
    { kind: 'duplicate', probability: 0.25 },
    { kind: 'reorder', probability: 0.25, delayMs: 100 },
    { kind: 'answer-lost', rpc: 'Firestore.Commit', probability: 0.02 },
  ]);
  const deployments = [
    { numbering: 'outbox', transaction: false },
    { numbering: 'compact', transaction: false },
    { numbering: 'compact', transaction: true },
    { numbering: 'outbox', transaction: true },
  ] as const;
  const perDeployment = searchSize({ usual: 3, search: 5 });
  const booked = new Map(['x', 'y', 'z'].map((stream) => [stream, [] as number[]]));
  const streams = [...booked.keys()];
  let previous: Toolkit | undefined;

  for (const [index, { numbering, transaction }] of deployments.entries()) {
    const ptk = await connected({
      numbering,
    });
    const book: TransactionHandler = async (message, context) => {
      const [stream = '', n] = [message.attributes['ptk-stream'], Number(message.text())];
      const numbers = booked.get(stream) ?? [];
      // A transactional handler may run again, but must not commit twice. A second create of the
      // same record would fail, and block the stream.
      if (transaction)
        await userData(ptk).create(`bookings/${stream}-${n}`, {}, context.transaction);
      if (!transaction || numbers.at(-1) !== n) numbers.push(n);
    };
    const sweepsSoon = {
      fifo: { holdMs: 100, sweepAfterMs: 1_000 },
      pull: { sweepEveryMs: 1_000 },
    };
    await ptk.subscribe('ledger', book, { ...sweepsSoon, transaction: transaction as true });
    // Each deployment also publishes the previous deployment's messages again.
    const numbers = range((index - 1) * perDeployment, 2 * perDeployment).filter((n) => n >= 0);
    await ptk.publish(
      'ledger',
      streams.flatMap((stream) =>
        numbers.map((n) => ({ key: `${stream}-${n}`, stream, text: String(n) })),
      ),
    );
    await previous?.close();
    previous = ptk;
  }

  const total = deployments.length * perDeployment;
  for (const stream of streams)
    await expect
      .poll(() => previous?.streams.status('ledger', stream), { timeout: 300_000 })
      .toMatchObject({ last: total });
  expect([...booked.values()]).toEqual(streams.map(() => range(0, total)));
  expect(await previous?.deadLetters.count()).toBe(0);
}, 600_000);

test('two processes handle one stream in order, and need no sweep for it', async () => {
  const processes = [await connectedAnew(), await connected()] as const;
  const { got, handle, until } = recorder();
  for (const ptk of processes)
    await ptk.subscribe('ledger', handle, {
      pull: { sweepEveryMs: 3_600_000 },
    });
  emulator().faults.replace([{ kind: 'reorder', probability: 0.3, delayMs: 200 }]);
  const texts = range(0, searchSize({ usual: 20, search: 60 })).map(String);
  for (const text of texts) await processes[0].publish('ledger', { key: text, stream: 's', text });
  await until(texts.length);
  await expect.poll(() => backlog('ledger')).toBe(0);
  expect(got).toEqual(texts);
});

test('a message for each of many streams, all published at once, is numbered and published', async () => {
  const count = searchSize({ usual: 500, search: 10_000 });
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'orders');
  const published = await Promise.all(
    range(0, count).map((n) => ptk.publish('orders', { key: `k${n}`, stream: `s${n}`, text: 'a' })),
  );
  expect(published.filter(({ sequence }) => sequence === 1)).toHaveLength(count);
  await expect.poll(() => backlog('orders')).toBeGreaterThanOrEqual(count);
}, 600_000);
