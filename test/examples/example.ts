import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, inject, onTestFailed, onTestFinished, test, vi } from 'vitest';
import type { ConnectOptions, Toolkit } from '../../src/connect/api.ts';
import { connect } from '../../src/connect/connect.ts';
import { startEmulator } from '../../src/entry/emulator.ts';
import type { Database } from '../../src/shared/backends/store/database.ts';
import { freePort } from '../../tools/scripts/servers/processes.ts';
import { longProbe } from '../support/data/long-probe.ts';
import { newProjectId } from '../support/data/unique-names.ts';
import { type LeftoverKind, openLeftovers } from '../support/databases/leftovers.ts';
import { endNotRun } from '../support/runner/not-run.ts';
import { searchSize } from '../support/runner/seed.ts';

/**
 * `default` and `production` are the modes of our emulator. `google` is Google's Pub/Sub and
 * Firestore emulators, on which the toolkit also takes its production paths.
 */
export type Target = 'default' | 'production' | 'google';

declare module 'vitest' {
  interface ProvidedContext {
    exampleTargets: readonly Target[];
    clients: 'newest' | 'oldest';
  }
}

export type Deployment = Awaited<ReturnType<typeof deploy>>;

export const burstSize = searchSize({ usual: 20, search: 50 });
export const burst = Array.from({ length: burstSize }, (_, n) => n);

/** Google's Firestore emulator resolves each lock conflict by a timeout. */
const timeout = 300_000;

/** `expect.poll` with a timeout that is long enough for a burst of messages. */
export const eventually = <Value>(read: () => Value) =>
  expect.poll(read, { interval: 200, timeout: 240_000 });

type ExampleOptions = {
  readonly usesAppEngine?: boolean;
  /** The kinds of backlog and problem that may remain when the test ends. */
  readonly leaves?: readonly LeftoverKind[];
  /**
   * Runs the test only in `test:search`. Use it for a slow example that another release test
   * already runs, though without a burst of messages.
   */
  readonly isSearchOnly?: boolean;
};

/**
 * Tests a file of `examples/` once on each target. `test/rules/examples.test.ts` requires such a
 * call for every example. The test must end without a backlog or a reported problem.
 */
export function example(
  file: string,
  title: string,
  run: (deployment: Deployment) => Promise<void>,
  { usesAppEngine = false, leaves = [], isSearchOnly = false }: ExampleOptions = {},
): void {
  if (searchSize({ usual: isSearchOnly, search: false })) return;
  for (const target of inject('exampleTargets'))
    test(`${file} on ${target}: ${title}`, { timeout }, async () => {
      const deployment = await deploy(target, usesAppEngine);
      await run(deployment);
      await expectNothingLeft(deployment, leaves);
    });
}

async function expectNothingLeft({ env, databases }: Deployment, leaves: readonly LeftoverKind[]) {
  for (const database of [undefined, ...databases]) {
    const { read, close } = openLeftovers(env, { database });
    onTestFinished(close);
    const unexpected = async () => (await read()).filter(({ kind }) => !leaves.includes(kind));
    // A test can see the effect of a handler before the toolkit has recorded the result.
    await expect.poll(unexpected, { interval: 500 }).toEqual([]);
  }
}

function googleVariables() {
  const [pubsub, firestore] = [inject('googlePubsub'), inject('googleFirestore')];
  if (!pubsub || !firestore)
    endNotRun("needs Google's emulators, which the search tier starts if they are installed");
  return { PUBSUB_EMULATOR_HOST: pubsub, FIRESTORE_EMULATOR_HOST: firestore };
}

/** An empty project. Whatever is opened in it is closed after the test. */
async function deploy(target: Target, usesAppEngine: boolean) {
  const google = target === 'google' && googleVariables();
  const appEnginePort = String(await freePort());
  const emulator = await startEmulator({
    production: target !== 'default',
    // Set only if needed: in the emulator's default mode, this URL would receive the tasks for
    // delayed messages that `connect` otherwise handles itself.
    ...(usesAppEngine && { appEngineUrl: `http://127.0.0.1:${appEnginePort}` }),
  });
  // The programs name the project `shop`, but all tests share Google's emulators.
  const projectId = google ? newProjectId() : 'shop';
  const env: Readonly<Record<string, string>> = {
    ...emulator.env,
    ...google,
    ...longProbe,
    GOOGLE_CLOUD_PROJECT: projectId,
    METADATA_SERVER_DETECTION: 'none',
  };
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  onTestFinished(async () => {
    await emulator.close();
    vi.unstubAllEnvs();
  });

  const logged: string[] = [];
  onTestFailed(() => console.log(logged.join('\n')));
  const at = (level: string) => (fields: object, text: string) =>
    void logged.push(`${level} ${text} ${JSON.stringify(fields)}`);
  const log = { debug() {}, info: at('info'), warn: at('warn'), error: at('error') };

  async function connected<Transaction = never>(options: ConnectOptions<Transaction> = {}) {
    const ptk = await connect({ create: true, log, ...options } as ConnectOptions);
    onTestFinished(() => ptk.close());
    return ptk as unknown as [Transaction] extends [never] ? Toolkit : Toolkit<Transaction>;
  }

  return {
    target,
    projectId,
    env,
    /**
     * The embedded emulator. With Google's emulators as the target, it provides only Cloud Tasks
     * and tokens.
     */
    emulator,
    appEnginePort,
    /** Add each database other than Firestore, so that its backlog is checked too. */
    databases: [] as Database<unknown>[],
    /** The toolkit's log lines, which are printed if the test fails. */
    logged,
    log,
    /** A connection with `create: true`. */
    connect: connected,
    /** A connection that does none of the example's background work. */
    observer: () => connected({ relay: false }),
  };
}

/** Serves on loopback until the test ends. @returns the URL, without a trailing slash */
export async function serve(listener: RequestListener): Promise<string> {
  // On a busy machine, a request could meet a connection that is being closed as idle.
  const server = createServer({ keepAliveTimeout: 0 }, listener).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Publishes each message twice with Google's client, as a publisher that retries would. */
export async function publishTwice(
  { pubsub }: Pick<Toolkit, 'pubsub'>,
  topic: string,
  messages: readonly { readonly key: string; readonly json: object }[],
): Promise<void> {
  const publisher = pubsub.topic(topic);
  await Promise.all(
    messages
      .flatMap((message) => [message, message])
      .map(({ key, json }) => publisher.publishMessage({ json, attributes: { 'ptk-key': key } })),
  );
}

export const orders = burst.map((n) => ({ key: `order-${n}`, json: { total: n } }));

/** The documents of a collection, by id. */
export const documentsOf = async ({ firestore }: Toolkit, collection: string) =>
  Object.fromEntries(
    (await firestore.collection(collection).get()).docs.map((doc) => [doc.id, doc.data()]),
  );
