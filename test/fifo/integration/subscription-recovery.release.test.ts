import { describe, expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { retry } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { served } from '../../support/clients/pushes.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { splitBetweenDatabases } from '../../support/databases/split-variants.ts';
import { userData } from '../../support/databases/user-data.ts';
import { connections, recorder } from '../../support/setups/connected.ts';

const { connected, connectedAnew, emulator, environment } = connections({ time: manualTime() });

type Text = { text(): string };
type Keyed = { key: string; stream?: string | undefined };

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000];
const pass = async (ptk: Toolkit, ms: number, steps = 1) => {
  await ptk.settled();
  for (let step = 0; step < steps; step++) {
    await emulator().time.advance(ms / steps);
    await ptk.settled();
  }
};
const inStream = (stream: string, ...keys: string[]) =>
  keys.map((key) => ({ stream, key, text: key }));
const now = () => new Date(emulator().time.nowMs());

describe('skipLost', () => {
  async function afterPurge() {
    const ptk = await connectedAnew();
    const { got, handle } = recorder();
    const subscribe = () => ptk.subscribe('crm', handle, { topic: 'orders' });
    const first = await subscribe();
    await pass(ptk, hour);
    await ptk.publish('orders', [...inStream('a', 'a1'), ...inStream('b', 'b1')]);
    await pass(ptk, minute);
    await first.close();
    await ptk.publish('orders', [...inStream('a', 'a2', 'a3'), ...inStream('b', 'b2', 'b3')]);
    await pass(ptk, minute);
    await ptk.pubsub.subscription('crm').seek(now());
    await subscribe();
    got.length = 0;
    return { ptk, got };
  }

  test('frees a stream that waits, and a stream that continues months later', async () => {
    const { ptk, got } = await afterPurge();
    await ptk.publish('orders', inStream('a', 'a4'));
    await pass(ptk, hour, 3);
    expect(got).toEqual([]);

    await ptk.subscriptions.skipLost('crm');
    await pass(ptk, minute);
    expect(got).toEqual(['a4']);
    await pass(ptk, 20 * day);
    await ptk.publish('orders', inStream('b', 'b4'));
    await ptk.settled();
    expect(got).toEqual(['a4', 'b4']);
  });

  // Firestore only: on Postgres, a CLI command uses the real time instead of the test's clock.
  if (!onPostgres)
    test('is the one command that doctor prints for all waiting streams', async () => {
      const { ptk } = await afterPurge();
      await ptk.publish('orders', [...inStream('a', 'a4'), ...inStream('b', 'b4')]);
      await pass(ptk, hour, 2);
      const lines: string[] = [];
      await runCli(['status'], environment(), (line) => lines.push(line));
      expect(lines.join('\n').match(/pubsub-toolkit \w+ skip.*/g)).toEqual([
        'pubsub-toolkit subscriptions skip-lost crm',
      ]);
    });

  test('skips the lost messages, but not a delayed message that is still to come', async () => {
    const { ptk, got } = await afterPurge();
    await ptk.publish('orders', { stream: 'a', key: 'a4', text: 'a4', delayMs: 2 * hour });
    await ptk.publish('orders', inStream('a', 'a5'));
    await pass(ptk, minute);
    await ptk.subscriptions.skipLost('crm');
    await pass(ptk, hour, 4);
    expect(got).toEqual([]);
    await pass(ptk, 2 * hour, 4);
    expect([got, await ptk.deadLetters.count()]).toEqual([['a4', 'a5'], 0]);
  });
});

