import { describe, expect, test } from 'vitest';
import type { TransactionHandler } from '../../../src/connect/api.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { deadLetter, nack } from '../../../src/shared/core/delivery.ts';
import { fingerprintOf, hash } from '../../../src/shared/core/message.ts';
import { recordRerun } from '../../../src/shared/dedup/accepted.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { testMessage } from '../../../src/testing/doubles.ts';
import { collected } from '../../support/data/collected.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const { connectedAnew, emulator } = connections();

async function setUp() {
  const ptk = await connectedAnew();
  const db = ptk.firestore;
  for (const topic of ['receipts', 'mails']) await createSubscription(ptk, topic);
  return {
    ptk,
    db,
    sender: `billing@${ptk.projectId}`,
    subscribe: (handle: TransactionHandler, name = 'billing') =>
      ptk.subscribe(name, handle, { topic: 'orders', transaction: true, retry: { minMs: 0 } }),
    /** Publishes one more copy of an order, and waits until it is handled. */
    async deliver(text = 'payment', key = 'k') {
      await ptk.pubsub
        .topic('orders')
        .publishMessage({ data: Buffer.from(text), attributes: { 'ptk-key': key } });
      await ptk.settled();
    },
    /** Every message in the topic, including any duplicate. */
    sent: (topic = 'receipts') =>
      emulator()
        .pubsub.messages(`projects/${ptk.projectId}/subscriptions/${topic}`)
        .map(({ message: { data, attributes } }) => ({ text: `${Buffer.from(data)}`, attributes })),
    entries: async () => (await db.collection('ptk-outbox').get()).size,
  };
}

const out = (text: string, more: object = {}) => ({ topic: 'receipts', text, ...more });

describe('a message that a transactional handler sends', () => {
  test('is published once although the handler throws twice after sending', async () => {
    const { sender, subscribe, deliver, sent, entries } = await setUp();
    const storedBefore: number[] = [];
    await subscribe(async (_, { send }) => {
      storedBefore.push(await entries());
      await send(out('receipt', { attributes: { colour: 'red' } }));
      if (storedBefore.length < 3) throw new Error('not yet');
    });
    await deliver();
    await deliver();
    expect(storedBefore).toEqual([0, 0, 0]);
    expect(sent()).toEqual([
      { text: 'receipt', attributes: { 'ptk-sender': sender, 'ptk-key': 'k>0', colour: 'red' } },
    ]);
  });

  test('gets a key from its index among the sends, and may follow the handler’s writes', async () => {
    const { sender, db, subscribe, deliver, sent } = await setUp();
    const keys: string[] = [];
    await subscribe(async (_, { send, transaction }) => {
      transaction.set(db.doc('accounts/a'), { balance: 10 });
      for (const topic of ['receipts', 'mails', 'receipts'])
        keys.push((await send(out(topic, { topic }))).key);
    });
    await deliver();
    expect(keys).toEqual(['k>0', 'k>1', 'k>2']);
    const keysIn = (topic: string) =>
      sent(topic)
        .map(({ attributes }) => `${attributes['ptk-sender']} ${attributes['ptk-key']}`)
        .sort();
    expect([keysIn('receipts'), keysIn('mails')]).toEqual([
      [`${sender} k>0`, `${sender} k>2`],
      [`${sender} k>1`],
    ]);
  });

  test('is published in stream order, whether or not the send is awaited', async () => {
    const { db, subscribe, deliver, sent } = await setUp();
    await subscribe(async (_, { send, transaction }) => {
      await send(out('1', { stream: 's' }));
      await send(out('2', { stream: 's' }));
      void send(out('3', { stream: 's' }));
      transaction.set(db.doc('accounts/a'), { balance: 10 });
    });
    await deliver();
    expect(sent().map(({ text }) => text)).toEqual(['1', '2', '3']);
  });

  test('is discarded if the handler nacks or returns a dead letter', async () => {
    const { ptk, subscribe, deliver, sent, entries } = await setUp();
    const verdicts = [nack('early'), deadLetter('refused', 'no')];
    await subscribe(async (_, { send }) => {
      await send(out('receipt'));
      return verdicts.shift();
    });
    await deliver();
    await expect.poll(() => verdicts).toEqual([]);
    await ptk.settled();
    expect([await entries(), sent()]).toEqual([0, []]);
  });

  test('is published for each of two consumers, although the keys are equal', async () => {
    const { subscribe, deliver, sent } = await setUp();
    for (const name of ['billing', 'stock'])
      await subscribe((_, { send }) => send(out(name)), name);
    await deliver();
    expect(
      sent()
        .map(({ text, attributes }) => `${text} ${attributes['ptk-key']}`)
        .sort(),
    ).toEqual(['billing k>0', 'stock k>0']);
  });

  test('is published again when a conflicting message with the same key is redriven', async () => {
    const { ptk, db, subscribe, deliver, sent } = await setUp();
    await subscribe(async (message, { send }) => {
      for (const more of [{ stream: 's' }, {}]) await send(out(message.text(), more));
    });
    await deliver();
    await deliver('refund');
    expect(await collected(ptk.deadLetters.list())).toMatchObject([{ reason: 'conflict' }]);
    const records = firestoreRecordStore<DedupRecord>(db, system.clock, 'ptk-dedup');
    const id = `billing~${hash('k')}`;
    const content = {
      fingerprint: fingerprintOf(testMessage({ attributes: { 'ptk-key': 'k' }, data: 'refund' })),
    };
    await recordRerun(
      { store: records, system, storeTimeoutMs: 60_000 },
      id,
      { reason: 'conflict', content },
      { as: 'accept-new', content },
    );
    await deliver('refund');
    expect(sent().map(({ text }) => text)).toEqual(['payment', 'payment', 'refund', 'refund']);
    expect(new Set(sent().map(({ attributes }) => attributes['ptk-key'])).size).toBe(4);
  });

  test('gets a hash as its key if the incoming key has 1,024 bytes', async () => {
    const { sender, subscribe, deliver, sent } = await setUp();
    await subscribe((_, { send }) => send(out('x')));
    await deliver('payment', 'k'.repeat(1_024));
    expect(sent()).toEqual([
      {
        text: 'x',
        attributes: {
          'ptk-sender': sender,
          'ptk-key': expect.stringMatching(/^sha256:[\da-f]{64}$/),
        },
      },
    ]);
  });

  test('keeps a key that the handler chooses', async () => {
    const { subscribe, deliver, sent } = await setUp();
    await subscribe((_, { send }) => send(out('receipt', { key: 'chosen' })));
    await deliver();
    expect(sent()).toEqual([{ text: 'receipt', attributes: { 'ptk-key': 'chosen' } }]);
  });

  test('gets a key of its own if another consumer has sent the same data to its stream', async () => {
    const { subscribe, deliver, sent } = await setUp();
    for (const name of ['billing', 'stock']) {
      await subscribe((_, { send }) => send(out('same', { stream: 's' })), name);
      await deliver();
    }
    expect(sent().map(({ attributes }) => attributes['ptk-key'])).toEqual(['k>0', 'stock/k>0']);
  });
});
