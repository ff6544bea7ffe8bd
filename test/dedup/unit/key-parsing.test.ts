import canonicalize from 'canonicalize';
import { expect, onTestFinished, test, vi } from 'vitest';
import { dataFingerprintOf, hash } from '../../../src/shared/core/message.ts';
import { defaultFingerprintFor } from '../../../src/shared/dedup/keys/key-rules.ts';
import {
  cloudEventFingerprint,
  cloudEventKey,
  payloadFingerprint,
  payloadKey,
} from '../../../src/shared/dedup/keys/keys.ts';
import { testMessage } from '../../../src/testing/doubles.ts';

const messageOf = (text: string) => testMessage({ data: Buffer.from(text) });
const ofText = (text: string) => dataFingerprintOf({ data: Buffer.from(text) });
const event = '{"specversion":"1.0","source":"s","id":"3e4","data":{"b":1,"a":2}}';

test.each([
  ['payloadKey', payloadKey('$.id')],
  ['cloudEventKey', cloudEventKey()],
])('%s and its default fingerprint share one parse', (_, key) => {
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  const message = messageOf(event);
  key(message);
  defaultFingerprintFor(key)(message);
  expect(parse.mock.calls.filter(([text]) => text === event)).toEqual([[event]]);
});

test('one fingerprint does not change the next', () => {
  const message = messageOf(event);
  payloadFingerprint('$.*')(message);
  expect(cloudEventFingerprint()(message)).toBe(ofText('{"b":1,"a":2}'));
});

test('a reused buffer is parsed again', () => {
  const data = Buffer.from('[1]');
  const message = { ...messageOf(''), data };
  expect(payloadKey('$[0]')(message)).toBe('[1]');
  data.write('[2]');
  expect(payloadKey('$[0]')(message)).toBe('[2]');
});

test('several matches have the order of the parsed canonical form', () => {
  const message = messageOf('{"b":5,"4294967295":4,"10":2,"!":3,"9":1}');
  expect(payloadFingerprint('$.*')(message)).toBe(ofText('1\n2\n3\n4\n5'));
});

test('with several matches, a lone surrogate anywhere compares the bytes', () => {
  const text = String.raw`{"a":[1,2],"b":"\ud800"}`;
  expect(payloadFingerprint('$.a[*]')(messageOf(text))).toBe(ofText(text));
});

test.each([1_000, 65_534, 65_535, 65_536, 200_000])(
  'pieces give the digest of the whole text, with a surrogate pair at %i',
  (length) => {
    const value = { b: `${'a'.repeat(length)}😀\n`, a: 1 };
    const [message, text] = [messageOf(JSON.stringify(value)), canonicalize(value) ?? ''];
    expect(payloadKey()(message)).toBe(`sha256:${hash(text)}`);
    expect(payloadFingerprint('$')(message)).toBe(ofText(text));
  },
);
