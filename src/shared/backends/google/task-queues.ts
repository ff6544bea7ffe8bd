import { lazy } from '../../core/lazy.ts';
import type { Scheduler, System } from '../../core/ports.ts';
import type { ReleaseTarget } from '../../delay/tasks.ts';
import { loadClient } from '../packages.ts';
import { untilConnected, withoutChannelz } from './grpc.ts';
import { safeQueue } from './safe-resources.ts';
import {
  type CloudTasksParts,
  cloudTasksScheduler,
  type TasksClient,
  tasksSettings,
} from './tasks.ts';
import { type QueuesClient, restTasksClient } from './tasks-rest.ts';

/**
 * The queues that hold delayed messages. `getQueue` and `createQueue` fail with the gRPC status of
 * the service.
 */
export interface TaskQueues {
  /** Creates tasks that call this release service. */
  schedulerFor(release: ReleaseTarget): Scheduler;
  getQueue(name: string): Promise<unknown>;
  createQueue(parent: string, name: string): Promise<unknown>;
  /** Loads the code that the first call would wait for. */
  load(): Promise<unknown>;
  /** Opens the connection that the first call would wait for. */
  warmUp(): Promise<unknown>;
}

type CloudTaskQueuesParts = Pick<CloudTasksParts, 'publishing'> & {
  readonly projectId: string;
  readonly emulatorHost: string | undefined;
  readonly system: System;
  /** Options of the client that choose its credentials. */
  readonly auth?: object;
  /** Precedes each call, and fails it by rejecting. */
  readonly beforeCall?: (() => Promise<void>) | undefined;
};

/** Cloud Tasks, whose client is loaded at the first call. */
export function cloudTaskQueues({
  projectId,
  emulatorHost,
  auth,
  beforeCall,
  ...parts
}: CloudTaskQueuesParts): TaskQueues & { close(): Promise<void> } {
  const loaded = lazy<QueuesClient & { initialize?(): Promise<unknown> }>(async () => {
    const installed = async () => ({
      ...(await import('@google-cloud/tasks')),
      grpc: await import('@grpc/grpc-js'),
    });
    // Google's client fails to load in a user's bundle, with an error that depends on the bundler.
    const google = await loadClient('tasks', installed).catch(() => undefined);
    if (!google?.CloudTasksClient) return restTasksClient(emulatorHost);
    return new google.CloudTasksClient({
      ...withoutChannelz,
      ...auth,
      ...tasksSettings(projectId, emulatorHost, google.grpc),
    });
  });
  const checked = beforeCall ? () => beforeCall().then(loaded) : loaded;
  const client: TasksClient = {
    createTask: async (request, options) => (await checked()).createTask(request, options),
    getTask: async (request, options) => (await checked()).getTask(request, options),
    deleteTask: async (request, options) => (await checked()).deleteTask(request, options),
    getQueue: async (request, options) => (await checked()).getQueue(request, options),
  };
  return {
    schedulerFor: (release) => cloudTasksScheduler({ ...parts, client, release }),
    getQueue: (name) => client.getQueue({ name }, {}),
    createQueue: async (parent, name) =>
      (await checked()).createQueue({ parent, queue: { name, ...safeQueue.fields } }),
    load: loaded,
    async warmUp() {
      const opened = await loaded();
      if (opened.initialize)
        await untilConnected({ initialize: opened.initialize.bind(opened) }, parts.system.clock);
    },
    close: async () => (await loaded.opened())?.close(),
  };
}
