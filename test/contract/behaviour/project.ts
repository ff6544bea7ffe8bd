import { manualTime, startEmulator } from '../../../src/entry/emulator.ts';
import { type ConnectOptions, connect } from '../../../src/entry/index.ts';
import { newProjectId } from '../../support/unique-names.ts';
import type { Cell } from './cells.ts';
import { openStore } from './stores.ts';

export type Project = Awaited<ReturnType<typeof openProject>>;

/** What the tests of one cell share: an emulator in manual time, the stores and the connections. */
export async function openProject(cell: Cell) {
  const projectId = newProjectId();
  const emulator = await startEmulator({ time: manualTime() });
  const store = await openStore[cell.store](projectId, emulator.time);
  const logLines: { text: string; fields: object }[] = [];
  const metrics: Record<string, unknown>[] = [];
  const queues = [`projects/${projectId}/locations/local/queues/ptk`];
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
  return {
    emulator,
    store,
    ptk,
    /** With a shared database, this is `ptk`. */
    publisher,
    logLines,
    metrics,
    queues,
    newConnection,
    /** The messages that a subscription has not acked. */
    backlog(subscription: string) {
      const path = `projects/${projectId}/subscriptions/${subscription}`;
      const exists = emulator.pubsub.subscriptions().some(({ name }) => name === path);
      return exists ? emulator.pubsub.messages(path).map(({ message }) => message) : [];
    },
    async close() {
      await Promise.all([ptk.close(), publisher.close()]);
      await Promise.all([store.close(), publisherStore?.close()]);
      await emulator.close();
    },
  };
}
