import type * as grpc from '@grpc/grpc-js';
import { exponentialBackOff } from '../../core/back-off.ts';
import { ToolkitError, textOf } from '../../core/errors.ts';
import { textWithGrant } from '../../core/grants.ts';
import { refuseIgnored } from '../../core/ignored-members.ts';
import type { QueueState, Scheduler, System, Task, TaskName } from '../../core/ports.ts';
import { jittered, pause } from '../../core/time.ts';
import type { ReleaseTarget } from '../../delay/tasks.ts';
import { codeOf, forEmulator, grpcCode, keepalive } from './grpc.ts';
import { oidcFieldsOf } from './safe-resources.ts';

/**
 * Status codes for which task creation is retried under the same name. The client never retries it.
 */
const mayPass = new Set<unknown>([1, 2, 4, 8, 10, 13, 14]);
const tries = 4;
const retryPauseMs = 200;
/** The service refuses a deadline more than 30 s ahead (`docs/internals/facts.md` C.1). */
const callTimeoutMs = 10_000;

/**
 * @param own the copy of gRPC for the client to use; it rejects credentials created by another copy
 */
export function tasksSettings(
  projectId: string,
  emulatorHost: string | undefined,
  own: Omit<typeof grpc, 'default'>,
) {
  if (!emulatorHost) return { projectId, ...keepalive };
  const [apiEndpoint = '', port] = emulatorHost.split(':');
  return {
    projectId,
    ...forEmulator,
    apiEndpoint,
    port: Number(port),
    grpc: own,
    sslCreds: own.credentials.createInsecure(),
  };
}

/**
 * The members of a `@google-cloud/tasks` `CloudTasksClient` that the toolkit uses. The type is
 * structural, so any version or copy of the package fits.
 */
export type TasksClient = {
  createTask(request: object, options: object): Promise<unknown>;
  getTask(request: object, options: object): Promise<unknown>;
  deleteTask(request: object, options: object): Promise<unknown>;
  getQueue(
    request: object,
    options: object,
  ): Promise<readonly [{ readonly state?: unknown }, ...unknown[]]>;
};

export type CloudTasksParts = {
  readonly client: TasksClient;
  readonly release: ReleaseTarget;
  /**
   * For tasks that publish directly: the URL of the Pub/Sub REST API and the service account to
   * publish as.
   */
  readonly publishing?: { readonly url: string; readonly account: string };
  readonly system: System;
};

const pubsubScope = 'https://www.googleapis.com/auth/pubsub';

/**
 * A scheduler backed by Cloud Tasks:
 * `cloudTasksScheduler({ client, release: { service: 'release' }, system })`. The caller closes the
 * client.
 */
export function cloudTasksScheduler(parts: CloudTasksParts): Scheduler {
  refuseIgnored('cloudTasksScheduler', parts);
  const { client, release, publishing, system } = parts;
  const json = { 'Content-Type': 'application/json' };
  const targetOf = ({ body, publishTo, callTo }: Task) => {
    const request = { httpMethod: 'POST' as const, headers: json, body };
    if (publishTo !== undefined) {
      if (!publishing)
        throw new ToolkitError(
          'REFUSED',
          `no service account is set for tasks that publish to ${publishTo}`,
        );
      const oauthToken = { serviceAccountEmail: publishing.account, scope: pubsubScope };
      return {
        httpRequest: { ...request, url: `${publishing.url}/v1/${publishTo}:publish`, oauthToken },
      };
    }
    if (callTo) return { httpRequest: { ...request, url: callTo.url, ...oidcFieldsOf(callTo) } };
    if ('url' in release) {
      const oidcToken = { serviceAccountEmail: release.account, audience: release.url };
      return { httpRequest: { ...request, url: releaseUrlOf(release.url), oidcToken } };
    }
    const routing = release.service ? { appEngineRouting: { service: release.service } } : {};
    return { appEngineHttpRequest: { ...request, relativeUri: '/tasks/release', ...routing } };
  };
  const create = async (task: Task) => {
    const seconds = Math.floor(task.scheduledForMs / 1000);
    const scheduleTime = { seconds, nanos: (task.scheduledForMs - seconds * 1000) * 1_000_000 };
    const request = {
      parent: task.queue,
      task: { name: fullName(task), scheduleTime, ...targetOf(task) },
    };
    await client.createTask(request, { timeout: callTimeoutMs });
  };
  return {
    async schedule(task) {
      for (let attempt = 1; ; attempt++) {
        try {
          return await create(task);
        } catch (error) {
          const code = codeOf(error);
          if (code === grpcCode.alreadyExists) return task.onTaken?.();
          if (code === grpcCode.invalidArgument) {
            const isTooLarge = /too large/i.test(textOf(error));
            throw new ToolkitError(
              isTooLarge ? 'MESSAGE_TOO_LARGE' : 'REFUSED',
              `Cloud Tasks refused the task: ${textOf(error)}`,
              error,
            );
          }
          if (!mayPass.has(code) || attempt === tries)
            throw unavailable(
              error,
              /actAs/.test(textOf(error)) ? 'iam.serviceAccountUser' : 'cloudtasks.enqueuer',
            );
          await pause(system.clock, jittered(system, exponentialBackOff(attempt, retryPauseMs)));
        }
      }
    },
    remove: (name) =>
      unlessGone(
        undefined,
        () =>
          client.deleteTask({ name: fullName(name) }, { timeout: callTimeoutMs }).then(() => {}),
        'cloudtasks.taskDeleter',
      ),
    exists: (name) =>
      unlessGone(false, () =>
        client.getTask({ name: fullName(name) }, { timeout: callTimeoutMs }).then(() => true),
      ),
    stateOf: (queue) =>
      unlessGone<QueueState>('missing', async () => {
        const [{ state }] = await client.getQueue({ name: queue }, { timeout: callTimeoutMs });
        return queueStates[String(state)] ?? 'running';
      }),
  };
}

/**
 * Returns the call's result, or `gone` if the task or queue does not exist.
 * @throws SERVICE_UNAVAILABLE
 */
async function unlessGone<T>(
  gone: T,
  call: () => Promise<T>,
  role = 'cloudtasks.viewer',
): Promise<T> {
  try {
    return await call();
  } catch (error) {
    // A completed task returns FAILED_PRECONDITION for a while, and then NOT_FOUND
    // (`docs/internals/facts.md` C.3).
    if (codeOf(error) === grpcCode.notFound || codeOf(error) === grpcCode.failedPrecondition)
      return gone;
    throw unavailable(error, role);
  }
}

const queueStates: Readonly<Record<string, QueueState>> = {
  RUNNING: 'running',
  PAUSED: 'paused',
  DISABLED: 'disabled',
};

/**
 * The URL may already end in a slash or the path. The audience is not normalized, because queued
 * tasks use it as it was given.
 */
const releaseUrlOf = (url: string): string =>
  `${url.replace(/(\/tasks\/release)?\/*$/, '')}/tasks/release`;

const fullName = ({ queue, id }: TaskName): string => `${queue}/tasks/${id}`;

const unavailable = (error: unknown, role: string): ToolkitError =>
  error instanceof ToolkitError
    ? error
    : new ToolkitError('SERVICE_UNAVAILABLE', `Cloud Tasks: ${textWithGrant(error, role)}`, error);
