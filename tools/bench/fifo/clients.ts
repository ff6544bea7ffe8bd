import { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';

export type Addresses = { readonly pubsub: string; readonly firestore: string };

export const projectId = 'bench';
export const payload = Buffer.alloc(100, 'x');

/**
 * The client reads the address in its constructor. It also asks the metadata server for
 * credentials, unless detection is turned off.
 */
export function firestoreAt(address: string): Firestore {
  process.env.METADATA_SERVER_DETECTION = 'none';
  process.env.FIRESTORE_EMULATOR_HOST = address;
  const db = new Firestore({ projectId });
  delete process.env.FIRESTORE_EMULATOR_HOST;
  return db;
}

export const pubsubAt = (address: string): PubSub =>
  new PubSub({ projectId, apiEndpoint: address, emulatorMode: true });
