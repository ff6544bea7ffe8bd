import { describe, expect, test } from 'vitest';
import { shadowReport, subscribeInvoices } from '../../../examples/existing-topic.ts';
import type { SubscribeOptions, Toolkit } from '../../../src/connect/api.ts';
import type { Delivered } from '../../../src/runtime/context/message.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { payloadKey } from '../../../src/shared/dedup/keys/keys.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { userData } from '../../support/databases/user-data.ts';
import { failWrites } from '../../support/fakes/store-faults.ts';
import { connections, recorder } from '../../support/setups/connected.ts';
import { hangMs } from '../../support/time/until.ts';

const { connectedAnew, backlog, emulator } = connections();
const eventually = <T>(read: () => T) => expect.poll(read, { timeout: hangMs, interval: 10 });

const subscribe = (
  ptk: Toolkit,
  handle: (message: Delivered) => unknown,
  options: SubscribeOptions,
) => ptk.subscribe('orders', handle, options as SubscribeOptions & { transaction: false });
/** Publishes the texts without keys, so the publisher generates a new key for each. */
const publish = (ptk: Toolkit, stream: string | undefined, ...texts: string[]) =>
  ptk.publish(
    'orders',
    texts.map((text) => ({ text, stream })),
  );
async function letters(ptk: Toolkit, field: 'key' | 'detail' = 'key'): Promise<string[]> {
  const found: string[] = [];
  for await (const letter of ptk.deadLetters.list())
    found.push(`${letter.reason} ${letter[field]}`);
  return found.sort();
}

test.each([
  ['stored', {}],
  [
    'nacked',
    { retryPolicy: { minimumBackoff: { nanos: 10_000_000 }, maximumBackoff: { seconds: 1 } } },
  ],
])(
  'messages of an ordering key run serially and never overtake a failed message that is %s',
  async (_, policy) => {
    const ptk = await connectedAnew();
    const [topic] = await ptk.pubsub.createTopic('orders');
    await topic.createSubscription('orders', { enableMessageOrdering: true, ...policy });
    const publisher = ptk.pubsub.topic('orders', { messageOrdering: true });
    await Promise.all(
      [...'12345'].map((n) =>
        publisher.publishMessage({ data: Buffer.from(n), orderingKey: 'account' }),
      ),
    );
    const events: string[] = [];
    await ptk.subscribe('orders', async (message) => {
      events.push(`(${message.text()}`);
      if (events.join('') === '(1)(2') throw new Error('503');
      await userData(ptk).get('a/b');
      events.push(')');
    });
    await eventually(() => events.join('')).toBe('(1)(2(2)(3)(4)(5)');
  },
);

describe.each([
  [false, undefined],
  [false, 'account'],
  [true, undefined],
  [true, 'account'],
])('transaction: %s, stream: %s', (transaction, stream) => {
  const [first, copy, conflict, keyless] = [
    '{"id":1,"n":1}',
    '{ "n": 1, "id": 1 }',
    '{"id":1,"n":2}',
    '{}',
  ];
  const options = { transaction, key: payloadKey('$.id'), concurrency: 1 };

  test('the key option drops duplicates, and dead-letters conflicts and messages without a key', async () => {
    const ptk = await connectedAnew();
    const { handle, got } = recorder();
    const passing = { retry: { attempts: 1 }, fifo: { onPoison: 'deadLetter' } } as const;
    await subscribe(ptk, handle, { ...options, ...passing });
    await publish(ptk, stream, first, copy, conflict, keyless);
    await eventually(() => letters(ptk)).toEqual([
      'conflict [1]',
      expect.stringMatching(/^malformed /),
    ]);
    expect(got).toEqual([first]);
    await ptk.deadLetters.retry({ reason: 'conflict' });
    await eventually(() => got).toEqual([first, conflict]);
  });

  test('shadow mode runs and reports duplicates, and its keys stay in force afterwards', async () => {
    const lines: string[] = [];
    const ptk = await connectedAnew({
      log: {
        ...silentLog,
        info: (fields, text) => lines.push(`${text}: ${Object(fields).reason}`),
      },
    });
    const { handle, got, until } = recorder();
    const keys = new Set<string>();
    const trial = await subscribe(ptk, (message) => keys.add(message.key) && handle(message), {
      ...options,
      shadow: true,
      concurrency: 10,
    });
    await publish(ptk, stream, first, copy, conflict, copy, keyless);
    await until(5);
    await eventually(async () => (await ptk.health()).subscriptions[0]?.shadow).toEqual({
      duplicates: 2,
      conflicts: 1,
      malformed: 1,
    });
    expect(lines).toEqual(
      expect.arrayContaining(
        ['duplicate', 'conflict', 'malformed'].map((one) => `would not have run: ${one}`),
      ),
    );
    expect(keys).toEqual(new Set(['[1]', expect.not.stringContaining('[1]')]));
    await trial.close();
    await publish(ptk, stream, first, '{"id":2}');
    await subscribe(ptk, handle, options);
    await until(6);
    expect([got.slice(5), await letters(ptk)]).toEqual([['{"id":2}'], []]);
  });

  test('a dead letter has the custom key, and can be retried after its last attempt', async () => {
    const ptk = await connectedAnew();
    let isDown = true;
    const { handle, until } = recorder();
    await subscribe(
      ptk,
      (message) => (isDown ? Promise.reject(new Error('503')) : handle(message)),
      {
        transaction,
        key: (message) => `order-${message.json().id}`,
        retry: { attempts: 1 },
        fifo: { onPoison: 'deadLetter' },
      },
    );
    await publish(ptk, stream, first);
    await eventually(() => letters(ptk)).toEqual(['attempts order-1']);
    isDown = false;
    await ptk.deadLetters.retry({});
    await until(1);
  });
});

