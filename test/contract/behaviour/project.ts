import { manualTime, startEmulator } from '../../../src/entry/emulator.ts';
import { type ConnectOptions, connect } from '../../../src/entry/index.ts';
import { newProjectId } from '../../support/unique-names.ts';
import type { Cell } from './cells.ts';
import { openStore } from './stores.ts';

export type Project = Awaited<ReturnType<typeof openProject>>;

/** What the tests of one cell share: an emulator in manual time, a store and a connection. */
export async function openProject(cell: Cell) {
  const projectId = newProjectId();
  const emulator = await startEmulator({ time: manualTime() });
  const store = await openStore[cell.store](projectId, emulator.time);
  const logLines: { text: string; fields: object }[] = [];
  const metrics: Record<string, unknown>[] = [];
  const queues = [`projects/${projectId}/locations/local/queues/ptk`];
  const keep = (fields: object, text: string) => void logLines.push({ text, fields });
  const newConnection = (options: ConnectOptions = {}, poolSize?: number) =>
    connect({
      projectId,
      emulator,
      queues,
      meter: { record: (name, attributes) => void metrics.push({ ...attributes, name }) },
      log: { debug: keep, info: keep, warn: keep, error: keep },
      ...store.options(poolSize),
      ...options,
    });
  const ptk = await newConnection();
  return {
    emulator,
    store,
    ptk,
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
      await ptk.close();
      await store.close();
      await emulator.close();
    },
  };
}
