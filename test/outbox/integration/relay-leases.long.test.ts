import { describe, expect, test } from 'vitest';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Publisher, RecordStore } from '../../../src/shared/core/ports.ts';
import type { RelayLease } from '../../../src/shared/outbox/decide.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing, upTo } from '../../support/setups/emulator-sequencing.ts';
import { gate, manualSystem } from '../../support/time/manual-system.ts';

const manual = manualSystem();
const databases = await firestoreDatabases(manual.time);
const relayLeaseMs = 5_000;
const options = { relayLeaseMs };
/** Ignores later errors from the unfinished work of a relay that the test has killed. */
const abandoned = (pass: Promise<unknown>) => void pass.catch(() => {});
const never = () => new Promise<never>(() => {});

/** Creates due outbox entries, as left by a publisher that died before it published them. */
async function setUp(entries: number) {
  const parts = sequencing(databases, manual);
  const { publish } = parts.sequencer({
    publisher: { publish: () => Promise.reject(new Error('dead')) },
  });
  await Promise.all(upTo(entries).map((n) => publish(draft(`k${n}`))));
  await manual.time.advance(30_000);
  const leases = firestoreRecordStore<RelayLease>(parts.db, manual.clock, 'ptk-relays');
  /** A lease store that stops responding to writes after the given number of puts. */
  const cutOffAfter = (puts: number): RecordStore<RelayLease> => {
    let left = puts;
    return { get: leases.get, put: (...args) => (left-- > 0 ? leases.put(...args) : never()) };
  };
  const firstCopies = () => [...new Set(parts.publisher.numbers())];
  return { ...parts, cutOffAfter, firstCopies };
}

describe('concurrent relays on firestore', () => {
  test('two relays publish everything in order, and never work on the same stream at once', async () => {
    const { relay, publisher, client, streams } = await setUp(120);
    let atWork = 0;
    let mostAtWork = 0;
    const watched: Publisher = {
      async publish(...args) {
        mostAtWork = Math.max(mostAtWork, ++atWork);
        const ids = await publisher.publish(...args);
        await streams().pending('s', 1);
        atWork -= 1;
        return ids;
      },
    };
    const passes = await Promise.all([
      relay({ publisher: watched })(),
      relay({ publisher: watched, streams: streams(client()) })(),
    ]);
    expect(publisher.numbers()).toEqual(upTo(120));
    expect(passes.map(({ published }) => published).sort((a, b) => a - b)).toEqual([0, 120]);
    expect(mostAtWork).toBe(1);
  });

  test.each(['pending', 'markPublished'] as const)(
    'a store call %s that never returns holds the stream for only 10 s',
    async (call) => {
      const { relay, streams, publisher } = await setUp(3);
      const asked = gate();
      const silent = () => {
        asked.open();
        return never();
      };
      const pass = relay({ streams: { ...streams(), [call]: silent }, options })();
      await asked.opened;
      await manual.time.advance(10_000);
      expect(await pass).toMatchObject({ published: 0, failed: 1 });
      await manual.time.advance(1_000);
      expect(await relay({ options })()).toMatchObject({ published: 3 });
      expect(new Set(publisher.numbers())).toEqual(new Set([1, 2, 3]));
    },
  );

  test('a relay killed before publishing holds the stream only until its lease expires', async () => {
    const { relay, publisher, cutOffAfter } = await setUp(3);
    const entered = gate();
    const hanging = {
      publish() {
        entered.open();
        return never();
      },
    };
    abandoned(relay({ leases: cutOffAfter(1), publisher: hanging, options })());
    await entered.opened;
    await manual.time.advance(relayLeaseMs - 1);
    expect(await relay({ options })()).toMatchObject({ published: 0 });
    await manual.time.advance(1);
    expect(await relay({ options })()).toMatchObject({ published: 3 });
    expect(publisher.numbers()).toEqual([1, 2, 3]);
  });

  test('a relay killed between publish and mark causes duplicates with the same sequence numbers', async () => {
    const { relay, publisher, cutOffAfter, streams, entries } = await setUp(3);
    const marking = gate();
    const dying = {
      ...streams(),
      markPublished() {
        marking.open();
        return never();
      },
    };
    abandoned(relay({ leases: cutOffAfter(1), streams: dying, options })());
    await marking.opened;
    await manual.time.advance(relayLeaseMs);
    expect(await relay({ options })()).toMatchObject({ published: 3 });
    expect(publisher.numbers()).toEqual([1, 2, 3, 1, 2, 3]);
    const [first, , , copy] = publisher.published;
    expect(copy?.message).toEqual(first?.message);
    expect((await entries()).map(({ state }) => state)).toEqual([
      'published',
      'published',
      'published',
    ]);
  });

  test('a relay whose lease has expired stops after its current request', async () => {
    const { relay, publisher, cutOffAfter, firstCopies, entries } = await setUp(150);
    const [entered, hold] = [gate(), gate()];
    const slow: Publisher = {
      async publish(...args) {
        entered.open();
        await hold.opened;
        return publisher.publish(...args);
      },
    };
    const outlived = relay({
      leases: cutOffAfter(1),
      publisher: slow,
      options: { ...options, storeTimeoutMs: 100 },
    })();
    const ended = outlived.catch((error: unknown) => error);
    await entered.opened;
    await manual.time.advance(relayLeaseMs);
    expect(await relay({ options })()).toMatchObject({ published: 150 });
    hold.open();
    let isOver = false;
    void ended.then(() => {
      isOver = true;
    });
    while (!isOver) await manual.time.advance(50);
    expect(publisher.numbers()).toHaveLength(250);
    expect(firstCopies()).toEqual(upTo(150));
    expect((await entries()).filter(({ state }) => state !== 'published')).toEqual([]);
  });

  test('a relay whose stream was taken over stops after its current request', async () => {
    const { relay, publisher, leases: relayLeases, cutOffAfter } = await setUp(150);
    const [entered, hold, taken] = [gate(), gate(), gate()];
    const slow: Publisher = {
      async publish(...args) {
        entered.open();
        await hold.opened;
        return publisher.publish(...args);
      },
    };
    // The relay can claim the stream, but its renewals hang until the stream has been taken over.
    const { put, get } = cutOffAfter(1);
    let isBack = false;
    const leases: RecordStore<RelayLease> = {
      get,
      put: (...args) => (isBack ? relayLeases.put(...args) : put(...args)),
    };
    const outlived = relay({
      leases,
      publisher: slow,
      options: { ...options, storeTimeoutMs: 100 },
    })();
    await entered.opened;
    await manual.time.advance(relayLeaseMs);
    const hanging = {
      publish() {
        taken.open();
        return never();
      },
    };
    abandoned(relay({ publisher: hanging, options })());
    await taken.opened;
    isBack = true;
    hold.open();
    expect(await outlived).toMatchObject({ published: 100 });
    expect(publisher.numbers()).toEqual(upTo(100));
  });

  test('entries that cannot be marked stay pending, and the next pass publishes duplicates', async () => {
    const { relay, publisher, streams, entry } = await setUp(2);
    const failing = {
      ...streams(),
      markPublished: () => Promise.reject(new ToolkitError('STORE_UNAVAILABLE', 'down')),
    };
    expect(await relay({ streams: failing })()).toMatchObject({ published: 0 });
    expect(await entry('k1')).toMatchObject({ state: 'pending', attempts: 1 });
    await manual.time.advance(1_000);
    expect(await relay()()).toMatchObject({ published: 2 });
    expect(publisher.numbers()).toEqual([1, 2, 1, 2]);
  });
});
