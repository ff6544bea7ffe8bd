import { describe, expect, test } from 'vitest';
import { createDedup } from '../../../src/low-level/dedup.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import { silentLog, testMessage } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { upTo } from '../../support/setups/emulator-sequencing.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';
import { patient } from '../../support/time/patient-system.ts';
import { failing, outboxTopics } from '../support/emulator-outbox-topics.ts';

const manual = manualSystem();
const system = patient(manual);
const databases = await firestoreDatabases(manual.time);
const setUp = outboxTopics(databases, system);
/** Advances the clock past the back-off that follows a first failure. */
const backOff = () => manual.time.advance(1_000);

/** Faults reported in practice, tested with the real Pub/Sub and Firestore clients. */
describe('outbox and publishers', () => {
  test('two lost publish responses make three messages with one key, and one handler run', async () => {
    const { sequencer, draft, received, db } = await setUp();
    databases.emulator.faults.add({ kind: 'answer-lost', rpc: 'Publisher.Publish', times: 2 });
    const given = await sequencer().publish(draft('k'));
    expect(given).toMatchObject({ sequence: 1, messageId: expect.any(String) });
    await expect.poll(() => received).toHaveLength(3);
    expect(new Set(received.map(({ messageId }) => messageId)).size).toBe(3);
    expect(new Set(received.map(({ key, seq }) => `${key} ${seq}`))).toEqual(new Set(['k 1']));
    let runs = 0;
    const store = firestoreRecordStore<DedupRecord>(db, system.clock, 'ptk-dedup');
    const handle = createDedup({ consumer: 'c', store, system, log: silentLog })(
      async () => void runs++,
    );
    for (const { messageId, key, data } of received) {
      const message = testMessage({ messageId, attributes: { 'ptk-key': key }, data });
      await handle(message, { signal: new AbortController().signal });
    }
    expect(runs).toBe(1);
  });

  test('a failed publish does not pause its ordering key, and messages arrive in order', async () => {
    const { sequencer, relay, publisher, draft, seqs } = await setUp({
      enableMessageOrdering: true,
    });
    const { publish } = sequencer({ topicOrder: 'strict', orderingKey: 'stream' });
    const pass = relay({ publisher: failing(publisher, 1) });
    await publish(draft('k1'));
    expect(await pass()).toMatchObject({ published: 0, failed: 1 });
    await Promise.all([publish(draft('k2')), publish(draft('k3'))]);
    await backOff();
    expect((await pass()).published).toBe(3);
    await publish(draft('k4'));
    expect(await pass()).toMatchObject({ published: 1 });
    await expect.poll(() => seqs()).toEqual([1, 2, 3, 4]);
  });

  test('a sequence number whose transaction commits late is not skipped', async () => {
    const { sequencer, relay, db, draft, entries, seqs } = await setUp();
    const strict = sequencer({ topicOrder: 'strict' });
    await Promise.all(upTo(3).map((n) => strict.publish(draft(`k${n}`))));
    const [numbered, polled] = [gate(), gate()];
    const late = db.runTransaction(async (tx) => {
      const given = await strict.publishWithin(tx, draft('late'));
      numbered.open();
      await polled.opened;
      return given;
    });
    await numbered.opened;
    const other = strict.publish(draft('other'));
    expect(await relay()()).toMatchObject({ published: 3 });
    polled.open();
    const given = [await late, await other].map(({ sequence }) => sequence);
    expect(given.toSorted()).toEqual([4, 5]);
    expect(await relay()()).toMatchObject({ published: 2 });
    expect((await entries()).map(({ state }) => state)).toEqual(Array(5).fill('published'));
    await expect.poll(() => seqs().toSorted()).toEqual(upTo(5));
  });

  test('a failed publish holds back only the later messages of its own stream', async () => {
    const { sequencer, relay, publisher, draft, received } = await setUp();
    const strict = sequencer({ topicOrder: 'strict' });
    for (const key of ['a1', 'a2']) await strict.publish(draft(key, { stream: 'a' }));
    const pass = relay({ publisher: failing(publisher, 1) });
    expect(await pass()).toMatchObject({ published: 0, failed: 1 });
    await strict.publish(draft('b1', { stream: 'b' }));
    expect(await pass()).toMatchObject({ published: 1 });
    await expect.poll(() => received.map(({ key }) => key)).toEqual(['b1']);
    await backOff();
    expect((await pass()).published).toBe(2);
    await expect.poll(() => received.map(({ key }) => key).toSorted()).toEqual(['a1', 'a2', 'b1']);
  });

  test('a relay that fails to mark an entry republishes the same key and sequence number', async () => {
    const { sequencer, relay, streams, draft, received } = await setUp();
    await sequencer({ topicOrder: 'strict' }).publish(draft('k'));
    const store = streams();
    let faults = 1;
    const markless: typeof store = {
      ...store,
      async markPublished(...args) {
        if (faults-- > 0) throw new Error('the store is down');
        await store.markPublished(...args);
      },
    };
    const pass = relay({ streams: markless });
    expect(await pass()).toMatchObject({ published: 0, failed: 1 });
    await backOff();
    expect((await pass()).published).toBe(1);
    await expect.poll(() => received).toHaveLength(2);
    expect(received.map(({ key, seq, data }) => [key, seq, data])).toEqual([
      ['k', 1, 'k'],
      ['k', 1, 'k'],
    ]);
  });

  test('publish resolves only after Pub/Sub has accepted the message', async () => {
    const { sequencer, draft, received } = await setUp();
    const { faults } = databases.emulator;
    faults.add({ kind: 'slow-call', rpc: 'Publisher.Publish', times: 1, delayMs: 300 });
    const startedAtMs = manual.clock.nowMs();
    const told = sequencer()
      .publish(draft('k'))
      .then(({ messageId }) => ({ messageId, afterMs: manual.clock.nowMs() - startedAtMs }));
    await expect.poll(() => faults.counts()['slow-call']).toBe(1);
    await manual.time.advance(300);
    const { messageId, afterMs } = await told;
    expect(afterMs).toBe(300);
    await expect.poll(() => received.map((message) => message.messageId)).toEqual([messageId]);
  });
});
