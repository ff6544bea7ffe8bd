import { afterAll, afterEach, beforeAll, onTestFailed, vi } from 'vitest';
import type { ConnectOptions, Toolkit } from '../../../src/connect/api.ts';
import { connect } from '../../../src/connect/connect.ts';
// Imported here so that its load time does not count against the first test.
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
 * Separates two kinds of timer in `connect`. Database timeouts are longer than this. Ordinary
 * waits, such as for a message's predecessor in its stream, are shorter.
 */
const shortestTimeoutMs = 6_000;

/**
 * Shares one emulator among the tests of a file. Each test has its own project and, on Postgres,
 * its own schema. A test's connections are closed after the test.
 */
export function connections<T extends Time = Time>(options: EmulatorOptions & { time?: T } = {}) {
  let emulator: Emulator<T>;
  let projectId = newProjectId();
  const open: Toolkit[] = [];
  /** Connections that were given a client. Another connection may own that client and close it. */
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
    // A connection with `create: false` needs the Postgres schema to exist already. The emulated
    // Firestore needs no set-up.
    if (onPostgres && given.create === false) await migrateSchemaOf(given.projectId ?? projectId);
    stretchSystemTimeouts(shortestTimeoutMs);
    const ptk = await connect({
      projectId,
      emulator,
      log: logPrintedOnFailure(),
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
     * The backlog of a subscription in this test's project. Other projects are excluded, because an
     * earlier test can leave a duplicate that arrived while its connection was closing.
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
    /** Opens another connection to the current project, like a second process. */
    connected,
    /** Switches to a new project and opens its first connection. */
    connectedAnew: anew(connected),
    /**
     * Variants of `connected` and `connectedAnew` that use the Cloud Tasks queue `ptk`. With an
     * emulated Firestore, every connection has that queue by default; on Postgres it must be named.
     */
    withQueue: { connected: queued, connectedAnew: anew(queued) },
  };
}

/** The default queue of a project on an emulator. */
export const queueOf = (projectId: string): string =>
  `projects/${projectId}/locations/local/queues/ptk`;

/**
 * Creates a subscription and its topic. Subscribing and closing would do so too, but a streaming
 * pull that is still closing may take the next message.
 */
export async function createSubscription(
  { pubsub }: Toolkit,
  name: string,
  topic = name,
): Promise<void> {
  await pubsub.topic(topic).get({ autoCreate: true });
  await pubsub.createSubscription(topic, name);
}

/** A logger that prints the toolkit's log only if the test fails. */
function logPrintedOnFailure(): Log {
  const lines: string[] = [];
  const at = (level: string) => (fields: object, text: string) =>
    void lines.push(`${Date.now()} ${level} ${text} ${JSON.stringify(fields)}`);
  onTestFailed(() => console.log(lines.join('\n')));
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

/** A handler that records the text of each message. */
export function recorder() {
  const got: string[] = [];
  return {
    got,
    handle: async (message: { text(): string }) => void got.push(message.text()),
    until: (count: number) => vi.waitUntil(() => got.length >= count, { timeout: hangMs }),
  };
}
