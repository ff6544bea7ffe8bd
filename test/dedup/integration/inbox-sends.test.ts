import type { Transaction } from '@google-cloud/firestore';
import { describe, expect, test } from 'vitest';
import { createInbox, type InboxParts } from '../../../src/low-level/inbox.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { firestoreInbox } from '../../../src/shared/backends/firestore/transactions.ts';
import { ack, type Handler, nack } from '../../../src/shared/core/delivery.ts';
import { fingerprintOf, hash } from '../../../src/shared/core/message.ts';
import type { Log } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { InboxContext } from '../../../src/shared/dedup/inbox.ts';
import { decideRedrive } from '../../../src/shared/dedup/redrive.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { sequencing } from '../../support/setups/emulator-sequencing.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const message = testMessage({ attributes: { 'ptk-key': 'k' }, data: 'payment' });
const deliver = (
  handle: (of: typeof message, context: { signal: AbortSignal }) => Promise<unknown>,
  of = message,
) => handle(of, { signal: new AbortController().signal });

function setUp() {
  const parts = sequencing(databases, system);
  const warnings: string[] = [];
  const log: Log = { ...silentLog, warn: (fields) => warnings.push(JSON.stringify(fields)) };
  const inbox = (
    handle: Handler<InboxContext<Transaction>>,
    more: Partial<InboxParts<Transaction>> = {},
  ) =>
    createInbox({
      consumer: 'c',
      store: firestoreInbox(parts.db, system.clock, 'ptk-dedup'),
      outbox: parts.outbox(),
      system,
      log,
      ...more,
    })(handle);
  const sent = () =>
    parts.publisher.published.map(({ topic, message: { data, attributes } }) => [
      topic,
      `${data}`,
      attributes,
    ]);
  return { ...parts, warnings, inbox, sent };
}

const out = (data: string, more: object = {}) => ({ topic: 't', data: Buffer.from(data), ...more });

