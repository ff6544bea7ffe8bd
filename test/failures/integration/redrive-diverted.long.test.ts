import { expect, test } from 'vitest';
import { runRedrive } from '../../../src/cli/redrive/command.ts';
import type { Toolkit } from '../../../src/connect/api.ts';
import { pubsubPublisher } from '../../../src/entry/pubsub.ts';
import { invocationOf } from '../../support/data/invocation.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';

const { connectedAnew, environment, waitingKeys } = connections();

/** A consumer that diverts every stream until it is fixed. `NAME-diverted` keeps the messages. */
async function divertingConsumer(ptk: Toolkit, name: string, topic = `${name}-diverted`) {
  const state = { isFixed: false, handled: [] as string[] };
  const divert = { publisher: pubsubPublisher(ptk.pubsub), topic };
  await createSubscription(ptk, `${name}-diverted`, topic);
  await ptk.subscribe(
    name,
    ({ key }) => {
      if (!state.isFixed) throw new Error('no price');
      state.handled.push(key);
    },
    { topic: 'orders', retry: { attempts: 1 }, fifo: { onPoison: { divert } } },
  );
  return state;
}

/** Two consumers, each of which has diverted the streams `a` and `b`. */
async function withDivertedStreams(sharedTopic?: string) {
  const ptk = await connectedAnew();
  const shipping = await divertingConsumer(ptk, 'shipping', sharedTopic);
  await divertingConsumer(ptk, 'billing', sharedTopic);
  await ptk.publish(
    'orders',
    ['a1', 'a2', 'b1', 'b2'].map((key) => ({ key, text: key, stream: key[0] })),
  );
  await ptk.settled();
  shipping.isFixed = true;
  return { ptk, handled: shipping.handled };
}

async function redriveTo(topic: string): Promise<string> {
  const flags = ['--subscription', 'shipping-diverted', '--as', 'accept-new', '--topic', topic];
  const lines: string[] = [];
  await runRedrive(invocationOf('redrive', flags), environment(), (line) => lines.push(line));
  return lines.join('\n');
}

test('redrive leaves the messages of a diverted stream until that stream is replayed', async () => {
  const { ptk, handled } = await withDivertedStreams();
  await ptk.streams.replay('shipping', 'a', 1);
  const output = await redriveTo('orders');
  await ptk.settled();
  expect(handled).toEqual(['a1', 'a2']);
  expect(waitingKeys('shipping-diverted').sort()).toEqual(['b1', 'b2']);
  expect(output).toContain('streams replay b --from 1 --consumer shipping');

  await ptk.streams.replay('shipping', 'b', 1);
  await redriveTo('orders');
  await ptk.settled();
  expect(handled).toEqual(['a1', 'a2', 'b1', 'b2']);
});

test('redrive moves diverted messages to another topic without a replay', async () => {
  const { ptk } = await withDivertedStreams();
  await createSubscription(ptk, 'archive');
  await redriveTo('archive');
  expect(waitingKeys('archive').sort()).toEqual(['a1', 'a2', 'b1', 'b2']);
});

test('redrive does not wait for another consumer of the diversion topic', async () => {
  const { ptk, handled } = await withDivertedStreams('diverted');
  await ptk.streams.replay('shipping', 'a', 1);
  await redriveTo('orders');
  await ptk.settled();
  expect(handled).toEqual(['a1', 'a2']);
});
