import type { Transaction } from '@google-cloud/firestore';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import { startRelay } from '../../../src/low-level/relay.ts';
import type { StreamStore } from '../../../src/shared/outbox/store.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import { firestoreDatabases } from '../../support/databases/firestore-databases.ts';
import { draft, sequencing } from '../../support/setups/emulator-sequencing.ts';
import { patientSystem as system } from '../../support/time/patient-system.ts';

const databases = await firestoreDatabases();

type Inner = StreamStore<Transaction>;

/**
 * A user's own store. It has only the required methods, and they fail if called without their
 * `this`.
 */
class OwnStore implements Inner {
  readonly #inner: Inner;
  constructor(inner: Inner) {
    this.#inner = inner;
    Object.freeze(this);
  }
  nowMs() {
    return this.#inner.nowMs();
  }
  readClock() {
    return this.#inner.readClock();
  }
  callsIn() {
    return undefined;
  }
  history(...call: Parameters<Inner['history']>) {
    return this.#inner.history(...call);
  }
  pendingUnordered(...call: Parameters<Inner['pendingUnordered']>) {
    return this.#inner.pendingUnordered(...call);
  }
  rejected(...call: Parameters<Inner['rejected']>) {
    return this.#inner.rejected(...call);
  }
  look(...call: Parameters<Inner['look']>) {
    return this.#inner.look(...call);
  }
  append(...call: Parameters<Inner['append']>) {
    return this.#inner.append(...call);
  }
  lookWithin(...call: Parameters<Inner['lookWithin']>) {
    return this.#inner.lookWithin(...call);
  }
  appendWithin(...call: Parameters<Inner['appendWithin']>) {
    return this.#inner.appendWithin(...call);
  }
  setWithin(...call: Parameters<Inner['setWithin']>) {
    return this.#inner.setWithin(...call);
  }
  markPublished(...call: Parameters<Inner['markPublished']>) {
    return this.#inner.markPublished(...call);
  }
  find(...call: Parameters<Inner['find']>) {
    return this.#inner.find(...call);
  }
  dueStreams(...call: Parameters<Inner['dueStreams']>) {
    return this.#inner.dueStreams(...call);
  }
  pending(...call: Parameters<Inner['pending']>) {
    return this.#inner.pending(...call);
  }
  dueUnordered(...call: Parameters<Inner['dueUnordered']>) {
    return this.#inner.dueUnordered(...call);
  }
  claimUnordered(...call: Parameters<Inner['claimUnordered']>) {
    return this.#inner.claimUnordered(...call);
  }
  note(...call: Parameters<Inner['note']>) {
    return this.#inner.note(...call);
  }
  watch(...call: Parameters<Inner['watch']>) {
    return this.#inner.watch(...call);
  }
}

function setUp() {
  const parts = sequencing(databases, system);
  const streams = new OwnStore(parts.streams());
  const addUnordered = (...keys: string[]) =>
    parts.db.runTransaction((transaction) =>
      createOutbox({ streams, system }).add(
        transaction,
        keys.map((key) => ({ topic: 't', key, json: {} })),
      ),
    );
  return { ...parts, streams, addUnordered };
}

describe('a stream store without optional members', () => {
  test('numbers overlapping calls of one transaction in their order, and a relay publishes them', async () => {
    const { db, streams, sequencer, relay, publisher } = setUp();
    const { publishWithin } = sequencer({ streams });
    const numbered = await db.runTransaction((transaction) =>
      Promise.all(['a', 'b'].map((key) => publishWithin(transaction, draft(key)))),
    );
    expect(numbered.flat()).toMatchObject([
      { key: 'a', sequence: 1 },
      { key: 'b', sequence: 2 },
    ]);
    await expect.poll(() => relay({ streams })().then(() => publisher.numbers())).toEqual([1, 2]);
  });

  test('gives a running relay the entries of an outbox', async () => {
    const { streams, leases, publisher, entries, addUnordered } = setUp();
    onTestFinished(startRelay({ streams, leases, publisher, system, log: silentLog }).stop);
    await addUnordered('a');
    await expect.poll(entries).toMatchObject([{ key: 'a', state: 'published' }]);
  });
});
