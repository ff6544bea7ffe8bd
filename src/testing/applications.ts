import type { ConnectOptions, Toolkit } from '../connect/api.ts';
import type { openToolkit } from '../connect/open.ts';
import { checkedConnect } from '../connect/options.ts';
import { configOfOptions } from '../connect/toolkit.ts';
import type { Emulator } from '../emulator/server.ts';
import { usesTls } from '../shared/backends/firestore/internals.ts';
import { invalid, textOf } from '../shared/core/errors.ts';
import { system } from '../shared/core/time.ts';
import { type Warn, warnOnce } from '../shared/core/warn-once.ts';
import { allEnded } from '../shared/outbox/transaction-calls.ts';
import { decideJoining, lostStateWarning } from './decide.ts';
import { openReopenable, type Reopenable } from './reopenable.ts';
import { testDatabaseOf } from './test-database.ts';

type Application = {
  readonly connection: Reopenable;
  readonly warn: Warn;
  /** What the last reset deleted, and reopening did not bring back. */
  lost: readonly string[];
};

export type Applications = ReturnType<typeof createApplications>;

/**
 * The connections that applications open under `useEmulator`, and the reset between tests.
 *
 * A connection that is open after a test may serve the whole file, or may be closed by a later
 * `afterEach` hook. The hooks cannot tell these apart, so the connection is reopened on the empty
 * emulator. If it then closes before anything has happened, the traces of reopening are removed.
 * @param resetTime called in each reset, while no connection is open
 */
