import { describe, expect, test, vi } from 'vitest';
import type { Toolkit } from '../../../src/connect/api.ts';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { system } from '../../../src/entry/index.ts';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import type { Outgoing, Published } from '../../../src/runtime/context/message.ts';
import { firestoreStreamStore } from '../../../src/shared/backends/firestore/streams.ts';
import { onPostgres } from '../../support/databases/database-under-test.ts';
import { userData } from '../../support/databases/user-data.ts';
import { failCounterReads, failStatements } from '../../support/fakes/store-faults.ts';
import { connections, createSubscription, recorder } from '../../support/setups/connected.ts';
import { upTo } from '../../support/setups/emulator-sequencing.ts';

const time = manualTime(Date.UTC(2031, 0, 1));
const { connectedAnew, waitingKeys, tasks, withQueue } = connections({ time });

const hourMs = 3_600_000;
const step = (key: string, more: Outgoing = {}): Outgoing => ({
  key,
  stream: 's',
  text: key,
  ...more,
});
const mixed = [
  step('a', { delayMs: hourMs }),
  step('b'),
  step('c'),
  step('d', { delayMs: hourMs }),
  step('e'),
];
const sequencesOf = (published: readonly Published[]) => published.map(({ sequence }) => sequence);
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'published',
    ({ code }) => code,
  );
const quotaExceeded = () =>
  Object.assign(new Error('8 RESOURCE_EXHAUSTED: Quota exceeded.'), { code: 8 });
const failNextTransaction = (ptk: Toolkit) =>
  onPostgres
    ? failStatements(/^INSERT INTO \S+\.delays\b/, { times: 1 })
    : vi.spyOn(ptk.firestore, 'runTransaction').mockRejectedValueOnce(quotaExceeded());

describe('sequence numbers follow', () => {
  test('the order of a list with delayed messages', async () => {
    const ptk = await connectedAnew();
    const list = mixed.flatMap((one) => [
      one,
      { ...one, key: `other-${one.key}`, stream: 'other' },
    ]);
    expect(sequencesOf(await ptk.publish('orders', list))).toEqual([1, 1, 2, 2, 3, 3, 4, 4, 5, 5]);
  });

  test('the order of calls that are not awaited, while the topic is still being created', async () => {
    const ptk = await connectedAnew();
    expect(sequencesOf(await Promise.all(mixed.map((one) => ptk.publish('orders', one))))).toEqual(
      upTo(5),
    );
  });

  test('the order of a list of 500 that is retried after its first part failed', async () => {
    const ptk = await connectedAnew();
    failCounterReads(ptk, 's', { times: 1, error: quotaExceeded() });
    const list = upTo(500).map((n) => step(`k${n}`));
    expect(await codeOf(ptk.publish('orders', list))).toBe('STORE_UNAVAILABLE');
    expect(sequencesOf(await ptk.publish('orders', list))).toEqual(upTo(500));
  });

  test('the order of calls that are retried after a delayed message failed; other streams are not affected', async () => {
    const ptk = await connectedAnew();
    failNextTransaction(ptk);
    const calls = [...mixed, step('x', { stream: 'other' })].map((one) =>
      codeOf(ptk.publish('orders', one)),
    );
    expect(await Promise.all(calls)).toEqual([...Array(5).fill('STORE_UNAVAILABLE'), 'published']);
    expect(sequencesOf(await ptk.publish('orders', mixed))).toEqual(upTo(5));
  });
});

