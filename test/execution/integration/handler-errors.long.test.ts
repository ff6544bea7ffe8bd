import { describe, expect, test } from 'vitest';
import type { Toolkit, TransactionHandler } from '../../../src/connect/api.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { failCounterReads } from '../../support/fakes/store-faults.ts';
import { connections } from '../../support/setups/connected.ts';

const { connectedAnew } = connections();

type Failing = (ptk: Toolkit, ...call: Parameters<TransactionHandler>) => unknown;
const conflicting = { key: 'paid', stream: 'order-17', text: 'other data' };
const coded = (code: string) => Object.assign(new Error('of the user'), { code });

/**
 * Handles a stream of two messages, `paid` and `shipped`, with one attempt each. `paid` fails.
 * @returns whether `paid` blocked the stream, or was given up so that `shipped` ran
 */
async function fateOf(fail: Failing, transaction: boolean) {
  const ptk = await connectedAnew();
  let hasShipped = false;
  const handle: TransactionHandler = async (message, context) => {
    if (message.text() === 'paid') await fail(ptk, message, context);
    else hasShipped = true;
  };
  await ptk.subscribe('orders', handle, {
    transaction: transaction as true,
    retry: { attempts: 1 },
  });
  await ptk.publish(
    'orders',
    ['paid', 'shipped'].map((key) => ({ key, stream: 'order-17', text: key })),
  );
  const status = () => ptk.streams.status('orders', 'order-17');
  await expect.poll(async () => hasShipped || (await status()).state === 'blocked').toBe(true);
  return hasShipped ? 'dead letter' : 'failure';
}

describe('a failure of the handler, and no dead letter, is', () => {
  test.each<[string, Failing]>([
    ['a publish of other data under a used key', (ptk) => ptk.publish('orders', conflicting)],
    ['a body that is no JSON, in a stream', (_, message) => message.json()],
    ['a publish of an invalid body', (ptk) => ptk.publish('invoices', { json: Number.NaN })],
    [
      'an invalid recurrence',
      (ptk) =>
        ptk.delays.schedule('invoices', { id: 'i', json: {}, stream: 's' }, { everyMs: 60_000 }),
    ],
    ['an error of the user with the code REFUSED', () => Promise.reject(coded('REFUSED'))],
    ['an error of the user with the code IN_PROGRESS', () => Promise.reject(coded('IN_PROGRESS'))],
  ])('%s', async (_, fail) => expect(await fateOf(fail, false)).toBe('failure'));

  test.each<[string, Failing]>([
    [
      'a send of other data under a used key',
      (_, __, { send }) => send({ topic: 'orders', ...conflicting }),
    ],
    [
      'a send that is too large',
      (_, __, { send }) => send({ topic: 'invoices', text: 'x'.repeat(1_100_000) }),
    ],
    [
      'a failed send that was not awaited',
      (_, __, { send }) => void send({ topic: 'orders', ...conflicting }),
    ],
    [
      'a publish without a key in the transaction',
      (ptk, _, { transaction }) => ptk.publish('invoices', { json: {} }, { transaction }),
    ],
  ])('%s', async (_, fail) => expect(await fateOf(fail, true)).toBe('failure'));
});

test("STORE_UNAVAILABLE of a handler's own publish uses up an attempt", async () => {
  const codes: unknown[] = [];
  const fail: Failing = async (ptk) => {
    const mend = failCounterReads(ptk, 'invoice-17');
    await ptk
      .publish('invoices', { key: 'i', stream: 'invoice-17', json: {} })
      .catch((error: ToolkitError) => {
        mend();
        codes.push(error.code);
        throw error;
      });
  };
  expect([await fateOf(fail, false), codes]).toEqual(['failure', ['STORE_UNAVAILABLE']]);
});

describe('a dead letter at once is', () => {
  test.each<[string, Failing]>([
    [
      'a ToolkitError that the handler throws itself',
      () => Promise.reject(new ToolkitError('REFUSED', 'no such account')),
    ],
  ])('%s', async (_, fail) => expect(await fateOf(fail, false)).toBe('dead letter'));
});

test('the error of publish keeps its class, code and text', async () => {
  const ptk = await connectedAnew();
  await ptk.publish('orders', { ...conflicting, text: 'paid' });
  const error = await ptk.publish('orders', conflicting).catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(ToolkitError);
  expect(error).toMatchObject({
    name: 'ToolkitError',
    code: 'KEY_CONFLICT',
    message: expect.stringContaining('order-17'),
  });
});