export function createApplications(emulator: Emulator, resetTime?: () => void) {
  const applications = new Set<Application>();
  const opening = new Set<Promise<unknown>>();
  const queues = new Set<string>();
  const drops: (() => Promise<void>)[] = [];
  let testId = system.randomId();
  /** The emulator's activity when connections were reopened, until a connection is used. */
  let idleActivity: string | undefined;

  const onUse = () => {
    idleActivity = undefined;
  };

  function temporaryDatabase({ database, log }: ConnectOptions) {
    const { options, drop } = testDatabaseOf(database, testId);
    // The test's own hooks may have stopped the server or dropped the database.
    const warn = (error: unknown) =>
      warnOnce(
        log,
        `useEmulator could not drop a temporary schema. If the database is kept, drop the toolkit's schemas with _test_ in their names. The cause: ${textOf(error)}`,
      );
    drops.push(() => drop().catch(warn));
    onUse();
    return options;
  }

  async function dropDatabases(): Promise<void> {
    testId = system.randomId();
    // One at a time, because several connections may share a schema.
    for (const drop of drops.splice(0)) await drop();
  }

  async function remove(application: Application): Promise<void> {
    applications.delete(application);
    if (applications.size > 0 || idleActivity !== activityOf(emulator)) return;
    // Not `emulator.reset`, which would remove the faults that a hook has added for the next test.
    for (const service of [emulator.pubsub, emulator.firestore, emulator.tasks]) service.reset();
    await dropDatabases();
  }

  /** The older handler would take some of this test's messages. */
  function rejectIfInherited(name: string): void {
    if ([...applications].some(({ connection }) => connection.inherited().includes(name)))
      throw invalid(
        `an earlier test left behind: a subscriber of ${name}. Under useEmulator, close the subscription or its connection in afterEach, or subscribe only in beforeAll`,
      );
  }

  async function join(options: ConnectOptions, open: typeof openToolkit, warn: Warn) {
    const environment = { ...process.env };
    const application: Application = {
      warn,
      lost: [],
      connection: await openReopenable({
        open: (parts) =>
          open({ ...options, ...temporaryDatabase(options), emulator }, environment, parts),
        onUse,
        onSubscribe: rejectIfInherited,
        onClosed: () => remove(application),
      }),
    };
    applications.add(application);
    const { toolkit } = application.connection;
    const config = configOfOptions({ ...options, projectId: toolkit.projectId }, environment);
    for (const queue of config.delays.queues) queues.add(queue);
    return toolkit;
  }

  return {
    /** The `database` option for a connection of the current test. */
    temporaryDatabase,
    /** The queues in which applications delay messages. */
    queues: queues as ReadonlySet<string>,

    /** @throws INVALID_SETTINGS for a client of Google Cloud; any error of `connect` */
    async connect(given: ConnectOptions, open: typeof openToolkit): Promise<Toolkit> {
      const options = checkedConnect(given);
      const warn: Warn = (text) => warnOnce(options.log, text);
      const { joins, warning } = decideJoining(options, emulator, process.env);
      if (warning) warn(warning);
      if (!joins) {
        onUse();
        return open(options);
      }
      rejectCloudClients(options);
      const joining = join(options, open, warn);
      opening.add(joining);
      return joining.finally(() => opening.delete(joining));
    },

    /**
     * Empties the emulator and the temporary schemas.
     * @param findLeftovers lists what still uses the emulator once the connections have stopped
     * @returns the leftovers, unless they may belong to an application that has yet to close
     */
    async reset(findLeftovers: () => Promise<string[]>): Promise<readonly string[]> {
      await Promise.allSettled(opening);
      onUse();
      const all = [...applications];
      for (const { warn, lost } of all) if (lost.length > 0) warn(lostStateWarning(lost));
      const empty = async () => {
        await allEnded(all.map(({ connection }) => connection.stop()));
        const leftovers = await findLeftovers();
        const before = subscriptionSettingsOf(emulator);
        resetTime?.();
        await emulator.reset();
        await dropDatabases();
        return { leftovers, before };
      };
      const { leftovers, before } = await empty().catch(async (error: unknown) => {
        // The calls of a stopped connection, including `close`, wait until it is reopened.
        for (const { connection } of all) await connection.reopen();
        throw error;
      });
      for (const application of all) {
        const { connection } = application;
        const schedules = connection.hasScheduled() ? ['its recurring messages'] : [];
        await connection.reopen();
        const after = subscriptionSettingsOf(emulator);
        const settings = connection
          .inherited()
          .filter((name) => before.get(name) !== after.get(name))
          .map((name) => `the settings of ${name}`);
        application.lost = [...schedules, ...settings, ...leftovers];
      }
      idleActivity = activityOf(emulator);
      return all.length > 0 ? [] : leftovers;
    },

    async close(): Promise<void> {
      await Promise.allSettled(opening);
      await Promise.all([...applications].map(({ connection }) => connection.toolkit.close()));
      await dropDatabases();
    },
  };
}

/** Google's clients read the emulator's address when they are created. */
function rejectCloudClients({ pubsub, firestore }: ConnectOptions): void {
  const clients = {
    pubsub: pubsub?.isEmulator === false,
    firestore: firestore && usesTls(firestore),
  };
  for (const [option, isForCloud] of Object.entries(clients))
    if (isForCloud)
      throw invalid(
        `connect: the client in the option ${option} would reach Google Cloud, because it was created before useEmulator started. Create the client, or import the application, in a test or a hook`,
      );
}

/** Changes when a test creates, publishes or writes anything with Google's clients. */
const activityOf = ({ pubsub, firestore, tasks }: Emulator): string =>
  JSON.stringify([
    [pubsub.topics(), pubsub.subscriptions(), tasks.queues()].map(({ length }) => length),
    pubsub.usage(),
    Object.entries(firestore.usage()).flatMap(([collection, { writes }]) =>
      collection.includes('ptk-') || writes === 0 ? [] : writes,
    ),
  ]);

/** Without the push endpoint, whose port changes. */
const subscriptionSettingsOf = ({ pubsub }: Emulator) =>
  new Map(
    pubsub.subscriptions().map((one) => [one.name, JSON.stringify({ ...one, pushConfig: null })]),
  );
