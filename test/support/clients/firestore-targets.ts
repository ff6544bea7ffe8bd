import type { CollectionReference, Firestore } from '@google-cloud/firestore';
import grpc from '@grpc/grpc-js';
import { createFaults, type Faults } from '../../../src/emulator/core/faults.ts';
import { serviceOf } from '../../../src/emulator/core/grpc.ts';
import { noJournal } from '../../../src/emulator/core/journal.ts';
import { realTime, type Time } from '../../../src/emulator/core/time.ts';
import type { Timestamp } from '../../../src/emulator/firestore/instants.ts';
import { firestoreProtos } from '../../../src/emulator/firestore/protos.ts';
import {
  createFirestoreEmulator,
  type FirestoreEmulator,
  type FirestoreOptions,
} from '../../../src/emulator/firestore/service.ts';
import type { Fields } from '../../../src/emulator/firestore/values.ts';
import type { WriteResult } from '../../../src/emulator/firestore/writes.ts';
import { listen } from '../../../src/emulator/listen.ts';
import { newProjectId } from '../data/unique-names.ts';
import { firestoreClient, googleTarget, type Target } from './targets.ts';

export type EmbeddedFirestore<T extends Time> = FirestoreEmulator & {
  readonly target: Target;
  readonly time: T;
  readonly faults: Faults;
  stop(): Promise<void>;
};

export async function embeddedFirestore<T extends Time = Time>(
  time: T = realTime() as Time as T,
  options: Partial<FirestoreOptions> = {},
): Promise<EmbeddedFirestore<T>> {
  const faults = createFaults();
  const emulator = createFirestoreEmulator({ faults, journal: noJournal, ...options, time });
  const server = await listen(emulator.register, 0);
  return {
    ...emulator,
    target: { name: 'embedded', address: server.address },
    time,
    faults,
    async stop() {
      emulator.close();
      time.close();
      await server.close();
    },
  };
}

/** The embedded emulator, plus Google's emulator if it is running. */
export function firestoreTargets(embedded: { readonly target: Target }): Target[] {
  const google = googleTarget('firestore');
  return google ? [embedded.target, google] : [embedded.target];
}

/**
 * Transaction options for a target. On Google's emulator, competing transactions time each other
 * out, so the client's default of five attempts may not be enough.
 */
export const attemptsOn = ({ name }: Target) => ({ maxAttempts: name === 'google' ? 50 : 5 });

/** Wraps a test body, and gives it its own Firestore client and project. */
export function withFirestore(
  target: Target & { readonly projectId?: string },
  run: (db: Firestore, projectId: string) => Promise<void>,
): () => Promise<void> {
  return async () => {
    const projectId = target.projectId ?? newProjectId();
    const db = firestoreClient(target.address, projectId);
    try {
      await run(db, projectId);
    } finally {
      await db.terminate();
    }
  };
}

/** The response fields that tests read, combined across several RPCs. */
export type RawAnswer = {
  readonly transaction?: Buffer;
  readonly commitTime?: Timestamp;
  readonly readTime?: Timestamp | null;
  readonly document?: object | null;
  readonly found?: object | null;
  readonly missing?: string;
  readonly writeResults?: readonly WriteResult[];
  readonly name?: string;
  readonly fields?: Fields;
  readonly nextPageToken?: string;
  readonly streamToken?: Buffer;
};

/**
 * Makes one gRPC call without retries, and collects its responses. A streaming call also sends the
 * `further` requests.
 */
export type RawFirestore = (
  method: string,
  request?: object,
  ...further: object[]
) => Promise<readonly RawAnswer[]>;

export const firestoreDefinition = serviceOf(firestoreProtos(), 'google.firestore.v1.Firestore');
const RawClient = grpc.makeGenericClientConstructor(firestoreDefinition, 'Firestore');

/**
 * Wraps a test body that bypasses the Firestore client. The test sees every request and response
 * field, and no call is retried.
 */
export function withRawFirestore(
  target: Target,
  run: (raw: RawFirestore, database: string) => Promise<void>,
): () => Promise<void> {
  return async () => {
    const client = new RawClient(target.address, grpc.credentials.createInsecure());
    try {
      await run(
        (method, request = {}, ...further) => callOnce(client, method, request, further),
        `projects/${newProjectId()}/databases/(default)`,
      );
    } finally {
      client.close();
    }
  };
}

function callOnce(
  client: grpc.Client,
  name: string,
  request: object,
  further: readonly object[],
): Promise<RawAnswer[]> {
  const method = firestoreDefinition[name];
  if (!method) throw new Error(`the protos hold no method ${name}`);
  const { path, requestSerialize, responseDeserialize } = method;
  // Google's emulator allows listing only for the owner, and reads a stream's database from a
  // header.
  const metadata = new grpc.Metadata();
  metadata.set('authorization', 'Bearer owner');
  if (method.requestStream && 'database' in request)
    metadata.set('google-cloud-resource-prefix', String(request.database));
  return new Promise((resolve, reject) => {
    if (!method.responseStream) {
      client.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        metadata,
        (error, answer) => (error ? reject(error) : resolve([answer])),
      );
      return;
    }
    const answers: RawAnswer[] = [];
    const both = method.requestStream
      ? client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata)
      : undefined;
    for (const each of [request, ...further]) both?.write(each);
    both?.end();
    const stream =
      both ??
      client.makeServerStreamRequest(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        metadata,
      );
    stream.on('data', (answer: RawAnswer) => answers.push(answer));
    stream.on('end', () => resolve(answers));
    stream.on('error', reject);
  });
}

export function codeOf(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    () => 'OK',
    (error: { code?: unknown }) =>
      typeof error.code === 'number' ? grpc.status[error.code] : error,
  );
}

/**
 * Converts a query to a request for `RawFirestore`. The Firestore client would send a rejected
 * query to Google's emulator three times, which takes seconds.
 */
export const onWire = (query: object) => (query as { toProto(): object }).toProto();

/** Writes documents to the collection `c`. The keys are paths within that collection. */
export async function fill(
  db: Firestore,
  documents: Readonly<Record<string, object>>,
): Promise<CollectionReference> {
  const c = db.collection('c');
  await Object.entries(documents)
    .reduce((batch, [path, fields]) => batch.set(c.doc(path), fields), db.batch())
    .commit();
  return c;
}

export async function idsIn(query: {
  get(): Promise<{ readonly docs: readonly { readonly id: string }[] }>;
}): Promise<string[]> {
  return (await query.get()).docs.map(({ id }) => id);
}
