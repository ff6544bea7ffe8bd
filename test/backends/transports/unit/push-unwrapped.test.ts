import { describe, expect, test } from 'vitest';
import { createDedup } from '../../../../src/low-level/dedup.ts';
import {
  createPush,
  messageOf,
  type PushRequest,
} from '../../../../src/shared/backends/transports/push.ts';
import { ack } from '../../../../src/shared/core/delivery.ts';
import { dedupKeyOf, type Message } from '../../../../src/shared/core/message.ts';
import type { DedupRecord } from '../../../../src/shared/dedup/decide.ts';
import { payloadKey } from '../../../../src/shared/dedup/keys/keys.ts';
import { keptDeadLetters, silentLog } from '../../../../src/testing/doubles.ts';
import { memoryRecordStore } from '../../../../src/testing/memory.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';

const subscription = 'projects/p/subscriptions/s';
const metadata = {
  'x-goog-pubsub-message-id': '5',
  'x-goog-pubsub-publish-time': '2026-01-01T00:00:00.5Z',
  'x-goog-pubsub-subscription-name': subscription,
};
const order = Buffer.from('{"id": 17, "amount": 12345678901234567890}');
const wrapped = (messageId: string, data: Uint8Array = order) => ({
  message: {
    messageId,
    data: Buffer.from(data).toString('base64'),
    publishTime: '2026-01-01T00:00:00.5Z',
  },
  subscription,
});

/**
 * A push endpoint that is configured with its subscription, and whose handler acks every message.
 * Records the outcome of each request.
 */
function setUp() {
  const handled: Message[] = [];
  const lines: string[] = [];
  const strays = keptDeadLetters();
  let ids = 0;
  const push = createPush({
    handle: async (message) => {
      handled.push(message);
      return ack('processed');
    },
    deadLetters: keptDeadLetters(),
    log: {
      ...silentLog,
      warn: (_, text) => void lines.push(text),
      error: (_, text) => void lines.push(text),
    },
    strays,
    subscription,
    system: { randomId: () => String(++ids) },
  });
  return { push, handled, strays: strays.kept, lines };
}

