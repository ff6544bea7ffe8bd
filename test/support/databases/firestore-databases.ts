import type { Firestore } from '@google-cloud/firestore';
import { afterAll } from 'vitest';
import { realTime, type Time } from '../../../src/emulator/core/time.ts';
import { type Emulator, startEmulator } from '../../../src/emulator/server.ts';
import { firestoreClient } from '../clients/targets.ts';
import { newProjectId } from '../data/unique-names.ts';
import { isOfficial, notRun, officialFirestore } from '../runner/official.ts';

export type Databases<T extends Time> = {
  readonly emulator: Emulator<T>;
  /** Opens an empty database. Each `client()` call returns a new client, to simulate a process. */
  open(): { readonly projectId: string; client(): Firestore };
};

/**
 * Starts one embedded emulator for a test file. With `EMULATORS=official`, the databases are on
 * Google's emulator. All clients are closed after the file's tests.
 */
export async function firestoreDatabases<T extends Time = Time>(
  time: T = realTime() as Time as T,
): Promise<Databases<T>> {
  const emulator = await startEmulator({ time });
  const isManual = 'advance' in time;
  const address = isOfficial ? officialFirestore() : emulator.firestore.address;
  const clients: Firestore[] = [];
  afterAll(async () => {
    await Promise.all(clients.map((client) => client.terminate()));
    await emulator.close();
  });
  return {
    get emulator() {
      return isOfficial ? notRun('faults') : emulator;
    },
    open() {
      if (isOfficial && isManual) notRun('manual time');
      const projectId = newProjectId();
      return {
        projectId,
        client() {
          const client = firestoreClient(address, projectId);
          clients.push(client);
          return client;
        },
      };
    },
  };
}
