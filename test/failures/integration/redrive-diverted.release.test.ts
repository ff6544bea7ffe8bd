import { describe, expect, test, vi } from 'vitest';
import { commandConfig, withRuntime } from '../../../src/cli/command-line/with-runtime.ts';
import type { Toolkit } from '../../../src/connect/api.ts';
import { pubsubPublisher } from '../../../src/entry/pubsub.ts';
import { dedupKeyOf, filterAttributes } from '../../../src/shared/core/message.ts';
import type { Publisher } from '../../../src/shared/core/ports.ts';
import { invocationOf } from '../../support/data/invocation.ts';
import { databaseEnvironment, onPostgres } from '../../support/databases/database-under-test.ts';
import { migrateSchemaOf, schemaOf, testPool } from '../../support/databases/postgres-schemas.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { acceptNew } from '../support/redrive-command.ts';

const { connectedAnew, emulator, environment, waitingKeys } = connections();

type Version = 'this version' | '0.5.0';

/** Version 0.5.0 does not name the consumer in a diverted message. */
function publisherOf(ptk: Toolkit, version: Version): Publisher {
  const publisher = pubsubPublisher(ptk.pubsub);
  const isKept = (name: string) => version !== '0.5.0' || name !== 'ptk-diverted-by';
  return {
    publish: (topic, messages) =>
      publisher.publish(
        topic,
        messages.map((one) => ({ ...one, attributes: filterAttributes(one.attributes, isKept) })),
      ),
  };
}

/**
 * A consumer that fails until it is fixed, and so diverts every stream to another topic.
 * `NAME-diverted` keeps the diverted messages.
 */
async function divertingConsumer(
  ptk: Toolkit,
  version: Version,
  name: string,
  topic = `${name}-diverted`,
) {
  const state = { isFixed: false, handled: [] as string[] };
  const divert = { publisher: publisherOf(ptk, version), topic };
  await createSubscription(ptk, `${name}-diverted`, topic);
  const subscription = await ptk.subscribe(
    name,
    ({ key }) => {
      if (!state.isFixed) throw new Error('no price');
      state.handled.push(key);
    },
    { topic: 'orders', retry: { attempts: 1 }, fifo: { onPoison: { divert } } },
  );
  return Object.assign(state, { close: () => subscription.close() });
}

const publish = async (ptk: Toolkit, ...keys: string[]) => {
  await ptk.publish(
    'orders',
    keys.map((key) => ({ key, text: key, stream: key[0] })),
  );
  await ptk.settled();
};

/** Two consumers have diverted the streams `a` and `b`, and a third has handled them. */
async function withDivertedStreams(version: Version, sharedTopic?: string) {
  const ptk = await connectedAnew();
  const shipping = await divertingConsumer(ptk, version, 'shipping', sharedTopic);
  const billing = await divertingConsumer(ptk, version, 'billing', sharedTopic);
  await ptk.subscribe('audit', () => {}, { topic: 'orders' });
  await publish(ptk, 'a1', 'a2', 'b1', 'b2');
  shipping.isFixed = true;
  return { ptk, handled: shipping.handled, billing };
}

/** Runs `redrive` with a limit, so that the command does not wait for further messages. */
const redriveTo = (topic: string, env = environment(), subscription = 'shipping-diverted') =>
  acceptNew(env, subscription, '--topic', topic, '--limit', `${waitingKeys(subscription).length}`);

const diverted = () => waitingKeys('shipping-diverted').sort();

async function warningsOf(command: () => Promise<unknown>): Promise<string> {
  const written = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    await command();
    return written.mock.calls.join();
  } finally {
    written.mockRestore();
  }
}

function forgetRegisteredServices(ptk: Toolkit) {
  return onPostgres
    ? testPool().query(`delete from ${schemaOf(ptk.projectId)}.services`)
    : ptk.firestore.recursiveDelete(ptk.firestore.collection('ptk-services'));
}

