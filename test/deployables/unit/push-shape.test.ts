import { gzipSync } from 'node:zlib';
import express from 'express';
import { expect, onTestFinished, test, vi } from 'vitest';
import { httpFunction } from '../../../functions/http.ts';
import { createPush } from '../../../src/shared/backends/transports/push.ts';
import { ack } from '../../../src/shared/core/delivery.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import { keptDeadLetters, silentLog } from '../../../src/testing/doubles.ts';
import { served } from '../../support/clients/pushes.ts';

const json = { 'content-type': 'application/json' };
const list = `[${'{},'.repeat(50_000)}{}]`;
const envelope = (attributes: object, more = {}) =>
  JSON.stringify({ message: { messageId: '1', attributes, ...more } });
const attributesOf = (count: number, name = '', value = '') =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [name + index, value]));

async function posted(body: string | Buffer, headers: Record<string, string>, isRoute = true) {
  const handled: Message[] = [];
  const reasons: string[] = [];
  const strays = keptDeadLetters();
  const push = createPush({
    handle: async (message) => {
      handled.push(message);
      return ack('processed');
    },
    deadLetters: strays,
    strays,
    log: silentLog,
    system: { randomId: () => 'id' },
  });
  const onRefusedShape = (reason: string) => void reasons.push(reason);
  const url = await served(
    express().use(httpFunction({ push, ...(isRoute && { onRefusedShape }) })),
  );
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  const response = await fetch(url, { method: 'POST', headers, body: Buffer.from(body) });
  const isParsed = parse.mock.calls.some(([text]) => text?.length > 10_000);
  const { status } = response;
  return { status, text: await response.text(), handled, reasons, isParsed, strays: strays.kept };
}

test.each([
  ['a list of objects', list, json, '1000 JSON values'],
  ['a list after a byte order mark', `\uFEFF \n${list}`, json, '1000 JSON values'],
  [
    'a compressed list',
    gzipSync(list),
    { ...json, 'content-encoding': 'gzip' },
    '1000 JSON values',
  ],
  ['5,000 attributes', envelope(attributesOf(5_000, '\\"')), json, '1000 JSON values'],
  ['an attribute of 5 MB', envelope({ a: 'x'.repeat(5e6) }), json, '4000000 bytes'],
])('a route refuses %s unparsed, and names the limit', async (_, body, headers, limit) => {
  const { text, ...result } = await posted(body, headers);
  expect(text).toContain(limit);
  expect(result).toEqual({
    status: 413,
    handled: [],
    reasons: [text],
    isParsed: false,
    strays: [],
  });
});

test('a route accepts the largest push, with added attributes, escapes and unknown fields', async () => {
  const attributes = {
    ...attributesOf(100, '\u0001'.repeat(254), '\u0001'.repeat(1_024)),
    ...attributesOf(50, 'CloudPubSubDeadLetterSource', '",{[\\'.repeat(200)),
  };
  const data = Buffer.alloc(10_000_000, 255).toString('base64');
  const body = envelope(attributes, { data, unknown: [attributesOf(100)] });
  const { status, handled } = await posted(body.replace('/', '\\/'), json);
  expect([status, handled[0]?.data.length]).toEqual([204, 10_000_000]);
  expect(handled[0]?.attributes).toEqual(attributes);
});

test.each([
  ['with metadata', list, { ...json, 'x-goog-pubsub-message-id': '5' }],
  ['without metadata', list, {}],
  ["without metadata, from Pub/Sub's user agent", list, { ...json, 'user-agent': 'APIs-Google' }],
  [
    'that is compressed',
    gzipSync(`"${'x'.repeat(20_000)}"`),
    { 'content-encoding': 'gzip', 'x-goog-pubsub-message-id': '5' },
  ],
])('an unwrapped push %s is delivered, and its data is not parsed', async (_, body, headers) => {
  const { status, handled, isParsed } = await posted(body, headers);
  expect([status, isParsed]).toEqual([204, false]);
  expect(Buffer.from(body).equals(handled[0]?.data ?? Buffer.of())).toBe(true);
});

test('the other functions accept any number of attributes', async () => {
  expect((await posted(envelope(attributesOf(5_000)), json, false)).handled).toHaveLength(1);
});