describe.concurrent('a message that an inbox handler sends', () => {
  test('is published once although the handler throws twice after sending', async () => {
    const { inbox, relay, sent, entries } = setUp();
    let runs = 0;
    const handle = inbox(async (_, { send }) => {
      await send(out('receipt', { attributes: { colour: 'red' } }));
      if (++runs < 3) throw new Error('not yet');
    });
    expect([await deliver(handle), await deliver(handle)]).toEqual([
      nack('failed'),
      nack('failed'),
    ]);
    expect([await entries(), await relay()()]).toMatchObject([[], { published: 0 }]);
    expect(await deliver(handle)).toEqual(ack('processed'));
    expect(await deliver(handle)).toEqual(ack('duplicate'));
    expect([await relay()(), await relay()()]).toMatchObject([{ published: 1 }, { published: 0 }]);
    expect(sent()).toEqual([
      ['t', 'receipt', { 'ptk-sender': 'c@test', 'ptk-key': 'k>0', colour: 'red' }],
    ]);
  });

  test('gets a key from its index among the sends, and may follow the handler’s writes', async () => {
    const { db, inbox, relay, sent } = setUp();
    const keys: string[] = [];
    const handle = inbox(async (_, { send, transaction }) => {
      transaction.set(db.doc('accounts/a'), { balance: 10 });
      for (const topic of ['t', 'u', 't']) keys.push((await send(out(topic, { topic }))).key);
    });
    expect(await deliver(handle)).toEqual(ack('processed'));
    await relay()();
    expect(keys).toEqual(['k>0', 'k>1', 'k>2']);
    expect(
      sent()
        .map(([topic, , attributes]) => [topic, attributes])
        .sort(),
    ).toEqual([
      ['t', { 'ptk-sender': 'c@test', 'ptk-key': 'k>0' }],
      ['t', { 'ptk-sender': 'c@test', 'ptk-key': 'k>2' }],
      ['u', { 'ptk-sender': 'c@test', 'ptk-key': 'k>1' }],
    ]);
  });

  test('is published in stream order, whether or not the send is awaited', async () => {
    const { db, inbox, relay, sent } = setUp();
    const handle = inbox(async (_, { send, transaction }) => {
      await send(out('1', { stream: 's' }));
      await send(out('2', { stream: 's' }));
      void send(out('3', { stream: 's' }));
      transaction.set(db.doc('accounts/a'), { balance: 10 });
    });
    expect(await deliver(handle)).toEqual(ack('processed'));
    await relay()();
    expect(sent().map(([, data]) => data)).toEqual(['1', '2', '3']);
  });

  test('is discarded if the handler nacks', async () => {
    const { inbox, entries } = setUp();
    const handle = inbox(async (_, { send }) => {
      await send(out('receipt'));
      return nack('early');
    });
    expect(await deliver(handle)).toEqual(nack('early'));
    expect(await entries()).toEqual([]);
  });

  test('is published for each of two consumers, although the keys are equal', async () => {
    const { inbox, relay, sent } = setUp();
    for (const consumer of ['a', 'b'])
      await deliver(inbox(async (_, { send }) => void (await send(out(consumer))), { consumer }));
    await relay()();
    expect(
      sent()
        .map(([, data]) => data)
        .sort(),
    ).toEqual(['a', 'b']);
  });

  test('is published again when a conflicting message with the same key is redriven', async () => {
    const { db, inbox, relay, sent } = setUp();
    const handle = inbox(async ({ data }, { send }) => {
      for (const more of [{ stream: 's' }, {}]) await send(out(`${Buffer.from(data)}`, more));
    });
    const refund = testMessage({ attributes: { 'ptk-key': 'k' }, data: 'refund' });
    expect([await deliver(handle), await deliver(handle, refund)]).toMatchObject([
      ack('processed'),
      { reason: 'conflict' },
    ]);
    await relay()();
    const records = firestoreRecordStore<DedupRecord>(db, system.clock, 'ptk-dedup');
    const id = `c~${hash('k')}`;
    const stored = await records.get(id);
    const decision = decideRedrive(stored, {
      fingerprint: fingerprintOf(refund),
      runId: 'operator',
      as: 'accept-new',
    });
    if (decision.kind !== 'write') throw new Error('nothing is decided');
    await records.put(id, decision.write, stored?.version ?? 'absent', 60_000);
    expect(await deliver(handle, refund)).toEqual(ack('processed'));
    await relay()();
    expect(sent().map(([, data]) => data)).toEqual(['payment', 'payment', 'refund', 'refund']);
    expect(new Set(sent().map(([, , attributes]) => JSON.stringify(attributes))).size).toBe(4);
  });

  test('gets a hash as its key if the incoming key has 1,024 bytes', async () => {
    const { inbox, relay, sent } = setUp();
    const long = testMessage({ attributes: { 'ptk-key': 'k'.repeat(1_024) } });
    expect(
      await deliver(
        inbox(async (_, { send }) => void (await send(out('x')))),
        long,
      ),
    ).toEqual(ack('processed'));
    await relay()();
    expect(sent()).toEqual([
      [
        't',
        'x',
        { 'ptk-sender': 'c@test', 'ptk-key': expect.stringMatching(/^sha256:[\da-f]{64}$/) },
      ],
    ]);
  });

  test('fails with an explanation if the inbox has no outbox', async () => {
    const { db, warnings } = setUp();
    const parts = { consumer: 'c', store: firestoreInbox(db, system.clock, 'ptk-dedup'), system };
    const log: Log = { ...silentLog, warn: (fields) => warnings.push(JSON.stringify(fields)) };
    const handle = createInbox<Transaction>({ ...parts, log })(
      async (_, { send }) => void (await send(out('x'))),
    );
    expect(await deliver(handle)).toEqual(nack('failed'));
    expect(warnings).toEqual([expect.stringContaining('needs an inbox with an outbox')]);
  });
});

test('an inbox handler may choose the key of what it sends', async () => {
  const { inbox, relay, sent } = setUp();
  await deliver(inbox((_, { send }) => send(out('receipt', { key: 'chosen' }))));
  await relay()();
  expect(sent()).toEqual([['t', 'receipt', { 'ptk-key': 'chosen' }]]);
});

test('two inboxes that send the same data to one stream get a key each', async () => {
  const { inbox, relay, sent } = setUp();
  for (const consumer of ['billing', 'stock'])
    await deliver(inbox((_, { send }) => send(out('same', { stream: 's' })), { consumer }));
  await relay()();
  expect(sent().map(([, , attributes]) => attributes)).toMatchObject([
    { 'ptk-key': 'k>0' },
    { 'ptk-key': 'stock/k>0' },
  ]);
});