describe.each<Version>(['this version', '0.5.0'])('messages that %s diverted', (version) => {
  test('redrive leaves them until their stream is replayed', async () => {
    const { ptk, handled } = await withDivertedStreams(version);
    await ptk.streams.replay('shipping', 'a', 1);
    const output = await redriveTo('orders');
    await ptk.settled();
    expect([handled, diverted()]).toEqual([
      ['a1', 'a2'],
      ['b1', 'b2'],
    ]);
    expect(output).toContain('streams replay --from 1 --consumer shipping b');

    await ptk.streams.replay('shipping', 'b', 1);
    await redriveTo('orders');
    await ptk.settled();
    expect([handled, diverted()]).toEqual([['a1', 'a2', 'b1', 'b2'], []]);
  });

  test('after a resume, redrive leaves them, and its commands recover them', async () => {
    const { ptk, handled } = await withDivertedStreams(version);
    await ptk.streams.resume('shipping', 'a');
    await publish(ptk, 'a3');
    const output = await redriveTo('orders');
    expect(diverted()).toEqual(['a1', 'a2', 'b1', 'b2']);
    expect(output.match(/streams replay --from 1 --consumer shipping a/g)).toHaveLength(2);

    await ptk.streams.replay('shipping', 'a', 1);
    const partly = ['shipping-diverted', '--topic', 'orders', '--limit', '1'] as const;
    expect(await warningsOf(() => acceptNew(environment(), ...partly))).not.toContain('reset');
    await ptk.settled();
    const warnings = await warningsOf(() => redriveTo('orders'));
    await ptk.settled();
    expect(warnings).toContain('streams reset --to 3 --consumer shipping a');
    await ptk.streams.reset('shipping', 'a', { to: 3 });
    await publish(ptk, 'a4');
    expect([handled, diverted()]).toEqual([
      ['a3', 'a1', 'a2', 'a4'],
      ['b1', 'b2'],
    ]);
  });

  test.each(['diverted', 'resumed'])(
    "another consumer's replay does not let redrive take them from a stream that is %s",
    async (state) => {
      const { ptk, billing } = await withDivertedStreams(version);
      if (state === 'resumed') await ptk.streams.resume('shipping', 'a');
      await billing.close();
      await ptk.streams.replay('billing', 'a', 1);
      expect(await redriveTo('orders')).toContain('streams replay --from 1 --consumer shipping a');
      expect(diverted()).toEqual(['a1', 'a2', 'b1', 'b2']);
    },
  );

  test('redrive moves them to another topic without a replay, also for an unregistered consumer', async () => {
    const { ptk } = await withDivertedStreams(version);
    await forgetRegisteredServices(ptk);
    await createSubscription(ptk, 'archive');
    await redriveTo('archive');
    expect([waitingKeys('archive').sort(), diverted()]).toEqual([['a1', 'a2', 'b1', 'b2'], []]);
  });

  test('an unregistered consumer gets those of a replayed stream, and keeps the others', async () => {
    const { ptk, handled } = await withDivertedStreams(version);
    await ptk.streams.replay('shipping', 'a', 1);
    await forgetRegisteredServices(ptk);
    await redriveTo('orders');
    await ptk.settled();
    expect([handled, diverted()]).toEqual([
      ['a1', 'a2'],
      ['b1', 'b2'],
    ]);
  });

  test('a message without a key is a duplicate to a consumer that ignores streams', async () => {
    const ptk = await connectedAnew();
    const shipping = await divertingConsumer(ptk, version, 'shipping');
    await createSubscription(ptk, 'audit', 'orders');
    const attributes = { 'ptk-stream': 'a', 'ptk-epoch': '1', 'ptk-seq': '1' };
    await ptk.pubsub.topic('orders').publishMessage({ json: {}, attributes });
    await ptk.settled();
    shipping.isFixed = true;
    await ptk.streams.replay('shipping', 'a', 1);
    await redriveTo('orders');
    await ptk.settled();
    const subscription = `projects/${ptk.projectId}/subscriptions/audit`;
    const keys = emulator()
      .pubsub.messages(subscription)
      .map(({ message }) => dedupKeyOf({ ...message, subscription } as never));
    expect(shipping.handled).toHaveLength(1);
    expect(keys).toEqual([keys[0], keys[0]]);
  });

  test('consumers that share a diversion topic recover one at a time', async () => {
    const { ptk, handled, billing } = await withDivertedStreams(version, 'diverted');
    for (const stream of ['a', 'b']) await ptk.streams.replay('shipping', stream, 1);
    await redriveTo('orders');
    await ptk.settled();
    expect(handled.toSorted()).toEqual(['a1', 'a2', 'b1', 'b2']);
    expect(new Set(diverted())).toEqual(new Set(['a1', 'a2', 'b1', 'b2']));

    billing.isFixed = true;
    for (const stream of ['a', 'b']) await ptk.streams.replay('billing', stream, 1);
    await redriveTo('orders');
    await ptk.settled();
    expect([billing.handled.sort(), handled.length]).toEqual([['a1', 'a2', 'b1', 'b2'], 4]);
    expect(diverted()).toEqual([]);
  });

  test('without the database of their consumer, redrive publishes diverted messages and keeps them', async () => {
    const { ptk, handled } = await withDivertedStreams(version);
    await ptk.streams.replay('shipping', 'a', 1);
    const other = `${ptk.projectId}-other`;
    if (onPostgres) await migrateSchemaOf(other);
    const database = onPostgres ? databaseEnvironment(other) : { COLLECTION_PREFIX: 'other-' };
    const elsewhere = { ...environment(), ...database };
    // Another service uses that database.
    const config = commandConfig('delayCommand', invocationOf('delay', ['list']), elsewhere);
    await withRuntime(config, async ({ delays }) => (await delays.commands()).cancel('other'));
    const output = await redriveTo('orders', elsewhere);
    await ptk.settled();
    expect([handled, diverted()]).toEqual([
      ['a1', 'a2'],
      ['a1', 'a2', 'b1', 'b2'],
    ]);
    expect(output).toContain("consumer's database settings");

    await redriveTo('orders');
    expect(diverted()).toEqual(['b1', 'b2']);
    await createSubscription(ptk, 'archive');
    await redriveTo('archive', elsewhere);
    // Messages diverted by 0.5.0 are published but also stay in the subscription. They do not name
    // their source subscription, so the command cannot tell that `archive` is not their original
    // topic.
    const left = version === '0.5.0' ? ['b1', 'b2'] : [];
    expect([waitingKeys('archive').sort(), diverted()]).toEqual([['b1', 'b2'], left]);
  });
});
