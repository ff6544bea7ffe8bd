import { describe, expect, test } from 'vitest';
import { virtualService } from '../../support/setups/memory-runtimes.ts';

type Sent = { readonly orderingKey?: string; readonly attributes?: Record<string, string> };
type Entry = 'subscribe' | 'receive' | 'function';

const keyed = { orderingKey: 'a' };
const inStream = (stream: string) => ({
  ...keyed,
  attributes: { 'ptk-stream': stream, 'ptk-seq': '1', 'ptk-epoch': '1' },
});
const denied = 7;

/** The warnings about ordering keys, after each subscription has handled the messages. */
async function warningsOf(
  entry: Entry,
  ordering: boolean | 'unknown',
  messages: readonly Sent[],
  names = ['orders'],
) {
  const service = virtualService({ ordering: ordering === true });
  const { settled } = service;
  if (ordering === 'unknown') service.lookUps.failure = denied;
  let handled = 0;
  const handle = async () => void handled++;
  const { ptk } = service.start();
  for (const name of names) {
    const bodyOf = (sent: Sent, index: number) => ({
      subscription: `projects/shop/subscriptions/${name}`,
      message: { messageId: `m${index}`, data: btoa('x'), ...sent },
    });
    if (entry === 'subscribe') {
      await settled(ptk.subscribe(name, handle));
      const data = Buffer.from('x');
      await service.deliver(
        name,
        messages.map((sent) => ({ data, attributes: {}, ...sent })),
      );
      await service.advance(5_000);
    } else if (entry === 'receive') {
      const { fetch } = await settled(ptk.receive(name, handle, { token: 'platform' }));
      for (const body of messages.map((sent, index) => JSON.stringify(bodyOf(sent, index))))
        await settled(fetch(new Request('http://127.0.0.1/', { method: 'POST', body })));
    } else {
      const { push } = await settled(service.startFifoFunction({ SUBSCRIPTION: name }, handle));
      for (const body of messages.map(bodyOf)) await settled(push({ headers: {}, body }));
    }
  }
  expect(handled).toBe(messages.length * names.length);
  return service.warnings.filter((text) => text.includes('ordering key'));
}

describe.each(['subscribe', 'receive'] as const)('%s', (entry) => {
  test('warns once for each subscription without ordering, and names the fixes', async () => {
    const names = ['orders', 'refunds'];
    expect(await warningsOf(entry, false, [keyed, keyed, { orderingKey: 'b' }], names)).toEqual(
      names.map((name) =>
        expect.stringMatching(`subscription ${name} has no message ordering.*stream.*new subscr`),
      ),
    );
  });

  test.each<[string, boolean | 'unknown', Sent[]]>([
    ['without an ordering key', false, [{}]],
    ['with message ordering', true, [keyed]],
    ['if the subscription cannot be read', 'unknown', [keyed]],
    ['in a stream of any name', false, [inStream('a'), inStream('b')]],
    ['for a dead letter', false, [{ ...keyed, attributes: { 'ptk-dead-reason': 'refused' } }]],
    ['for a redriven message', false, [{ ...keyed, attributes: { 'ptk-former-stream': 'a' } }]],
  ])('is silent %s', async (_, ordering, messages) => {
    expect(await warningsOf(entry, ordering, messages)).toEqual([]);
  });
});

test.each<[boolean | 'unknown', Sent[], string[]]>([
  [
    false,
    [keyed, keyed],
    [
      'the subscription has no message ordering; number the messages in a stream, or drain the subscription and create it again with message ordering',
    ],
  ],
  [
    false,
    [inStream('b')],
    [
      "a message with ptk-stream follows only the order of its stream; use the stream's name as the ordering key, or set no ordering key",
    ],
  ],
  [
    true,
    [keyed, inStream('a')],
    [
      'messages with and without ptk-stream are ordered separately; number all messages of an ordering key, or none',
    ],
  ],
  [false, [{}, inStream('a')], []],
  ['unknown', [keyed], []],
])(
  'a function with ordering %s and the messages %j warns %j',
  async (ordering, messages, texts) => {
    expect(await warningsOf('function', ordering, messages)).toEqual(
      texts.map((text) => `ordering key not honoured: ${text}`),
    );
  },
);