describe('replay', () => {
  async function retaining(
    settings: object = { retainAckedMessages: true },
    warnings: string[] = [],
  ) {
    const log = { ...silentLog, warn: (_: object, text: string) => void warnings.push(text) };
    const ptk = await connectedAnew({ log });
    await ptk.pubsub.createTopic('orders');
    await ptk.pubsub.createSubscription('orders', 'crm', settings);
    return ptk;
  }

  /**
   * Replays the subscription while no worker runs, and pulls the first `overtaken` messages without
   * acking them, so that later messages arrive first. The emulator's `reorder` fault cannot do
   * this, because it does not apply to a seek.
   */
  async function replayOutOfOrder(ptk: Toolkit, from: Date, overtaken: number) {
    await ptk.subscriptions.replay('crm', { from });
    const { PUBSUB_EMULATOR_HOST: host } = emulator().env;
    const url = `http://${host}/v1/projects/${ptk.projectId}/subscriptions/crm:pull`;
    const body = JSON.stringify({ maxMessages: overtaken });
    const headers = { 'content-type': 'application/json' };
    const pulled = await (await fetch(url, { method: 'POST', headers, body })).json();
    expect(pulled).toHaveProperty('receivedMessages.length', overtaken);
  }

  test.each(splitBetweenDatabases([true, false]))(
    'handles the messages from a time on again, once and in order (transaction: %s)',
    async (transaction) => {
      const ptk = await retaining();
      // A transaction's handler may run several times, so only its committed writes count.
      const data = userData(ptk);
      const effectsOf = async (name: string, within?: never) =>
        ((await data.get(`effects/${name}`, within))?.keys ?? []) as string[];
      const handle = async ({ key, stream }: Keyed, context: { transaction?: never }) => {
        const name = stream ?? key;
        const keys = [...(await effectsOf(name, context.transaction)), key];
        await data.set(`effects/${name}`, { keys }, context.transaction);
      };
      const workers = [ptk, await connected()];
      const subscribe = () =>
        Promise.all(
          workers.map((one) => one.subscribe('crm', handle as never, { transaction } as never)),
        );
      const running = await subscribe();
      await ptk.publish('orders', [...inStream('s', 's1'), { key: 'old', text: 'old' }]);
      await pass(ptk, 10_000);
      const from = now();
      await pass(ptk, 1_000);
      const later = ['s2', 's3', 's4', 's5', 's6'];
      for (const key of later) await ptk.publish('orders', inStream('s', key));
      await ptk.publish('orders', { key: 'new', text: 'new' });
      await pass(ptk, hour);

      await Promise.all(running.map((one) => one.close()));
      emulator().faults.add({ kind: 'redeliver-after-ack', probability: 0.5 });
      await replayOutOfOrder(ptk, from, 4);
      await subscribe();
      await pass(ptk, 1_000);
      await ptk.publish('orders', inStream('s', 's7'));
      await pass(ptk, 5 * minute, 5);
      expect(await effectsOf('s')).toEqual(['s1', ...later, ...later, 's7']);
      expect([await effectsOf('old'), await effectsOf('new')]).toEqual([['old'], ['new', 'new']]);
      expect(await ptk.deadLetters.count()).toBe(0);
    },
  );

  test('runs a message once per replay, even if the clock stands still', async () => {
    const ptk = await retaining();
    const { got, handle } = recorder();
    await ptk.subscribe('crm', handle);
    const from = now();
    await pass(ptk, 1_000);
    await ptk.publish('orders', { key: 'a', text: 'a' });
    await ptk.settled();
    for (const runs of [2, 3]) {
      await ptk.subscriptions.replay('crm', { from });
      await ptk.settled();
      expect(got).toHaveLength(runs);
      await ptk.pubsub.subscription('crm').seek(from);
      await ptk.settled();
      expect(got).toHaveLength(runs);
    }
  });

  test('reaches a busy push receiver of another connection', async () => {
    let listener: Parameters<typeof served>[0] = () => {};
    const pushEndpoint = await served((...call) => listener(...call));
    const ptk = await retaining({ retainAckedMessages: true, pushConfig: { pushEndpoint } });
    const { got, handle } = recorder();
    ({ listener } = await (await connected()).receive('crm', handle, { token: 'platform' }));
    const from = now();
    await pass(ptk, 1_000);
    await ptk.publish('orders', [...inStream('s', 's1', 's2'), { key: 'a', text: 'a' }]);
    await ptk.settled();
    await ptk.subscriptions.replay('crm', { from });
    await ptk.publish('orders', inStream('s', 's3'));
    await pass(ptk, minute, 2);
    expect(got.filter((key) => key !== 'a')).toEqual(['s1', 's2', 's1', 's2', 's3']);
    expect(got.filter((key) => key === 'a')).toHaveLength(2);
  });

  if (onPostgres)
    test('asks for time to advance if Postgres cannot order the writes of this millisecond', async () => {
      const ptk = await retaining();
      const { got, handle } = recorder();
      await ptk.subscribe('crm', handle);
      const from = now();
      await pass(ptk, 1_000);
      await ptk.publish('orders', inStream('s', 's1'));
      await ptk.settled();
      for (let read = 0; read < 1_000; read++) await ptk.delays.get('missing');
      await expect(ptk.subscriptions.replay('crm', { from })).rejects.toThrow('time.advance(1)');
      await emulator().time.advance(1);
      await ptk.subscriptions.replay('crm', { from });
      await ptk.settled();
      expect(got).toEqual(['s1', 's1']);
    });

  test('drops a changed send under a used key, and publishes a send under a new key', async () => {
    const warnings: string[] = [];
    const ptk = await retaining(undefined, warnings);
    const { got, handle } = recorder();
    await ptk.subscribe('shipping', handle, { topic: 'payments' });
    let text = 'wrong';
    await ptk.subscribe(
      'crm',
      async ({ key }, { send }) => {
        for (const named of [
          {},
          { key: `${key}/a` },
          { stream: key },
          { stream: key, key: `${key}/b` },
        ])
          await send({ topic: 'payments', text, ...named });
        if (text === 'right') await send({ topic: 'payments', key: `${key}/fix`, text: 'fix' });
      },
      { transaction: true },
    );
    const from = now();
    await pass(ptk, 1_000);
    await ptk.publish('orders', [...inStream('s', 's1'), { key: 'plain', text: 'plain' }]);
    await pass(ptk, minute);
    expect(got.splice(0)).toHaveLength(8);
    text = 'right';
    await ptk.subscriptions.replay('crm', { from });
    await pass(ptk, minute);
    expect([got, await ptk.deadLetters.count()]).toEqual([['fix', 'fix'], 0]);
    expect(warnings).toContainEqual(expect.stringContaining('give it a new key'));
  });

  test('ends with a warning if Pub/Sub has retained nothing, and its streams continue', async () => {
    const warnings: string[] = [];
    const ptk = await retaining({}, warnings);
    const { got, handle } = recorder();
    await ptk.subscribe('crm', handle);
    const from = now();
    await pass(ptk, 1_000);
    await ptk.publish('orders', inStream('s', 's1', 's2'));
    await pass(ptk, minute);
    await ptk.pubsub.subscription('crm').setMetadata({ retainAckedMessages: true });
    await ptk.subscriptions.replay('crm', { from });
    await pass(ptk, minute);
    await ptk.publish('orders', inStream('s', 's3'));
    await pass(ptk, 20 * minute, 10);
    expect(got).toEqual(['s1', 's2', 's3']);
    expect(warnings).toContainEqual(expect.stringContaining('replay ended without a message'));
  });

  /**
   * Sets up four messages with one ordering key. Messages 1 and 2 are handled. The handler keeps
   * postponing message 3, so 3 and 4 wait in the database.
   */
  async function withStoredQueue() {
    const ptk = await retaining({ retainAckedMessages: true, enableMessageOrdering: true });
    const state = { waiting: 'k3', got: [] as string[] };
    await ptk.subscribe('crm', ({ key }) =>
      key === state.waiting ? retry({ delayMs: 2 * minute }) : void state.got.push(key),
    );
    const from = now();
    await pass(ptk, 1_000);
    await ptk.publish(
      'orders',
      [1, 2, 3, 4].map((n) => ({ key: `k${n}`, orderingKey: 'k', text: 'a' })),
    );
    await pass(ptk, minute);
    await ptk.subscriptions.pause('crm');
    await pass(ptk, 5 * minute);
    expect(state.got.splice(0)).toEqual(['k1', 'k2']);
    await ptk.subscriptions.replay('crm', { from });
    return { ptk, state };
  }

  test('runs before the stored messages of an ordering key', async () => {
    const { ptk, state } = await withStoredQueue();
    state.waiting = '';
    await ptk.subscriptions.resume('crm');
    await pass(ptk, 10_000);
    expect(state.got).toEqual(['k1', 'k2', 'k3', 'k4']);
  });

  test('can be cancelled after its last delivery, while its messages wait for a retry', async () => {
    const { ptk, state } = await withStoredQueue();
    state.waiting = 'k1';
    await ptk.subscriptions.resume('crm');
    await pass(ptk, 3 * minute, 3);
    await runCli(['subscriptions', 'replay', 'crm', '--cancel'], environment(), () => {});
    await pass(ptk, 5 * minute, 5);
    expect(state.got).toEqual(['k3', 'k4']);
  });

  // Firestore only: on Postgres, a CLI command uses the real time instead of the test's clock.
  if (!onPostgres)
    test('can be cancelled after it has finished, while its messages block a stream or retry', async () => {
      const ptk = await retaining();
      const got: string[] = [];
      let isFailing = false;
      await ptk.subscribe(
        'crm',
        ({ key, stream }: Keyed) => {
          if (isFailing && stream) throw new Error('down');
          return isFailing ? retry({ delayMs: 20 * minute }) : void got.push(key);
        },
        { retry: { attempts: 1, minMs: 0 } },
      );
      const command = async (line: string) => {
        const lines: string[] = [];
        await runCli(line.split(' '), environment(), (text) => lines.push(text));
        return lines.join('\n');
      };
      const from = now();
      await pass(ptk, 1_000);
      await ptk.publish('orders', [...inStream('a', 'a1', 'a2'), { key: 'plain', text: 'plain' }]);
      await pass(ptk, minute);
      got.length = 0;
      isFailing = true;
      await ptk.subscriptions.replay('crm', { from });
      await pass(ptk, 16 * minute, 16);
      isFailing = false;
      await ptk.publish('orders', inStream('a', 'a3'));
      await ptk.settled();
      expect([got, await command('status')]).toEqual([
        [],
        expect.stringMatching(/replay finished/),
      ]);

      const cancel = 'subscriptions replay crm --cancel';
      expect.soft(await command(`${cancel} --dry-run`)).toContain('would be duplicates again');
      expect.soft(await command(cancel)).toContain('are duplicates again');
      await pass(ptk, 6 * minute, 2);
      expect([got, await ptk.deadLetters.count()]).toEqual([['a3'], 0]);
      expect(await command(`${cancel} --dry-run`)).toBe('no replay of crm is running');
    });

  test('keeps a backlog that is older than the replay', async () => {
    const ptk = await retaining();
    await ptk.publish('orders', { key: 'early', text: 'early' });
    await pass(ptk, hour);
    await ptk.subscriptions.replay('crm', { from: now() });
    const { got, handle } = recorder();
    await ptk.subscribe('crm', handle);
    await ptk.settled();
    expect(got).toEqual(['early']);
  });

  test('finds the first message of a stream behind a filter', async () => {
    const ptk = await retaining({ retainAckedMessages: true, filter: 'attributes.type = "a"' });
    const { got, handle } = recorder();
    const running = await ptk.subscribe('crm', handle);
    await pass(ptk, hour);
    const from = now();
    await pass(ptk, 1_000);
    for (const [index, type] of [...'abababa'].entries())
      await ptk.publish('orders', {
        ...inStream('s', `s${index}`)[0],
        attributes: { type },
      } as never);
    await pass(ptk, hour, 2);
    await running.close();
    await replayOutOfOrder(ptk, from, 2);
    await ptk.subscribe('crm', handle);
    await pass(ptk, 5 * minute, 5);
    expect(got.join(' ')).toBe('s0 s2 s4 s6 s0 s2 s4 s6');
  });

  test.each([
    [{}, hour, 'Pub/Sub deletes its messages once they are acked'],
    [{ retainAckedMessages: true }, 8 * day, 'Pub/Sub keeps its messages only from'],
    [{ retainAckedMessages: true }, -hour, 'which is in the future'],
  ])('is refused for %j, %d ms back', async (settings, agoMs, text) => {
    const ptk = await retaining(settings);
    const from = now().getTime() - agoMs;
    await expect(ptk.subscriptions.replay('crm', { from })).rejects.toThrow(text);
  });
});

