/**
 * Setup for tests of numbering and publishing. The sequencer, the outbox, its relay and Google's
 * Firestore client are real. Firestore is emulated, and the topic is an in-memory fake.
 */

import type { Firestore, Transaction } from '@google-cloud/firestore';
import type { FaultKind } from '../../../src/emulator/core/faults.ts';
import type { Time } from '../../../src/emulator/core/time.ts';
import { createOutbox } from '../../../src/low-level/outbox.ts';
import { createRelay } from '../../../src/low-level/relay.ts';
import { firestoreRecordStore } from '../../../src/shared/backends/firestore/records.ts';
import { firestoreStreamStore } from '../../../src/shared/backends/firestore/streams.ts';
import { hash } from '../../../src/shared/core/message.ts';
import type { System } from '../../../src/shared/core/ports.ts';
import type { RelayLease } from '../../../src/shared/outbox/decide.ts';
import type { SequencedDraft } from '../../../src/shared/outbox/outbox.ts';
import type { RelayParts } from '../../../src/shared/outbox/relay-turns.ts';
import {
  createRuntimeSequencer,
  type SequencerParts,
} from '../../../src/shared/outbox/sequencer.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import type { Databases } from '../databases/firestore-databases.ts';
import { recordingPublisher } from '../fakes/recording-publisher.ts';

/** A message of stream `s` to topic `t`. */
export const draft = (key: string, more: Partial<SequencedDraft> = {}): SequencedDraft => ({
  stream: 's',
  topic: 't',
  key,
  data: Buffer.from(key),
  ...more,
});

/** The integers from 1 to `last`. */
export const upTo = (last: number): number[] =>
  Array.from({ length: last }, (_, index) => index + 1);

/** An empty database and a recording topic, shared by any number of publishers and relays. */
export function sequencing(databases: Databases<Time>, system: System) {
  const { projectId, client } = databases.open();
  const db = client();
  const publisher = recordingPublisher();
  const streams = (over: Firestore = db) => firestoreStreamStore(over, system.clock);
  const parts = { streams: streams(), publisher, system, log: silentLog };
  return {
    projectId,
    db,
    client,
    publisher,
    streams,
    parts,
    /** It leaves a failed publish to the relay, as a publisher does that has ended. */
    sequencer: (more: Partial<SequencerParts<Transaction>> = {}) =>
      createRuntimeSequencer<Transaction>({ ...parts, ...more }),
    outbox: (over: Firestore = db) => createOutbox({ streams: streams(over), system }),
    leases: firestoreRecordStore<RelayLease>(db, system.clock, 'ptk-relays'),
    relay: (more: Partial<RelayParts> = {}) =>
      createRelay({
        ...parts,
        leases: firestoreRecordStore<RelayLease>(db, system.clock, 'ptk-relays'),
        ...more,
      }),
    entry: async (key: string, stream = 's') =>
      (await db.doc(`ptk-outbox/${hash(stream)}~${hash(key)}`).get()).data(),
    counter: async () => (await db.doc('ptk-streams/s').get()).data(),
    entries: async () =>
      (await db.collection('ptk-outbox').get()).docs.map((document) => document.data()),
    failCommits: (kind: FaultKind, times: number) =>
      databases.emulator.faults.add({ kind, rpc: 'Firestore.Commit', resource: projectId, times }),
  };
}
