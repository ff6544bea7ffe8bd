import { afterAll, afterEach, beforeAll, onTestFailed, vi } from 'vitest';
import type { ConnectOptions, Toolkit } from '../../../src/connect/api.ts';
import { connect } from '../../../src/connect/connect.ts';
// Loaded with the file, and not in the time of its first test.
import '@google-cloud/tasks';
import type { Time } from '../../../src/emulator/core/time.ts';
import { type Emulator, type EmulatorOptions, startEmulator } from '../../../src/entry/emulator.ts';
import type { Log } from '../../../src/shared/core/ports.ts';
import { longProbe } from '../data/long-probe.ts';
import { newProjectId } from '../data/unique-names.ts';
import {
  databaseEnvironment,
  databaseOptions,
  onPostgres,
} from '../databases/database-under-test.ts';
import { migrateSchemaOf } from '../databases/postgres-schemas.ts';
import { stretchSystemTimeouts } from '../time/patient-system.ts';
import { hangMs } from '../time/until.ts';

/**
 * The store timeouts of `connect` are longer than this; its waits for an early message and for a
 * publisher's own task are shorter.
 */
const shortestTimeoutMs = 6_000;

/**
 * One emulator for the tests of a file, each of which has a project of its own, and on Postgres a
 * schema of its own; what a test connects is closed after it.
 */
export function connections<T extends Time = Time>(options: EmulatorOptions & { time?: T } = {}) {
  let emulator: Emulator<T>;
  let projectId = newProjectId();
  const open: Toolkit[] = [];
  /** These were given a client, which another connection may own and end when it closes. */
  const borrowers: Toolkit[] = [];
  beforeAll(async () => {
    emulator = await startEmulator({ faults: { seed: 1, rules: [] }, ...options });
  });
  afterEach(async () => {
    for (const group of [borrowers.splice(0), open.splice(0)])
      await Promise.all(group.map((ptk) => ptk.close()));
    emulator.faults.reset();
  });
  afterAll(() => emulator.close());
  const connected = async (given: ConnectOptions = {}): Promise<Toolkit> => {
    // An emulator's Firestore needs no set-up. A connection that may create nothing needs the
    // schema to be there.
    if (onPostgres && given.create === false) await migrateSchemaOf(given.projectId ?? projectId);
    stretchSystemTimeouts(shortestTimeoutMs);
    const ptk = await connect({
      projectId,
      emulator,
      log: shownOnFailure(),
      ...databaseOptions(given.projectId ?? projectId),
      ...given,
    });
    (given.firestore || given.pubsub ? borrowers : open).push(ptk);
    return ptk;
  };
  const anew =
    (connectOne: typeof connected) =>
    (given?: ConnectOptions): Promise<Toolkit> => {
      projectId = newProjectId();
      return connectOne(given);
    };
  const queued: typeof connected = (given) =>
    connected({ ...(onPostgres && { queues: [queueOf(projectId)] }), ...given });
  return {
    emulator: () => emulator,
    /** The variables of a command or a console for this test's project. */
    environment: () => ({
      ...longProbe,
      ...emulator.env,
      GOOGLE_CLOUD_PROJECT: projectId,
      ...databaseEnvironment(projectId),
    }),
    /**
     * Of this test's project alone: an earlier test leaves a duplicate behind that came while its
     * connection closed.
     */
    backlog: (subscription: string) =>
      emulator.pubsub.backlog(`projects/${projectId}/subscriptions/${subscription}`),
    /** The keys of the messages that wait on a subscription of this test's project. */
    waitingKeys: (subscription: string) =>
      emulator.pubsub
        .messages(`projects/${projectId}/subscriptions/${subscription}`)
        .map(({ message }) => message.attributes['ptk-key']),
    /** The tasks of this test's project. */
    tasks: () =>
      emulator.tasks.pending().filter(({ name }) => name.startsWith(`projects/${projectId}/`)),
    /** Another process of the same project. */
    connected,
    /** The first of a project. */
    connectedAnew: anew(connected),
    /**
     * The same with the Cloud Tasks queue `ptk`. On Firestore an emulator gives every connection
     * that queue; on Postgres it must be named.
     */
    withQueue: { connected: queued, connectedAnew: anew(queued) },
  };
}

/** The default queue of a project on an emulator. */
export const queueOf = (projectId: string): string =>
  `projects/${projectId}/locations/local/queues/ptk`;

/**
 * Creates a subscription and its topic. Subscribing and closing would do so too, but a stream that
 * is still closing may take the next message.
 */
export async function createSubscription(
  { pubsub }: Toolkit,
  name: string,
  topic = name,
): Promise<void> {
  await pubsub.topic(topic).get({ autoCreate: true });
  await pubsub.createSubscription(topic, name);
}

/** What the toolkit logged tells why a test failed. */
function shownOnFailure(): Log {
  const lines: string[] = [];
  const at = (level: string) => (fields: object, text: string) =>
    void lines.push(`${Date.now()} ${level} ${text} ${JSON.stringify(fields)}`);
  onTestFailed(() => console.log(lines.join('\n')));
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

/** What a handler was given, as text. */
export function recorder() {
  const got: string[] = [];
  return {
    got,
    handle: async (message: { text(): string }) => void got.push(message.text()),
    until: (count: number) => vi.waitUntil(() => got.length >= count, { timeout: hangMs }),
  };
}
