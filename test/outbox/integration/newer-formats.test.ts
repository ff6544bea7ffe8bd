import { describe, expect, test } from 'vitest';
import { hash } from '../../../src/shared/core/message.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing } from '../../support/setups/emulator-sequencing.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();
const idOf = (key: string, stream = 's') => `ptk-outbox/${hash(stream)}~${hash(key)}`;
const unreadable = {
  code: 'RECORD_UNREADABLE',
  message: expect.stringContaining('is of format 2; this version reads format 1'),
};

function setUp() {
  const parts = sequencing(databases, system);
  const { db } = parts;
  const warned: { stream?: string; reason?: string }[] = [];
  return {
    ...parts,
    ...parts.sequencer({ topicOrder: 'strict' }),
    warned,
    relayed: parts.relay({ log: { ...silentLog, warn: (fields) => void warned.push(fields) } }),
    /** Rewrites a document in a future format version, and resolves to its fields. */
    async later(path: string) {
      await db.doc(path).update({ v: 2, news: 'something' });
      return (await db.doc(path).get()).data();
    },
    read: async (path: string) => (await db.doc(path).get()).data(),
  };
}

describe.concurrent('outbox records in a newer format stay unchanged', () => {
  test('a counter: publishing to its stream fails', async () => {
    const { publish, later, read, entries } = setUp();
    await publish(draft('k1'));
    const counter = await later('ptk-streams/s');
    await expect(publish(draft('k2'))).rejects.toMatchObject(unreadable);
    expect([await read('ptk-streams/s'), (await entries()).length]).toEqual([counter, 1]);
  });

  test('an entry: publishing its key fails, and other keys get sequence numbers', async () => {
    const { publish, publishWithin, later, read, db } = setUp();
    await publish(draft('k1'));
    const entry = await later(idOf('k1'));
    const again = expect(publish(draft('k1'))).rejects.toMatchObject(unreadable);
    expect(await publish(draft('k2'))).toMatchObject({ sequence: 2 });
    await again;
    await expect(
      db.runTransaction((transaction) => publishWithin(transaction, draft('k1'))),
    ).rejects.toMatchObject(unreadable);
    expect(await read(idOf('k1'))).toEqual(entry);
  });

  test('a pending entry: the relay stops that stream there and warns; other streams continue', async () => {
    const { publish, later, read, relayed, publisher, warned } = setUp();
    for (const key of ['k1', 'k2', 'k3']) await publish(draft(key));
    await publish(draft('other', { stream: 'other' }));
    const entry = await later(idOf('k2'));
    await relayed();
    expect([publisher.numbers('s'), publisher.numbers('other'), warned]).toEqual([[1], [1], []]);
    await relayed();
    expect(publisher.numbers('s')).toEqual([1]);
    expect(warned).toMatchObject([{ stream: 's', reason: unreadable.message }]);
    expect(await read(idOf('k2'))).toEqual(entry);
  });

  test('entries without a stream: the relay publishes all other entries, and then warns', async () => {
    const { streams, outbox, db, relayed, publisher, warned } = setUp();
    const add = (keys: string[]) =>
      db.runTransaction((transaction) =>
        outbox().add(
          transaction,
          keys.map((key) => ({ topic: 't', key, data: Buffer.from(key) })),
        ),
      );
    await add(['a', 'b', 'c']);
    const { docs } = await db.collection('ptk-outbox').get();
    await Promise.all(docs.map(({ ref }) => ref.update({ v: 2 })));
    await add(['d', 'e']);
    const due = await streams().dueUnordered(system.clock.nowMs(), 2);
    expect(due.map(({ entry }) => entry.key)).toEqual(['d', 'e']);
    await relayed();
    expect(publisher.published.map(({ message }) => message.attributes['ptk-key'])).toEqual([
      'd',
      'e',
    ]);
    await relayed();
    expect(warned).toMatchObject([{ stream: '', reason: unreadable.message }]);
    const left = await db.collection('ptk-outbox').where('state', '==', 'pending').get();
    expect(left.docs.map((document) => [document.get('v'), document.get('attempts')])).toEqual(
      [1, 2, 3].map(() => [2, 0]),
    );
  });

  test('a relay lease: the relay skips that stream and warns', async () => {
    const { publish, relayed, publisher, later, read, warned } = setUp();
    await publish(draft('k1'));
    await relayed();
    await publish(draft('k2'));
    const lease = await later(`ptk-relays/${hash('s')}`);
    await relayed();
    expect(publisher.numbers()).toEqual([1]);
    expect(warned).toMatchObject([{ stream: 's', reason: unreadable.message }]);
    expect(await read(`ptk-relays/${hash('s')}`)).toEqual(lease);
  });

  test('an entry: a lookup by sequence number fails as unreadable', async () => {
    const { publish, streams, later } = setUp();
    const { epoch } = await publish(draft('k1'));
    await later(idOf('k1'));
    await expect(streams().find('s', epoch, 1)).rejects.toMatchObject(unreadable);
  });
});