describe('a delayed message of a stream that is published again', () => {
  const inTransaction = (ptk: Toolkit, list: Outgoing[]) =>
    userData(ptk).transaction((transaction) => ptk.publish('orders', list, { transaction }));
  const traced = (id: string, text = 'open') =>
    step('open', { text, delayMs: 1_000, attributes: { requestId: id } });

  test.each([
    ['outside a transaction', (ptk: Toolkit, list: Outgoing[]) => ptk.publish('orders', list)],
    ['in a transaction', inTransaction],
  ])('keeps its sequence number, before and after its release: %s', async (_, publish) => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('orders', handle);
    await publish(ptk, [traced('1'), step('close')]);
    expect(sequencesOf(await publish(ptk, [traced('2'), step('close')]))).toEqual([1, 2]);
    await ptk.flush();
    await time.advance(1_000);
    await until(2);
    expect(got).toEqual(['open', 'close']);
    expect(sequencesOf(await publish(ptk, [traced('2'), step('close'), step('next')]))).toEqual([
      1, 2, 3,
    ]);
  });

  test('gets a new sequence number if its data differ, or it was cancelled', async () => {
    const ptk = await connectedAnew();
    await ptk.publish('orders', traced('1'));
    expect(await ptk.publish('orders', traced('1', 'corrected'))).toMatchObject({ sequence: 2 });
    await ptk.delays.cancel('orders/open');
    expect(await ptk.publish('orders', traced('1', 'corrected'))).toMatchObject({ sequence: 3 });
    await ptk.delays.cancel('orders/open');
  });
});

test('other data under a used key of a stream fail their publish, and are not handled', async () => {
  const ptk = await connectedAnew();
  const { got, handle, until } = recorder();
  await ptk.subscribe('orders', handle);
  await ptk.publish('orders', step('pay', { text: '10' }));
  await until(1);
  expect(await codeOf(ptk.publish('orders', step('pay', { text: '20' })))).toBe('KEY_CONFLICT');
  await ptk.publish('orders', step('end'));
  await until(2);
  expect(got).toEqual(['10', 'end']);
});

describe('a list of delayed messages', () => {
  test('that exceeds one transaction is split, in order', async () => {
    const ptk = await withQueue.connectedAnew();
    const list = upTo(190).map((n) => ({
      key: `k${n}`,
      stream: 's',
      data: Buffer.alloc(60_000),
      delayMs: hourMs,
    }));
    expect(sequencesOf(await ptk.publish('mails', list))).toEqual(upTo(190));
    expect(tasks()).toHaveLength(190);
  });

  // Firestore only: the test needs a stream without sequence numbers, which only the low-level
  // outbox creates, and that outbox does not support Postgres.
  if (!onPostgres)
    test('loses only the message that is refused for good', async () => {
      const ptk = await connectedAnew();
      const streams = firestoreStreamStore(ptk.firestore, system.clock);
      const unnumbered = { topic: 'orders', stream: 'taken', key: 'first', data: 'first' };
      await userData(ptk).transaction((transaction) =>
        createOutbox({ streams, system }).add(transaction, unnumbered),
      );
      const list = [step('a'), step('b', { stream: 'taken' }), step('c')].map((one) => ({
        ...one,
        delayMs: hourMs,
      }));
      expect(await codeOf(ptk.publish('orders', list))).toBe('MALFORMED_MESSAGE');
      const delayed = await Promise.all(
        ['a', 'b', 'c'].map((key) => ptk.delays.get(`orders/${key}`)),
      );
      expect(delayed.map((one) => one?.state)).toEqual(['pending', undefined, 'pending']);
    });
});

describe('the size limit', () => {
  const data = Buffer.alloc(2_000_000, 'x');

  test('of an outbox entry does not apply to a plain or a delayed message', async () => {
    const ptk = await connectedAnew();
    const { got, handle, until } = recorder();
    await ptk.subscribe('files', handle);
    await ptk.publish('files', [
      { data },
      { data, delayMs: 1_000 },
      { data, stream: 's', delayMs: 1_000 },
    ]);
    await time.advance(1_000);
    await until(3);
    expect(got.map(({ length }) => length)).toEqual(Array(3).fill(data.length));
  });

  test.each([
    ['a plain message', { data: Buffer.alloc(10_000_000) }],
    ['a delayed message', { data: Buffer.alloc(9_999_950), delayMs: 1 }],
    ['a message of a stream', { data, stream: 's' }],
  ])('of %s is checked before any message of the list is sent', async (_, large) => {
    const ptk = await connectedAnew();
    await createSubscription(ptk, 'files');
    expect(await codeOf(ptk.publish('files', [{ text: 'small' }, large]))).toBe(
      'MESSAGE_TOO_LARGE',
    );
    expect(waitingKeys('files')).toEqual([]);
  });
});