describe('an unwrapped push with metadata headers', () => {
  test('yields the same message and key as a wrapped push', () => {
    const message = messageOf({ headers: metadata, rawBody: order });
    expect(message).toEqual(messageOf({ headers: {}, body: wrapped('5') }));
    expect(dedupKeyOf(message)).toBe(`${subscription}/5`);
  });

  test('is also read from a Fetch API Headers object', () => {
    const headers = new Headers({ ...metadata, 'ptk-key': 'order-17', 'content-length': '42' });
    expect(messageOf({ headers, rawBody: order })).toMatchObject({
      messageId: '5',
      subscription,
      attributes: { 'ptk-key': 'order-17' },
    });
    expect(() => messageOf({ headers })).toThrow(/give its bytes as rawBody/);
  });

  test.each<[string, Uint8Array | ArrayBuffer]>([
    ['bytes', new Uint8Array(order)],
    ['an ArrayBuffer', new Uint8Array(order).buffer],
  ])('has its data as a Buffer when rawBody is %s', (_, rawBody) => {
    expect(messageOf({ headers: metadata, rawBody }).data).toEqual(order);
    expect(messageOf({ headers: metadata, rawBody }).data.toString()).toBe(order.toString());
  });

  test('includes the ordering key and delivery attempt', () => {
    const headers = {
      ...metadata,
      'x-goog-pubsub-ordering-key': 'customer-1',
      'x-goog-pubsub-delivery-attempt': '3',
    };
    expect(messageOf({ headers, rawBody: order })).toMatchObject({
      orderingKey: 'customer-1',
      deliveryAttempt: 3,
    });
  });

  test('keeps the publisher’s attributes, and drops transport and authorization headers', () => {
    const own = {
      'ptk-key': 'order-17',
      kind: 'paid',
      'content-type': 'application/json',
      'ce-id': '9',
      traceparent: '00-a-b-01',
      empty: '',
      'from-account': 'a1',
      'x-request-id': 'r1',
    };
    const ofTheRequest = {
      authorization: 'Bearer secret',
      host: 'shop.example',
      'user-agent': 'APIs-Google',
      accept: 'application/json',
      'accept-encoding': 'gzip',
      'content-length': '42',
      from: 'noreply@google.com',
      'sec-fetch-mode': 'cors',
      forwarded: 'for=1.2.3.4',
      'x-forwarded-for': '1.2.3.4',
      'x-cloud-trace-context': 'a/1',
      'x-serverless-authorization': 'Bearer secret',
      connection: undefined,
    };
    expect(
      messageOf({ headers: { ...metadata, ...ofTheRequest, ...own }, rawBody: order }).attributes,
    ).toEqual(own);
  });

  test.each([
    ['as UTF-8', Buffer.from('Müller 😀').toString('latin1'), 'Müller 😀'],
    ['as Latin-1', 'Müller', 'Müller'],
  ])('decodes a non-ASCII attribute sent %s', (_, sent, name) => {
    expect(messageOf({ headers: { ...metadata, name: sent }, rawBody: order }).attributes).toEqual({
      name,
    });
  });

  test.each<[string, Uint8Array]>([
    ['no data', Buffer.of()],
    ['bytes that are no text', Buffer.from([0, 255, 10])],
    ['a push envelope', Buffer.from(JSON.stringify(wrapped('6')))],
    ['a CloudEvent', Buffer.from('{"specversion":"1.0","id":"6","source":"/s","data":{}}')],
  ])('may hold %s', (_, data) => {
    const headers = { ...metadata, 'content-type': 'application/cloudevents+json' };
    expect(messageOf({ headers, rawBody: data })).toMatchObject({ messageId: '5', data });
  });

  test('is treated as wrapped if its body is the matching envelope', () => {
    expect(messageOf({ headers: metadata, body: wrapped('5') }).data).toEqual(order);
  });

  test.each<[string, Partial<PushRequest>]>([
    ['parsed as JSON', { body: JSON.parse(order.toString()) }],
    ['not read', { headers: { ...metadata, 'content-length': '42' } }],
    ['chunked and not read', { headers: { ...metadata, 'transfer-encoding': 'chunked' } }],
  ])('gets 500 and an error that asks for rawBody if the body was %s', async (_, request) => {
    const { push, handled, strays, lines } = setUp();
    expect(await push({ headers: metadata, ...request })).toEqual({ status: 500 });
    expect([handled, strays, lines]).toEqual([[], [], ['push request rejected']]);
    expect(() => messageOf({ headers: metadata, ...request })).toThrow(/give its bytes as rawBody/);
  });
});

describe('an unwrapped push without metadata', () => {
  const equal = { headers: { host: 'shop.example', 'content-length': '42' }, rawBody: order };

  test('is handled unchanged, and an identical push counts as a new message', async () => {
    const { push, handled, lines } = setUp();
    expect([await push(equal), await push(equal)]).toEqual([{ status: 204 }, { status: 204 }]);
    expect(handled).toMatchObject([
      { data: order, attributes: {}, subscription },
      { data: order, attributes: {}, subscription },
    ]);
    expect(new Set(handled.map((message) => dedupKeyOf(message))).size).toBe(2);
    expect(lines).toEqual([expect.stringContaining('a redelivered message runs again')]);
  });

  test.each<[string, string]>([
    ['JSON with a message field', '{"message":{"text":"hello"},"to":"shop"}'],
    ['no JSON', 'order 17'],
  ])('may hold %s', async (_, data) => {
    const { push, handled } = setUp();
    await push({ ...equal, rawBody: Buffer.from(data) });
    expect(handled.map((message) => message.data.toString())).toEqual([data]);
  });

  test('is deduplicated with a payload key', async () => {
    const system = manualSystem();
    const store = memoryRecordStore<DedupRecord>(system.clock);
    const dedup = createDedup({
      consumer: 'c',
      store,
      system,
      log: silentLog,
      keyOf: payloadKey('$.id'),
    });
    let runs = 0;
    const handle = dedup(async () => {
      runs += 1;
    });
    const push = createPush({ handle, deadLetters: keptDeadLetters(), log: silentLog, system });
    expect([await push(equal), await push(equal), runs]).toEqual([
      { status: 204 },
      { status: 204 },
      1,
    ]);
  });

  test('is dead-lettered if its body is empty', async () => {
    const { push, handled, strays } = setUp();
    await push({ ...equal, rawBody: Buffer.of() });
    expect([handled.length, strays.length]).toEqual([0, 1]);
  });

  test('is recognised by its User-Agent, regardless of content type', async () => {
    const { push, handled } = setUp();
    const headers = {
      'user-agent': 'APIs-Google; (+https://developers.google.com/webmasters/APIs-Google.html)',
      'content-type': 'text/plain',
    };
    await push({ headers, rawBody: order });
    expect(handled).toHaveLength(1);
  });
});