describe('a blocked stream', () => {
  async function inOutage(fifo: object, more: object = {}) {
    const errors: string[] = [];
    const log = {
      ...{ debug() {}, info() {}, warn() {} },
      error: (_: object, text: string) => void errors.push(text),
    };
    const ptk = await connectedAnew({ log });
    const state = { isDown: true, calls: 0, got: [] as string[] };
    const handleOne = (message: Text) => {
      state.calls += 1;
      if (state.isDown) throw new Error('down');
      state.got.push(message.text());
    };
    const handle = (given: Text | Text[]) => {
      for (const message of [given].flat()) handleOne(message);
    };
    const options = { topic: 'orders', retry: { attempts: 2 }, ...more };
    const crm = await ptk.subscribe('crm', handle, { ...options, fifo } as never);
    await ptk.publish('orders', inStream('s', 's1', 's2', 's3'));
    await pass(ptk, 10 * minute, 3);
    const restartWith = async (other: object) => {
      await crm.close();
      await ptk.subscribe('crm', handle, { ...options, fifo: other } as never);
    };
    return { ptk, state, errors, restartWith };
  }

  test("with onPoison 'retry' stays listed, is retried slowly, and recovers in order", async () => {
    const { ptk, state, errors } = await inOutage({ onPoison: 'retry' });
    const [before] = await ptk.streams.blocked();
    const callsBefore = state.calls;
    await pass(ptk, hour, 12);
    expect(state.calls - callsBefore).toBeGreaterThanOrEqual(4);
    expect(state.calls - callsBefore).toBeLessThanOrEqual(10);
    expect(await ptk.streams.blocked()).toMatchObject([
      { state: 'blocked', blocked: { sinceMs: before?.blocked?.sinceMs } },
    ]);

    state.isDown = false;
    await pass(ptk, 12 * minute, 3);
    expect([state.got, await ptk.streams.blocked()]).toEqual([['s1', 's2', 's3'], []]);
    expect(errors).toEqual(['stream blocked']);
  });

  test('is resumed from another process by the name of its subscription', async () => {
    const { ptk, state } = await inOutage({}, { consumer: 'crm-worker' });
    state.isDown = false;
    expect(await (await connected()).streams.resumeAll('crm')).toBe(1);
    await pass(ptk, minute);
    expect(state.got).toEqual(['s1', 's2', 's3']);
  });

  test("is not written or logged again, and a deployment of onPoison 'retry' frees it", async () => {
    const { ptk, state, errors, restartWith } = await inOutage({});
    const writes = () =>
      Object.entries(emulator().firestore.usage())
        .filter(([name]) => /ptk-(parked|cursors)$/.test(name))
        .reduce((sum, [, usage]) => sum + usage.writes, 0);
    const [writesBefore, callsBefore] = [writes(), state.calls];
    await pass(ptk, hour, 3);
    expect([writes(), state.calls, errors]).toEqual([
      writesBefore,
      callsBefore,
      ['stream blocked'],
    ]);

    state.isDown = false;
    await restartWith({ onPoison: 'retry' });
    await pass(ptk, 2 * minute);
    expect(state.got).toEqual(['s1', 's2', 's3']);
  });
});

