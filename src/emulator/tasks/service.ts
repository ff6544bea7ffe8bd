import {
  addService,
  type CallParts,
  invalidArgument,
  type Registry,
  serviceOf,
  unaryMethods,
} from '../core/grpc.ts';
import { type Binding, iamMethods, tasksAndIamProtos } from '../core/iam.ts';
import { createIdentity, type Identity } from '../core/oidc.ts';
import { realTime } from '../core/time.ts';
import { type AppEngineScope, createAppEngine } from './app-engine.ts';
import { type Inspection, inspect } from './inspection.ts';
import { createQueueMethods } from './queue-methods.ts';
import { createQueues } from './queues.ts';
import { createSender } from './sender.ts';
import { createTaskIds } from './task-ids.ts';
import { createTaskMethods } from './task-methods.ts';

export type TasksEmulator = Inspection & {
  register(server: Registry): void;
  /**
   * Registers a URL that receives App Engine tasks. The emulator's `appEngineUrl` option takes
   * precedence.
   */
  serveAppEngine(url: string, scope?: AppEngineScope): void;
  leaveAppEngine(url: string): void;
  /** Whether a process has registered this URL. */
  servesAppEngine(url: string): boolean;
  /** The bindings that SetIamPolicy has set on a queue. */
  bindings(queue: string): readonly Binding[];
  /**
   * Billable operations since the start: API calls, including rejected calls, and task attempts.
   */
  usage(): { readonly calls: number; readonly dispatches: number };
  /** Deletes all queues and tasks, frees their names, and aborts dispatches in progress. */
  reset(): void;
  close(): void;
};

export type TasksOptions = CallParts & {
  /**
   * The URL that receives App Engine tasks. Without it, each attempt fails because there is no
   * instance.
   */
  readonly appEngineUrl: string | undefined;
  /** Issues the tokens for HTTP targets. By default, a new identity is created. */
  readonly identity?: Identity;
  /** How long the name of a finished or deleted task stays reserved. Default: one hour. */
  readonly tombstoneMs?: number;
};

const longestRpcMs = 30_000;

/** Emulates google.cloud.tasks.v2.CloudTasks: queues, tasks and their HTTP dispatch. */
export function createTasksEmulator({
  tombstoneMs = 3_600_000,
  identity,
  appEngineUrl,
  ...parts
}: TasksOptions): TasksEmulator {
  const { time, journal } = parts;
  const appEngine = createAppEngine(appEngineUrl);
  const sender = createSender({ time, identity: identity ?? createIdentity(time) });
  const queues = createQueues({ ...parts, appEngine, sender, tombstoneMs });
  const ids = createTaskIds(journal);
  const methods = {
    ...createQueueMethods(queues),
    ...createTaskMethods(queues, ids.next, time),
    ...iamMethods(queues.policies, queues.find),
  };
  let calls = 0;
  const handlers = unaryMethods('CloudTasks', parts, methods, (_, call) => {
    calls += 1;
    checkRpcDeadline(call.getDeadline());
  });
  return {
    ...inspect(queues),
    register: (server) =>
      addService(
        server,
        serviceOf(tasksAndIamProtos(), 'google.cloud.tasks.v2.CloudTasks'),
        handlers,
      ),
    serveAppEngine(url, scope) {
      appEngine.serve(url, scope);
      for (const queue of queues.all()) queue.appEngineCame();
    },
    leaveAppEngine: appEngine.leave,
    servesAppEngine: appEngine.has,
    bindings: (queue) => queues.policies.get(queue).bindings,
    usage: () => ({ calls, dispatches: sender.attempts() }),
    reset() {
      queues.reset();
      ids.reset();
    },
    close: queues.close,
  };
}

/** RPC deadlines use the system clock, even under manual time. */
const systemTime = realTime();

/**
 * Rejects an RPC deadline that is too far ahead, as the service does, so that the mistake shows
 * before production.
 */
function checkRpcDeadline(deadline: Date | number): void {
  const leftMs = Number(deadline) - systemTime.nowMs();
  if (Number.isFinite(leftMs) && leftMs > longestRpcMs) {
    throw invalidArgument(
      `The request deadline is ${Math.ceil(leftMs)} ms ahead; it must be no more than ${longestRpcMs} ms.`,
    );
  }
}