describe('the event of a background function', () => {
  const context = {
    eventId: '5',
    timestamp: '2026-01-01T00:00:00.5Z',
    eventType: 'google.pubsub.topic.publish',
    resource: {},
  };
  const data = {
    '@type': 'type.googleapis.com/google.pubsub.v1.PubsubMessage',
    data: order.toString('base64'),
    attributes: { a: '1' },
  };

  test.each([
    ['with its context', { context, data }],
    ['with its context beside its data', { ...context, data }],
    [
      'with a context of an id alone',
      { context: { eventId: '5', timestamp: context.timestamp }, data },
    ],
  ])('is the same message as its push, and has the same key: %s', async (_, body) => {
    const { push, handled } = setUp();
    const { message } = wrapped('5');
    await push({ headers: {}, body });
    await push({
      headers: {},
      body: { subscription, message: { ...message, attributes: { a: '1' } } },
    });
    expect(handled[0]).toEqual(handled[1]);
    expect(handled.map((each) => dedupKeyOf(each))).toEqual(Array(2).fill(`${subscription}/5`));
  });

  test('of another service is dead-lettered', async () => {
    const { push, handled, strays } = setUp();
    const body = {
      context: { ...context, eventType: 'google.storage.object.finalize' },
      data: { bucket: 'b' },
    };
    await push({ headers: { 'content-type': 'application/json' }, body });
    expect([handled, strays.map(({ message }) => JSON.parse(message.data.toString()))]).toEqual([
      [],
      [body],
    ]);
  });
});

describe('a non-push body is dead-lettered unchanged:', () => {
  test.each<[string, string, Uint8Array]>([
    ['JSON with its original formatting', 'application/json', order],
    ['truncated JSON', 'application/json', Buffer.from('{"message":')],
    ['a form', 'application/x-www-form-urlencoded', Buffer.from('b=1&a=2')],
    ['a text', 'text/plain', Buffer.from('ü')],
    ['a protobuf message of 4 MB', 'application/x-protobuf', Buffer.alloc(4_000_000, 255)],
  ])('%s', async (_, type, rawBody) => {
    const { push, handled, strays } = setUp();
    expect(await push({ headers: { 'content-type': type }, rawBody })).toEqual({ status: 204 });
    expect(handled).toEqual([]);
    expect(strays).toHaveLength(1);
    expect(Buffer.compare(strays[0]?.message.data ?? Buffer.of(), rawBody)).toBe(0);
  });

  test('a Buffer from a raw body parser', async () => {
    const { push, strays } = setUp();
    await push({
      headers: { 'content-type': 'application/x-protobuf' },
      body: Buffer.from([0, 255]),
    });
    expect(strays.map(({ message }) => message.data)).toEqual([Buffer.from([0, 255])]);
  });

  test('identical bodies get distinct keys, so that both can be redriven', async () => {
    const { push, strays } = setUp();
    const request = { headers: { 'content-type': 'application/json' }, rawBody: order };
    await push(request);
    await push(request);
    expect(new Set(strays.map(({ message }) => dedupKeyOf(message))).size).toBe(2);
  });
});
