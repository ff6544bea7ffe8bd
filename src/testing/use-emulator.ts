import type { ConnectOptions, FirestoreTransaction, Toolkit } from '../connect/api.ts';
import { checkedConnect, connectOptionHints } from '../connect/options.ts';
import { startEmulator } from '../console/emulator.ts';
import type { Time } from '../emulator/core/time.ts';
import type { Emulator, EmulatorOptions } from '../emulator/server.ts';
import { invalid } from '../shared/core/errors.ts';
import { checkedOptions, is, type Shape } from '../shared/core/option-checks.ts';
import { type TestDatabase, testDatabaseOf } from './test-database.ts';

/**
 * The hooks of a test runner: Vitest's `beforeAll`, `afterEach` and `afterAll`, or `before`,
 * `afterEach` and `after` of `node:test`.
 */
export type TestHooks = {
  readonly beforeAll: (run: () => Promise<void>) => unknown;
  readonly afterEach: (run: () => Promise<void>) => unknown;
  readonly afterAll: (run: () => Promise<void>) => unknown;
};

/** How long, in real ms, a client that was closed may take until the emulator has seen it. */
const closingMs = 1_000;
const lookAgainMs = 10;

/** `startEmulator` validates the values. */
const emulatorShape: Shape<EmulatorOptions & { connect: unknown }> = {
  time: is.any,
  faults: is.any,
  host: is.any,
  ports: is.any,
  strict: is.any,
  production: is.any,
  accounts: is.any,
  appEngineUrl: is.any,
  dataDir: is.any,
  allowedHosts: is.any,
  pubsub: is.any,
  firestore: is.any,
  tasks: is.any,
  connect: is.any,
};

/** Which project a test has whose environment names none. */
const anyProject = 'local';

export type EmulatorInUse<
  T extends Time = Time,
  Transaction = FirestoreTransaction,
> = Emulator<T> & {
  /**
   * A `connect` toolkit that uses the emulator's clock. It is created on first use and closed after
   * each test.
   */
  readonly ptk: Toolkit<Transaction>;
};

/**
 * Starts one emulator for a test file on free ports, and sets its variables and a project in
 * `process.env`. It resets the emulator after each test, and closes it and restores the variables
 * after the last test. A test fails if it leaves behind a subscriber, listener or task that it
 * created directly. With `connect: { database }`, the `ptk` of each test gets a temporary schema;
 * your tables are not reset.
 *
 * @returns a function that returns the running emulator; call it inside a test or hook
 * @example
 * const emulator = useEmulator({ beforeAll, afterEach, afterAll });
 * test('an order is charged once', async () => {
 *   const { ptk } = emulator();
 * });
 */
export function useEmulator<T extends Time = Time, Transaction = FirestoreTransaction>(
  hooks: TestHooks,
  {
    connect: given,
    ...options
  }: EmulatorOptions & {
    time?: T;
    readonly connect?: Omit<ConnectOptions<Transaction>, 'emulator'>;
  } = {},
): () => EmulatorInUse<T, Transaction> {
  const connecting = checkedConnect(given as ConnectOptions | undefined, "useEmulator's connect");
  if ('emulator' in connecting)
    throw invalid(
      "useEmulator's connect has no option emulator; it connects to the emulator of useEmulator",
    );
  // `startEmulator` warns about the options that it ignores.
  checkedOptions('useEmulator', options, emulatorShape, connectOptionHints, () => {});
  let running: EmulatorInUse<T, Transaction> | undefined;
  let connection: { readonly toolkit: Toolkit; readonly started: Promise<void> } | undefined;
  let database: TestDatabase | undefined;
  let restore = () => {};
  const emulator = () => {
    if (!running)
      throw new Error(
        'the emulator is not running outside the tests of this file; build clients in a test or a hook',
      );
    return running;
  };
  hooks.beforeAll(async () => {
    // Loaded here, so that `ptk` is there at once.
    const [started, connectNow] = await Promise.all([
      startEmulator(options),
      import('../connect/open.ts').then(({ loadConnect }) =>
        loadConnect(undefined, connecting.database === undefined),
      ),
    ]);
    restore = setEnvironment({
      GOOGLE_CLOUD_PROJECT: process.env.GOOGLE_CLOUD_PROJECT || anyProject,
      ...started.env,
    });
    running = Object.defineProperty(started, 'ptk', {
      get() {
        database ??= testDatabaseOf(connecting.database);
        const environment = { GOOGLE_CLOUD_PROJECT: anyProject, ...process.env, ...started.env };
        connection ??= connectNow({ ...connecting, ...database.options }, environment, started);
        // Reported after the test.
        connection.started.catch(() => {});
        return connection.toolkit;
      },
    }) as EmulatorInUse<T, Transaction>;
  });
  hooks.afterEach(async () => {
    const [used, usedDatabase] = [connection, database];
    [connection, database] = [undefined, undefined];
    await used?.toolkit.close();
    const left = await leftBehind(emulator());
    await emulator().reset();
    await Promise.resolve(used?.started).finally(usedDatabase?.drop);
    if (left.length > 0) throw new Error(`the test left behind: ${left.join(', ')}`);
  });
  hooks.afterAll(async () => {
    restore();
    await running?.close();
    running = undefined;
  });
  return emulator;
}

/** A message that `connect` has delayed: a test may leave it, as it may leave a document. */
const isOfConnect = /\/queues\/ptk\/tasks\//;

/** What still holds on to the emulator once clients that were closed have had time to say so. */
async function leftBehind(emulator: Emulator): Promise<string[]> {
  const untilMs = performance.now() + closingMs;
  for (;;) {
    const left = [
      ...emulator.pubsub.openStreams().map((subscription) => `a subscriber of ${subscription}`),
      ...emulator.firestore.openListens().map((target) => `a listener to ${target}`),
      ...emulator.tasks
        .pending()
        .flatMap(({ name }) => (isOfConnect.test(name) ? [] : [`the task ${name}`])),
    ];
    if (left.length === 0 || performance.now() >= untilMs) return left;
    await new Promise((resolve) => setTimeout(resolve, lookAgainMs));
  }
}

function setEnvironment(env: Readonly<Record<string, string>>): () => void {
  const before = Object.keys(env).map((name) => [name, process.env[name]] as const);
  Object.assign(process.env, env);
  return () => {
    for (const [name, value] of before) {
      if (value === undefined) delete process.env[name];
      else process.env[name] = value;
    }
  };
}
