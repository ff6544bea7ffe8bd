import type { PubSub } from '@google-cloud/pubsub';
import { expect, test } from 'vitest';
import { pubsubPublisher } from '../../../../src/shared/backends/google/pubsub.ts';

type Request = { topic: string; messages: readonly object[] };

/**
 * A publisher on a fake Pub/Sub client that records its requests, and fails them with `failure`.
 */
function client(failure?: Error) {
  const requests: Request[] = [];
  const publish = async (request: Request) => {
    requests.push(request);
    if (failure) throw failure;
    return [{ messageIds: request.messages.map((_, index) => `${index}`) }];
  };
  const pubsub = { isOpen: true, projectId: 'p', getClientAsync_: async () => ({ publish }) };
  return { requests, publisher: pubsubPublisher(pubsub as unknown as PubSub) };
}

test('publish copies strings and typed arrays, and omits a null ordering key', async () => {
  const { requests, publisher } = client();
  const buffer = Buffer.from('later');
  const given = [
    { data: 'order 17', attributes: { a: '1' } },
    { data: new Uint16Array([258]), attributes: undefined, orderingKey: null },
    { data: buffer, attributes: {}, orderingKey: 'o' },
  ];
  const publishing = publisher.publish('orders', given as never);
  buffer.fill(0);
  expect(await publishing).toEqual(['0', '1', '2']);
  const messages = [
    { data: Buffer.from('order 17'), attributes: { a: '1' } },
    { data: Buffer.of(2, 1), attributes: {} },
    { data: Buffer.from('later'), attributes: {}, orderingKey: 'o' },
  ];
  expect(requests).toEqual([{ topic: 'projects/p/topics/orders', messages }]);
});

const good = { data: 'x', attributes: {} };
test.each<[unknown, unknown, string]>([
  ['orders', [good, { ...good, data: { id: 17 } }], 'data is of type Object'],
  ['orders', [{ attributes: {} }], 'data is of type undefined'],
  ['orders', [{ ...good, attributes: { a: null } }], 'attributes.a is of type null'],
  ['orders', [{ ...good, orderingKey: 17 }], 'orderingKey is of type number'],
  ['orders', [null], 'the message is of type null'],
  ['orders', good, 'messages is of type Object'],
  [undefined, [good], 'topic is of type undefined'],
])(
  'a request to %j with %j is rejected before sending, naming the field',
  async (topic, messages, reason) => {
    const { requests, publisher } = client();
    const refusal = { code: 'MALFORMED_MESSAGE', message: expect.stringContaining(reason) };
    await expect(publisher.publish(topic as never, messages as never)).rejects.toMatchObject(
      refusal,
    );
    expect(requests).toEqual([]);
  },
);

const coded = (code: number, text: string) => Object.assign(new Error(text), { code });
test.each<[string, Error, string]>([
  ['the service finds an argument invalid', coded(3, '3 INVALID_ARGUMENT'), 'REFUSED'],
  [
    'the client cannot serialize the request',
    coded(13, '13 INTERNAL: Request message serialization failure: x'),
    'REFUSED',
  ],
  [
    'a serialization failure is retried until the deadline',
    coded(4, 'retrying error Request message serialization failure: x'),
    'REFUSED',
  ],
  ['the topic is missing', coded(5, '5 NOT_FOUND'), 'SERVICE_UNAVAILABLE'],
  ['the client cannot fetch a token', new TypeError('fetch failed'), 'SERVICE_UNAVAILABLE'],
  ['the client is closed', new Error('The client has already been closed.'), 'SERVICE_UNAVAILABLE'],
])('if %s, %s is reported as %s', async (_, failure, code) => {
  await expect(client(failure).publisher.publish('orders', [good] as never)).rejects.toMatchObject({
    code,
  });
});
