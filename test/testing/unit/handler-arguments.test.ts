import { expect, test } from 'vitest';
import type { TransactionHandler } from '../../../src/entry/index.ts';
import { testContext, testMessage } from '../../../src/testing/doubles.ts';

test('testMessage builds what a subscribe handler receives', () => {
  const message = testMessage({ key: 'paid', stream: 'order-17', sequence: 3, json: { cents: 5 } });
  expect({ ...message }).toMatchObject({
    key: 'paid',
    stream: 'order-17',
    sequence: 3,
    attributes: { 'ptk-key': 'paid', 'ptk-seq': '3' },
  });
  expect([message.value, message.json(), message.text()]).toEqual([
    { cents: 5 },
    { cents: 5 },
    '{"cents":5}',
  ]);
  expect(testMessage({ text: '0', value: new Date(0) }).value.getTime()).toBe(0);
  expect(testMessage({ ...message, data: 'other' }).text()).toBe('other');
});

test('with only low-level fields, the message can be cloned and still has its methods', () => {
  const message = testMessage({ data: '5', attributes: { 'ptk-key': 'paid' } });
  expect(structuredClone(message)).not.toHaveProperty('key');
  expect([message.key, message.json()]).toEqual(['paid', 5]);
});

test('testMessage rejects contradictory fields', () => {
  expect(() => testMessage({ json: 1, text: '2' })).toThrow('only one of');
  expect(() => testMessage({ sequence: 2 })).toThrow('needs a stream');
});

const invoice: TransactionHandler = async (_, { send, attempt }) =>
  (await send({ topic: 'invoices', json: attempt })).key;

test('testContext records what a transaction handler sends', async () => {
  const context = testContext({ attempt: 2, idempotencyKey: 'paid' });
  expect(await invoice(testMessage(), context)).toBe('paid>0');
  expect(context.sent).toEqual([{ topic: 'invoices', json: 2 }]);
});

test('testContext keeps a send that it is given', async () => {
  const context = testContext({ send: async () => ({ key: 'own' }) });
  expect(await invoice(testMessage(), context)).toBe('own');
});

test('the fields of testMessage override the attributes of a copied message', () => {
  const copy = testMessage({ ...testMessage({ key: 'a', stream: 's' }), key: 'b', sequence: 2 });
  expect([copy.attributes['ptk-key'], copy.sequence]).toEqual(['b', 2]);
});

test('testContext serves a batch handler', () => {
  expect(testContext().idempotencyKeyOf(testMessage({ key: 'a' }))).toBe('a');
});
