import { manualTime, startEmulator } from '../../src/entry/emulator.ts';
import { type ConnectOptions, connect } from '../../src/entry/index.ts';
import { cloudTaskQueues } from '../../src/shared/backends/google/task-queues.ts';
import { newProjectId } from '../support/data/unique-names.ts';
import { openLeftovers } from '../support/databases/leftovers.ts';
import { patientSystem as system } from '../support/time/patient-system.ts';
import type { Cell } from './cells.ts';
import { openStore } from './stores.ts';

export type Project = Awaited<ReturnType<typeof openProject>>;

/**
 * Opens what the tests of one configuration share: an emulator on a manual clock, the stores and
 * the toolkit instances.
 */
export async function openProject(cell: Cell) {
  const projectId = newProjectId();
  const emulator = await startEmulator({ time: manualTime() });
  const store = await openStore[cell.store](projectId, emulator.time);
  const logLines: { text: string; fields: object }[] = [];
  const metrics: Record<string, unknown>[] = [];
  const queues = [`projects/${projectId}/locations/local/queues/ptk`];
  // Creates the Cloud Tasks queue in advance. The status check would report a missing queue, and
  // the toolkit creates the queue only on first use.
  const tasks = cloudTaskQueues({
    projectId,
    emulatorHost: emulator.env.CLOUD_TASKS_EMULATOR_HOST,
    system,
    auth: {},
  });
  for (const queue of queues)
    await tasks.createQueue(`projects/${projectId}/locations/local`, queue);
  await tasks.close();
  const keep = (fields: object, text: string) => void logLines.push({ text, fields });
  const connectWith = (options: ConnectOptions) =>
    connect({
      projectId,
      emulator,
      queues,
      meter: {
        record: (name, attributes, value) => void metrics.push({ ...attributes, name, value }),
        // Nobody collects the gauges, so they cost no reads.
        observe: () => () => {},
      },
      log: { debug: keep, info: keep, warn: keep, error: keep },
      ...options,
    });
  const newConnection = (options: ConnectOptions = {}, poolSize?: number) =>
    connectWith({ ...store.options(poolSize), ...options });
  const ptk = await newConnection();
  const otherKind = cell.store === 'postgres' ? 'firestore' : 'postgres';
  const publisherStore =
    cell.databases === 'separate'
      ? await openStore[otherKind](projectId, emulator.time)
      : undefined;
  const publisher = publisherStore ? await connectWith(publisherStore.options()) : ptk;
  const environment = { ...emulator.env, GOOGLE_CLOUD_PROJECT: projectId };
  const readers = [store, publisherStore ?? []]
    .flat()
    .map(({ options }) =>
      openLeftovers(environment, { emulator, pubsub: ptk.pubsub, database: options().database }),
    );
  return {
    emulator,
    store,
    ptk,
    /**
     * The toolkit instance that publishes. If publisher and consumer share a database, it is `ptk`.
     */
    publisher,
    logLines,
    metrics,
    queues,
    newConnection,
    /**
     * The backlog and the problems in the databases of the consumer and the publisher. Dead-letter
     * topics are not checked, because they keep the dead letters of all test cases.
     */
    leftovers: async () =>
      (await Promise.all(readers.map(({ read }) => read({ hasPubsub: false })))).flat(),
    /** The messages that a subscription has not acked. */
    backlog(subscription: string) {
      const path = `projects/${projectId}/subscriptions/${subscription}`;
      const exists = emulator.pubsub.subscriptions().some(({ name }) => name === path);
      return exists ? emulator.pubsub.messages(path).map(({ message }) => message) : [];
    },
    async close() {
      await Promise.all([ptk.close(), publisher.close(), ...readers.map(({ close }) => close())]);
      await Promise.all([store.close(), publisherStore?.close()]);
      await emulator.close();
    },
  };
}
