import { describe, expect, test } from 'vitest';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import { firestoreWaitingEntries } from '../../../src/shared/backends/firestore/delays.ts';
import { firestoreStreamStore } from '../../../src/shared/backends/firestore/streams.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { System } from '../../../src/shared/core/ports.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing } from '../../support/setups/emulator-sequencing.ts';
import { manualSystem } from '../../support/time/manual-system.ts';

const manual = manualSystem();
const databases = await firestoreDatabases(manual.time);
const handoffMs = 30_000;
const tenMinutes = 600_000;

/** A machine whose wall clock differs from the store's. */
const off = (byMs: number): System => ({
  ...manual,
  clock: {
    nowMs: () => manual.clock.nowMs() + byMs,
    monotonicMs: () => manual.clock.monotonicMs(),
    after: (delayMs, run) => manual.clock.after(delayMs, run),
  },
});

function setUp() {
  const parts = sequencing(databases, manual);
  const machine = (byMs: number) => {
    const system = off(byMs);
    return { system, streams: firestoreStreamStore(parts.client(), system.clock) };
  };
  return { ...parts, machine };
}

describe.each([
  ['ahead', tenMinutes],
  ['behind', -tenMinutes],
])('a machine whose clock is ten minutes %s', (_, byMs) => {
  test('commits entries that are due at once, with and without a stream', async () => {
    const { db, machine, sequencer, relay, publisher } = setUp();
    await db.runTransaction((tx) => sequencer(machine(byMs)).publishWithin(tx, draft('k1')));
    await db.runTransaction((tx) =>
      createOutbox(machine(byMs)).add(tx, { topic: 't', key: 'k2', data: 'x' }),
    );
    await db.runTransaction((tx) => sequencer().publishWithin(tx, draft('k3')));
    expect(await relay()()).toMatchObject({ published: 3 });
    expect(publisher.numbers('s')).toEqual([1, 2]);
  });

  test('leaves a failed publish to the relay after exactly handoffMs', async () => {
    const { machine, sequencer, relay } = setUp();
    const down = { publish: () => Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'down')) };
    await sequencer({ ...machine(byMs), publisher: down }).publish(draft('k1'));
    await manual.time.advance(handoffMs - 1);
    expect(await relay()()).toMatchObject({ published: 0 });
    await manual.time.advance(1);
    expect(await relay()()).toMatchObject({ published: 1 });
  });

  test('relays only due entries, even in its first pass', async () => {
    const { machine, sequencer, relay } = setUp();
    const down = { publish: () => Promise.reject(new ToolkitError('SERVICE_UNAVAILABLE', 'down')) };
    await sequencer({ publisher: down }).publish(draft('k1'));
    await manual.time.advance(handoffMs - 1);
    expect(await relay(machine(byMs))()).toMatchObject({ published: 0 });
    await manual.time.advance(1);
    expect(await relay(machine(byMs))()).toMatchObject({ published: 1 });
  });

  test('uses the store’s clock for delayed messages after the first read', async () => {
    const { db } = setUp();
    const waiting = firestoreWaitingEntries(db, off(byMs).clock);
    await waiting.list({ state: 'pending', limit: 1 }, true);
    expect(waiting.nowMs()).toBe(manual.clock.nowMs());
  });
});
