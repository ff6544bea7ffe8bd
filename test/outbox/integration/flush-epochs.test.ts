import { expect, test } from 'vitest';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import { createOwnWrites } from '../../../src/runtime/context/own-writes.ts';
import { createOutboxFlush } from '../../../src/shared/outbox/flush.ts';
import { asRelayLeases } from '../../../src/shared/outbox/store.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { consoleWorlds } from '../../support/setups/emulator-console.ts';
import { draft } from '../../support/setups/emulator-sequencing.ts';
import { patientSystem } from '../../support/time/patient-system.ts';

const { open, time } = await consoleWorlds();
const system = { ...patientSystem, clock: { ...patientSystem.clock, nowMs: () => time.nowMs() } };

test.each([-1, 1])(
  'flush publishes and ends in a busy stream, after a transaction with an epoch off by %i was rolled back',
  async (offset) => {
    const { store, publisher } = open();
    const parts = {
      system,
      log: silentLog,
      streams: store.streams,
      leases: asRelayLeases(store.relayLeases),
      publisher,
    };
    const commit = (key: string) =>
      store.transaction((transaction) => createOutbox(parts).add(transaction, draft(key)));
    await commit('own');
    const own = createOwnWrites(system.clock);
    for (const { entry } of await store.streams.pending('s', 1))
      for (const epoch of [entry.epoch, entry.epoch + offset])
        own.addNumbered('s', [{ ...entry, epoch }]);

    // Another process commits a message whenever the flush checks what is left.
    let others = 0;
    const pending: typeof store.streams.pending = async (stream, limit) => {
      if (limit === 1 && others < 20) await commit(`other${others++}`);
      return store.streams.pending(stream, limit);
    };
    await createOutboxFlush({ ...parts, streams: { ...store.streams, pending } }, own.entries).all(
      new AbortController().signal,
      () => {},
    );
    expect(publisher.published[0]?.message.attributes['ptk-key']).toBe('own');
    expect(others).toBeLessThan(20);
  },
);

test("a transaction's flush leaves later entries alone if another relay has published its own", async () => {
  const { store, publisher } = open();
  const { streams, relayLeases } = store;
  const parts = { system, log: silentLog, streams, leases: asRelayLeases(relayLeases), publisher };
  const writes = createOwnWrites(system.clock);
  const recorded = createOutbox({ ...parts, streams: writes.recording(store).streams });
  const own = await store.transaction(async (transaction) => {
    await recorded.add(transaction, draft('own'));
    return writes.of(transaction).entries;
  });
  const flush = () => createOutboxFlush(parts, own).all(new AbortController().signal, () => {});
  await flush();
  await store.transaction((transaction) => createOutbox(parts).add(transaction, draft('later')));
  await flush();
  expect(publisher.published.map(({ message }) => message.attributes['ptk-key'])).toEqual(['own']);
});
