import { startEmulator } from '../../../../src/emulator/server.ts';
import { serve } from './child.ts';

// An emulator that reports the document operations that Firestore would bill.

const { firestore, pubsub } = await startEmulator();

const publishingCollections = ['ptk-streams', 'ptk-outbox', 'ptk-relays'];

const api = {
  addresses: () => ({ firestore: firestore.address, pubsub: pubsub.address }),

  /** Attributed by collection, because the emulator does not distinguish its clients. */
  billed() {
    const billed = { publisherReads: 0, publisherWrites: 0, workerReads: 0, workerWrites: 0 };
    for (const [collection, { reads, writes, deletes }] of Object.entries(firestore.usage())) {
      const role = publishingCollections.includes(collection) ? 'publisher' : 'worker';
      billed[`${role}Reads`] += reads;
      billed[`${role}Writes`] += writes + deletes;
    }
    return billed;
  },
};

export type EmulatorApi = typeof api;
serve(api);