test('a message that its topic rejects becomes a dead letter, which a retry publishes', async () => {
  const ptk = await connectedAnew();
  const { got, handle } = recorder();
  const fields = [{ name: 'total', type: 'int' }];
  await ptk.pubsub.createSchema(
    'order',
    'AVRO',
    JSON.stringify({ type: 'record', name: 'O', fields }),
  );
  await ptk.subscribe('crm', handle, { topic: 'orders' });
  await ptk.publish('orders', inStream('s', 's1'));
  const topic = ptk.pubsub.topic('orders');
  const schema = `projects/${ptk.projectId}/schemas/order`;
  await topic.setMetadata({ schemaSettings: { schema, encoding: 'JSON' } });
  await expect(ptk.publish('orders', inStream('s', 's2'))).rejects.toMatchObject({
    code: 'REFUSED',
  });
  await ptk.publish('orders', { stream: 's', key: 's3', json: { total: 3 } });
  await pass(ptk, minute);
  expect(await ptk.deadLetters.count({ key: 's2', reason: 'refused' })).toBe(1);

  await topic.setMetadata({ schemaSettings: null });
  expect(await ptk.deadLetters.retry({})).toBe(1);
  await pass(ptk, minute);
  expect([got, await ptk.deadLetters.count()]).toEqual([['s1', '{"total":3}', 's2'], 0]);
});
