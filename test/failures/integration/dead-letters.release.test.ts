import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { runRedrive } from '../../../src/cli/redrive/command.ts';
import type { ConnectOptions, Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { checkIndexes } from '../../../src/emulator/firestore/index-definitions.ts';
import type { DeadLetterFilter } from '../../../src/shared/failures/dead-letters/filter.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../src/testing/memory.ts';
import { invocationOf } from '../../support/data/invocation.ts';
import { secret } from '../../support/data/secret.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { storedIn } from '../../support/databases/stored-rows.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';
import { listedLetters as listed } from '../support/listed-dead-letters.ts';

const time = manualTime();
const indexes = checkIndexes(
  JSON.parse(
    readFileSync(new URL('../../../terraform/firestore.indexes.json', import.meta.url), 'utf8'),
  ),
);
const { connectedAnew, connected, backlog, waitingKeys, emulator, environment } = connections({
  time,
  firestore: { indexes },
});
const { retryAfterOutage } = await import(
  new URL('../../../examples/dead-letters.mjs', import.meta.url).href
);
const day = 86_400_000;

const untilCount = (ptk: Toolkit, count: number, filter?: DeadLetterFilter) =>
  expect.poll(() => ptk.deadLetters.count(filter)).toBe(count);
const untilRetried = (ptk: Toolkit) => untilCount(ptk, 0, { state: 'retrying' });
const stored = (ptk: Toolkit) => storedIn(ptk, 'dead-letters');

/** As on Google Cloud by default: no dead-letter topic, and nothing is created. */
async function withoutTopic(options?: ConnectOptions): Promise<Toolkit> {
  const ptk = await connectedAnew({ create: false, ...options });
  await createSubscription(ptk, 'payments', 'orders');
  return ptk;
}

/** A handler that fails until it is mended. */
function flaky() {
  const cause = Object.assign(new Error(`card ${secret}`), { code: 'ECONNREFUSED' });
  const state = { isMended: false, runs: 0, got: [] as string[] };
  const handle = async (message: { text(): string }) => {
    state.runs += 1;
    if (!state.isMended)
      throw Object.assign(new TypeError(`card ${secret}`, { cause }), { code: 'E_PAY' });
    state.got.push(message.text());
  };
  return { state, handle };
}

/** A subscriber with a dead letter for each key, whose handler works from now on. */
async function withLetters(keys: readonly string[], options: object = {}) {
  const ptk = await withoutTopic();
  const { state, handle } = flaky();
  const subscribe = (on: Toolkit) =>
    on.subscribe('payments', handle, { retry: { attempts: 1 }, ...options });
  const subscribed = await subscribe(ptk);
  await ptk.publish(
    'orders',
    keys.map((key) => ({ key, text: key })),
  );
  await untilCount(ptk, keys.length);
  await expect.poll(() => backlog('payments')).toBe(0);
  state.isMended = true;
  return { ptk, state, subscribe, subscribed };
}

describe('a dead letter', () => {
  test.each([false, true])(
    'holds the message, its attempts and its last error without the text (transaction: %s)',
    async (transaction) => {
      const ptk = await withoutTopic();
      await ptk.subscribe('payments', flaky().handle, {
        retry: { attempts: 2, minMs: 0 },
        transaction: transaction as false,
      });
      await ptk.publish('orders', { key: 'a', json: { total: 20 }, attributes: { __name__: 'x' } });
      await untilCount(ptk, 1, {
        errorName: 'TypeError',
        errorCode: 'E_PAY',
        subscription: 'payments',
        key: 'a',
      });
      const [letter] = await listed(ptk);
      expect(letter).toMatchObject({
        key: 'a',
        consumer: 'payments',
        reason: 'attempts',
        attempts: 2,
        error: { causes: ['ECONNREFUSED'] },
      });
      expect([letter?.message.json(), letter?.message.attributes.__name__]).toEqual([
        { total: 20 },
        'x',
      ]);
      expect(JSON.stringify(await stored(ptk).records())).not.toContain(secret);
      await expect.poll(() => backlog('payments')).toBe(0);
    },
  );

  test.each([false, true])(
    'of a stream holds its attempts and its last error (transaction: %s)',
    async (transaction) => {
      const ptk = await withoutTopic();
      await ptk.subscribe('payments', flaky().handle, {
        retry: { attempts: 1 },
        fifo: { onPoison: 'deadLetter' },
        transaction: transaction as false,
      });
      await ptk.publish('orders', { key: 'a', stream: 's', text: 'a' });
      await untilCount(ptk, 1);
      expect(await listed(ptk)).toMatchObject([
        { reason: 'attempts', attempts: 1, error: { code: 'E_PAY' } },
      ]);
    },
  );

  test('runs once, and is logged and counted once, with and without a stream', async () => {
    const events: string[] = [];
    const ptk = await withoutTopic({
      log: {
        ...silentLog,
        warn: (_, text) => void (text === 'dead letter' && events.push('logged')),
      },
      meter: {
        record: (name, { reason }) =>
          void (name === 'ptk.dead_letters' && events.push(`counted ${reason}`)),
      },
    });
    await ptk.subscribe('payments', (message) => events.push('ran') && message.json(), {
      retry: { attempts: 1 },
      fifo: { onPoison: 'deadLetter' },
    });
    await ptk.publish('orders', [
      { key: 'a', text: 'no json' },
      { key: 'b', stream: 's', text: 'no json' },
    ]);
    await expect.poll(() => backlog('payments')).toBe(0);
    expect(events.sort()).toEqual([
      'counted malformed',
      'counted malformed',
      'logged',
      'logged',
      'ran',
      'ran',
    ]);
    expect(await listed(ptk, { stream: 's' })).toMatchObject([
      { key: 'b', sequence: 1, attempts: 1 },
    ]);
  });

  test('is one record however often its topic fails, and reaches the topic afterwards', async () => {
    const ptk = await withoutTopic({ deadLetterTopic: 'dead' });
    await ptk.pubsub.createTopic('dead');
    let runs = 0;
    await ptk.subscribe('payments', async (message) => {
      runs += 1;
      if (runs === 1) await ptk.pubsub.topic('dead').delete();
      if (runs === 3) await createSubscription(ptk, 'dead');
      message.json();
    });
    await ptk.publish('orders', { key: 'a', text: 'no json' });
    await expect.poll(() => waitingKeys('dead')).toEqual(['a']);
    expect(await stored(ptk).records()).toHaveLength(1);
  });

  test('is kept by a named topic that connect creates', async () => {
    const ptk = await connectedAnew({ deadLetterTopic: 'dead' });
    await ptk.subscribe('payments', (message) => message.json(), { topic: 'orders' });
    await ptk.publish('orders', { key: 'a', text: 'no json' });
    await expect.poll(() => backlog('payments')).toBe(0);
    expect(waitingKeys('dead')).toEqual(['a']);
  });

  test('leaves the store when redrive resolves its copy on the topic', async () => {
    const ptk = await connectedAnew();
    const { state, handle } = flaky();
    await ptk.subscribe('payments', handle, { topic: 'orders', retry: { attempts: 1 } });
    await ptk.publish(
      'orders',
      ['a', 'b'].map((key) => ({ key, text: key })),
    );
    await expect.poll(() => backlog('payments')).toBe(0);
    state.isMended = true;
    await runRedrive(
      invocationOf('redrive', [
        '--subscription',
        'dead-letters',
        '--yes',
        '--as',
        'accept-new',
        '--key',
        'a',
      ]),
      environment(),
      () => {},
    );
    await expect.poll(() => state.got).toEqual(['a']);
    expect(await listed(ptk)).toMatchObject([{ key: 'b' }]);
  });

  test('keeps a body that is larger than a document', async () => {
    const ptk = await withoutTopic();
    const { state, handle } = flaky();
    const text = 'x'.repeat(1_100_000);
    await ptk.subscribe('payments', handle, { retry: { attempts: 1 } });
    await ptk.pubsub.topic('orders').publishMessage({ data: Buffer.from(text) });
    await untilCount(ptk, 1);
    expect((await listed(ptk))[0]?.message.text() === text).toBe(true);
    state.isMended = true;
    await ptk.deadLetters.retry({});
    await expect.poll(() => state.got[0] === text).toBe(true);
  });

  test('expires after deadLetterRetentionDays', async () => {
    const ptk = await withoutTopic({ deadLetterRetentionDays: 2 });
    await ptk.subscribe('payments', (message) => message.json());
    await ptk.publish('orders', { text: 'no json' });
    await expect.poll(() => backlog('payments')).toBe(0);
    for (const left of [1, 0]) {
      await time.advance(day + 1);
      // On Postgres the toolkit deletes expired rows itself.
      await (onPostgres ? ptk.tick() : emulator().firestore.sweep());
      expect(await ptk.deadLetters.count()).toBe(left);
    }
    await expect(connected({ deadLetterRetentionDays: 0 })).rejects.toThrow(
      'deadLetterRetentionDays is 0; it must be a whole number from 1',
    );
  });

  test.each([
    ['a lease', {}, {}],
    ['a stream', { fifo: { onPoison: 'deadLetter' } }, { stream: 's' }],
    ['a transaction', { transaction: true }, {}],
  ])(
    'is stored with a custom key store, and another process can retry it: %s',
    async (_, options, place) => {
      const store = memoryRecordStore<never>(time);
      const ptk = await withoutTopic({ store });
      const { state, handle } = flaky();
      await ptk.subscribe('payments', handle, { ...(options as object), retry: { attempts: 1 } });
      await ptk.publish('orders', { key: 'k', text: 'a', ...place });
      await untilCount(ptk, 1);
      await ptk.settled();
      expect(await listed(ptk)).toMatchObject([
        { key: 'k', attempts: 1, error: { name: 'TypeError' } },
      ]);
      const other = await connected({ create: false, store });
      expect(await other.retryNow('payments', 'k')).toMatchObject({ reason: 'dead-letter' });
      state.isMended = true;
      await other.deadLetters.retry({});
      await expect.poll(() => state.got).toEqual(['a']);
    },
  );
});

describe('a message that keeps failing', () => {
  /** Makes a message fail when six of its seven days of retention in Pub/Sub are over. */
  async function failsLate(stream?: string): Promise<Toolkit> {
    const ptk = await withoutTopic();
    await ptk.publish('orders', { key: 'a', text: 'a', stream });
    await time.advance(6 * day);
    await ptk.subscribe('payments', flaky().handle);
    await expect.poll(() => backlog('payments')).toBe(0);
    return ptk;
  }

  test('becomes a dead letter before its retention ends', async () => {
    expect(await listed(await failsLate())).toMatchObject([
      { key: 'a', reason: 'attempts', error: { code: 'E_PAY' } },
    ]);
  });

  test('in a stream is parked before its retention ends', async () => {
    expect(await (await failsLate('s')).streams.status('payments', 's')).toMatchObject({
      state: 'waiting',
      attempts: 1,
      parked: 1,
    });
  });
});

describe('a retry', () => {
  test.each([false, true])(
    'runs once, and no other subscription sees it (transaction: %s)',
    async (transaction) => {
      const { ptk, state } = await withLetters(['a'], { transaction });
      await createSubscription(ptk, 'other', 'orders');
      expect(await retryAfterOutage(ptk)).toBe(1);
      await untilRetried(ptk);
      expect([
        state.got,
        backlog('other'),
        await ptk.deadLetters.count(),
        await ptk.deadLetters.retry({}),
      ]).toEqual([['a'], 0, 0, 0]);
    },
  );

  test('is run by another process, within its concurrency', async () => {
    const { ptk, subscribed } = await withLetters(['a', 'b', 'c']);
    await subscribed.close();
    const seen: number[] = [];
    let running = 0;
    const handle = async () => {
      seen.push(++running);
      await ptk.deadLetters.count();
      running -= 1;
    };
    await (await connected({ create: false })).subscribe('payments', handle, { concurrency: 1 });
    expect(await ptk.deadLetters.retry({ consumer: 'payments' })).toBe(3);
    await untilRetried(ptk);
    expect(seen).toEqual([1, 1, 1]);
  });

  describe('of a deleted subscription', () => {
    const options = { consumer: 'billing' };

    test.each(['before', 'after'])(
      'runs in the replacement subscription, which first subscribed %s the deletion',
      async (when) => {
        const { ptk, subscribed } = await withLetters(['a'], options);
        await subscribed.close();
        await createSubscription(ptk, 'payments-2', 'orders');
        const { got, handle, until } = recorder();
        if (when === 'before') await ptk.subscribe('payments-2', handle, options);
        await ptk.pubsub.subscription('payments').delete();
        if (when === 'after') await ptk.subscribe('payments-2', handle, options);
        expect(await (await connected()).deadLetters.retry({})).toBe(1);
        await until(1);
        expect(got).toEqual(['a']);
      },
    );

    test('never moves to another topic, or to a sibling while the original subscription exists', async () => {
      const { ptk, subscribed } = await withLetters(['a'], options);
      await subscribed.close();
      const owners = async () =>
        (await listed(ptk, { state: 'retrying' })).map(({ subscription }) => subscription);
      await createSubscription(ptk, 'sibling', 'orders');
      await createSubscription(ptk, 'refunds');
      for (const name of ['sibling', 'refunds'])
        await (await ptk.subscribe(name, () => {}, options)).close();
      await ptk.deadLetters.retry({});
      expect(await owners()).toEqual(['payments']);
      for (const name of ['payments', 'sibling']) await ptk.pubsub.subscription(name).delete();
      await ptk.deadLetters.retry({ state: 'retrying' });
      expect(await owners()).toEqual(['payments']);
    });
  });

  test('that fails is a dead letter again, and can be retried again', async () => {
    const { ptk, state } = await withLetters(['a']);
    state.isMended = false;
    const [before] = await listed(ptk);
    await ptk.deadLetters.retry({});
    await untilRetried(ptk);
    expect([state.runs, await listed(ptk)]).toMatchObject([2, [{ id: before?.id, attempts: 2 }]]);
    state.isMended = true;
    await ptk.deadLetters.retry({});
    await expect.poll(() => state.got).toEqual(['a']);
  });

  test.each([false, true])(
    'of a skipped message runs it, and leaves its stream alone (transaction: %s)',
    async (transaction) => {
      const ptk = await withoutTopic();
      const { state, handle } = flaky();
      const sequences: unknown[] = [];
      await ptk.subscribe(
        'payments',
        (message) => sequences.push(message.attributes['ptk-seq']) && handle(message),
        {
          retry: { attempts: 1 },
          transaction: transaction as false,
        },
      );
      await ptk.publish('orders', { key: 'a', stream: 's', text: 'a' });
      await expect
        .poll(() => ptk.streams.status('payments', 's'))
        .toMatchObject({ state: 'blocked', heldMs: 0 });
      expect(await ptk.streams.skip('payments', 's', 1)).toMatchObject({ kind: 'done' });
      expect(await listed(ptk)).toMatchObject([
        { reason: 'skipped', attempts: 1, error: { code: 'E_PAY' } },
      ]);
      state.isMended = true;
      await ptk.deadLetters.retry({ stream: 's' });
      await untilRetried(ptk);
      expect([state.got, sequences, await ptk.streams.status('payments', 's')]).toMatchObject([
        ['a'],
        ['1', '1'],
        { last: 1 },
      ]);
    },
  );

  test('whose process died is taken over after its lease', async () => {
    const { ptk, state, subscribe, subscribed } = await withLetters(['a']);
    await subscribed.close();
    await ptk.deadLetters.retry({});
    await stored(ptk).update({ runId: 'dead process', leaseMs: 60_000, starts: 1 });
    expect(await ptk.deadLetters.discard({ state: 'retrying' })).toBe(0);
    await time.advance(60_000);
    await subscribe(ptk);
    await expect.poll(() => state.got).toEqual(['a']);
  });

  test('that races another retry and a discard either runs once or is discarded', async () => {
    const keys = ['a', 'b', 'c', 'd'];
    const { ptk, state } = await withLetters(keys);
    const other = await connected({ create: false });
    const [one, two, discarded] = await Promise.all([
      ptk.deadLetters.retry({}),
      other.deadLetters.retry({}),
      other.deadLetters.discard({}),
    ]);
    await untilRetried(ptk);
    expect([one + two + discarded, state.got.length, new Set(state.got).size]).toEqual([
      keys.length,
      one + two,
      one + two,
    ]);
  });

  test('of a rejected delayed message succeeds once the topic accepts the message', async () => {
    const ptk = await connectedAnew();
    await ptk.pubsub.createSchema(
      'call',
      'AVRO',
      JSON.stringify({ type: 'record', name: 'C', fields: [{ name: 'n', type: 'string' }] }),
    );
    await ptk.pubsub.createTopic('calls');
    await ptk.publish('calls', { key: 'a', text: 'a', delayMs: 1_000 });
    const schemaSettings = {
      schema: `projects/${ptk.projectId}/schemas/call`,
      encoding: 'JSON' as const,
    };
    await ptk.pubsub.topic('calls').setMetadata({ schemaSettings });
    await time.advance(1_000);
    await untilCount(ptk, 1, { consumer: '', reason: 'refused', key: 'a' });
    expect([await ptk.deadLetters.retry({}), await ptk.deadLetters.count()]).toEqual([0, 1]);
    await ptk.pubsub.topic('calls').delete();
    await ptk.pubsub.createTopic('calls');
    const { got, handle, until } = recorder();
    await ptk.subscribe('calls', handle);
    expect([await ptk.deadLetters.retry({}), await ptk.deadLetters.count()]).toEqual([1, 0]);
    await until(1);
    expect(got).toEqual(['a']);
  });
});

describe('list and discard', () => {
  test('reach more dead letters than one page holds', async () => {
    const { ptk } = await withLetters(['a']);
    const [first] = await listed(ptk);
    await stored(ptk).copyTo(Array.from({ length: 120 }, (_, n) => String(n).padStart(32, '0')));
    expect(new Set((await listed(ptk)).map(({ id }) => id)).size).toBe(121);
    expect([
      await ptk.deadLetters.discard(first?.id ?? ''),
      await ptk.deadLetters.discard({}),
      await ptk.deadLetters.count(),
    ]).toEqual([1, 120, 0]);
  });

  test('refuse a missing argument, an unknown member and an undefined one, and ignore an unknown id', async () => {
    const { ptk } = await withLetters(['a']);
    const refused = [
      [undefined, 'needs an id or a filter'],
      [null, 'needs an id or a filter'],
      [new Set(['id']), 'needs an id or a filter'],
      [{ consumers: 'x' }, 'has no option consumers'],
      [{ consumer: undefined }, 'consumer is undefined'],
      [{ reason: 7 }, 'it must be a string'],
    ] as const;
    for (const [filter, text] of refused)
      await expect(ptk.deadLetters.discard(filter as never)).rejects.toThrow(text);
    await expect(listed(ptk, { topic: 'x' } as never)).rejects.toThrow('has no option topic');
    expect([
      await ptk.deadLetters.discard(''),
      await ptk.deadLetters.discard('a/b'),
      await ptk.deadLetters.count(),
    ]).toEqual([0, 0, 1]);
  });
});