test('in shadow mode, a conflicting message is retried after a failure and its sends commit', async () => {
  const ptk = await connectedAnew();
  const { handle, got, until } = recorder();
  await ptk.subscribe('onward', handle);
  let runs = 0;
  await ptk.subscribe(
    'orders',
    (message, { send }) =>
      ++runs === 2
        ? Promise.reject(new Error('503'))
        : send({ topic: 'onward', stream: 's', text: message.text() }),
    {
      transaction: true,
      shadow: true,
      key: () => 'same',
      retry: { attempts: 3, minMs: 10, maxMs: 10 },
    },
  );
  await publish(ptk, undefined, 'a', 'b');
  await until(2);
  expect([got, await letters(ptk)]).toEqual([['a', 'b'], []]);
});

test('the example counts duplicates in shadow mode, and then drops duplicates', async () => {
  const ptk = await connectedAnew();
  const { handle, got } = recorder();
  const send = (sentAt: number) =>
    ptk.pubsub.topic('orders').publishMessage({ json: { id: 17, total: 20, sentAt } });
  const trial = await subscribeInvoices(ptk, handle, true);
  await Promise.all([send(1), send(2)]);
  await eventually(() => shadowReport(ptk)).toEqual({ duplicates: 1, conflicts: 0, malformed: 0 });
  await trial.close();
  await send(3);
  await subscribeInvoices(ptk, handle, false);
  await eventually(() => backlog('invoices')).toBe(0);
  expect([got.length, await letters(ptk)]).toEqual([2, []]);
});

test('a key function that throws makes a dead letter that does not quote the payload', async () => {
  const ptk = await connectedAnew();
  await ptk.subscribe('orders', () => {}, { key: (message) => JSON.parse(message.text()) });
  await publish(ptk, undefined, 'secret');
  await eventually(() => letters(ptk, 'detail')).toEqual(['malformed key threw SyntaxError']);
});

test('copies of what was handled before fingerprint was set stay duplicates', async () => {
  const ptk = await connectedAnew();
  const { handle, got, until } = recorder();
  const before = await ptk.subscribe('orders', handle, { key: () => 'same' });
  await ptk.publish('orders', { text: 'a', attributes: { try: '1' } });
  await until(1);
  await before.close();
  await ptk.publish('orders', { text: 'a', attributes: { try: '2' } });
  await ptk.subscribe('orders', handle, {
    key: () => 'same',
    fingerprint: (message) => message.text(),
  });
  await eventually(() => backlog('orders')).toBe(0);
  expect([got, await letters(ptk)]).toEqual([['a'], []]);
});

test("onOutage: 'open' runs messages while the store is down", async () => {
  const ptk = await connectedAnew();
  const { handle, until } = recorder();
  await ptk.subscribe('orders', handle, { onOutage: 'open', dedup: { storeTimeoutMs: 100 } });
  const mend = failWrites(emulator());
  await ptk.pubsub.topic('orders').publishMessage({ data: Buffer.from('a') });
  await until(1);
  mend();
});

test("effects: 'external' calls reconcile for a handler that crashed", async () => {
  const ptk = await connectedAnew();
  const { handle, got, until } = recorder();
  const reconcile = async ({ key }: DedupRecord) =>
    key === 'charged' ? 'done' : key === 'not' ? 'runAgain' : 'escalate';
  await ptk.subscribe('orders', handle, {
    key: (message) => message.text(),
    effects: 'external',
    reconcile,
  });
  await publish(ptk, undefined, 'charged', 'not', 'unknown');
  await until(3);
  await eventually(() => backlog('orders')).toBe(0);
  // Makes the dedup records look as if their process had died while the handler was running.
  await storedIn(ptk, 'dedup').update({ state: 'running', leaseMs: 0 });
  await publish(ptk, undefined, 'charged', 'not', 'unknown');
  await eventually(() => backlog('orders')).toBe(0);
  expect([got.slice(3), await letters(ptk)]).toEqual([['not'], ['abandoned unknown']]);
});

test('bad values and combinations are refused by name', async () => {
  const ptk = await connectedAnew();
  const reconcile = async () => 'done';
  const cases: [object, string][] = [
    [{ keyOf: payloadKey() }, 'Use the option key'],
    [{ dedup: { fingerprintOf: String } }, 'Use the option fingerprint'],
    [{ key: '$.id' }, 'key is "$.id"; it must be a function'],
    [{ key: async () => 'a' }, 'not async'],
    [{ onOutage: 'run' }, 'closed or open'],
    [{ transaction: true, onOutage: 'open' }, "onOutage: 'open' does not work with transaction"],
    [
      { transaction: true, effects: 'external' },
      "effects: 'external' does not work with transaction",
    ],
    [{ reconcile }, "reconcile is called only with effects: 'external'"],
    [{ rate: 20 }, 'rate is 20; it must be { perSecond }'],
    ...[0, -1, Number.NaN, Number.POSITIVE_INFINITY, '5', undefined].map(
      (perSecond): [object, string] => [{ rate: { perSecond } }, 'a number from 0.01 to 10000'],
    ),
    [
      { rate: { perSecond: 5 }, transaction: true, fifo: { commitEvery: 6 } },
      'fifo.commitEvery must be from 1 to 5',
    ],
  ];
  for (const [options, text] of cases)
    await expect(ptk.subscribe('orders', () => {}, options)).rejects.toThrow(text);
});
