import { expect, test } from 'vitest';
import type { TransactionHandler } from '../../../src/connect/api.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { dataFingerprintOf, hash } from '../../../src/shared/core/message.ts';
import { recordRerun } from '../../../src/shared/dedup/accepted.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { connections, createSubscription } from '../../support/setups/connected.ts';
import { numbered } from '../../support/setups/memory-fifo-processes.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const { connectedAnew, emulator } = connections();

async function setUp(handle: TransactionHandler) {
  const ptk = await connectedAnew();
  await createSubscription(ptk, 'receipts');
  await ptk.subscribe('orders', handle, {
    transaction: true,
    fifo: { startAt: 1, commitEvery: 10 },
  });
  return {
    ptk,
    async deliver(...messages: ReturnType<typeof numbered>[]) {
      for (const { data, attributes } of messages)
        await ptk.pubsub.topic('orders').publishMessage({ data: Buffer.from(data), attributes });
      await ptk.settled();
    },
    /** Every message in the topic, including any duplicate. */
    sent: () =>
      emulator()
        .pubsub.messages(`projects/${ptk.projectId}/subscriptions/receipts`)
        .map(({ message }) => `${Buffer.from(message.data)}`),
  };
}

test('the sends of a stream’s transactional handler are published once, in order', async () => {
  const { deliver, sent } = await setUp(({ attributes }, { send }) =>
    send({ topic: 'receipts', stream: 'out', text: `after ${attributes['ptk-seq']}` }),
  );
  await deliver(...[2, 3, 1].map((sequence) => numbered(sequence)));
  expect(sent()).toEqual(['after 1', 'after 2', 'after 3']);
});

test('a redriven conflicting message gets a new idempotency key, and its sends are published', async () => {
  const keys: (string | undefined)[] = [];
  const { ptk, deliver, sent } = await setUp(async ({ data }, { send, idempotencyKey }) => {
    keys.push(idempotencyKey);
    await send({ topic: 'receipts', stream: 'sent', data });
  });
  const of = (sequence: number, data: string) => ({
    ...numbered(sequence, { 'ptk-key': 'k' }),
    data: Buffer.from(data),
  });
  await deliver(of(1, 'payment'));
  const records = firestoreRecordStore<DedupRecord>(ptk.firestore, system.clock, 'ptk-dedup');
  const id = `orders~${hash('k')}`;
  const refund = of(2, 'refund');
  const content = { fingerprint: dataFingerprintOf(refund) };
  await recordRerun(
    { store: records, system, storeTimeoutMs: 60_000 },
    id,
    { reason: 'conflict', content },
    { as: 'accept-new', content },
  );
  await deliver(refund);
  expect(sent()).toEqual(['payment', 'refund']);
  expect(keys).toEqual(['k', expect.stringMatching(/^k~[\da-f]{16}$/)]);
});
