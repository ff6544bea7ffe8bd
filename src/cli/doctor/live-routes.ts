import { grpcCode } from '../../shared/backends/google/grpc.ts';
import { oidcFieldsOf } from '../../shared/backends/google/safe-resources.ts';
import { mostProbeAttempts, probeIdOf } from '../../shared/backends/transports/route-probes.ts';
import { textOf } from '../../shared/core/errors.ts';
import { gcloudIn } from '../../shared/core/gcloud.ts';
import { isDisabledApi } from '../../shared/core/grants.ts';
import { shortName } from '../../shared/core/names.ts';
import { pause, system } from '../../shared/core/time.ts';
import { wakeBodyOf } from '../../shared/delay/decide-wake-ups.ts';
import type { ReleaseTarget } from '../../shared/delay/tasks.ts';
import { statusOf, told } from './ask.ts';
import {
  cloudRunOf,
  decidePushProbe,
  httpStatusOf,
  isSettled,
  type ProbeResult,
  type PushRoute,
} from './decide-routes.ts';
import type { CheckResult } from './facts.ts';
import { type Live, memberOf } from './live-context.ts';
import type { Until } from './live-steps.ts';
import { readTask } from './live-tasks.ts';
import type { Routes } from './read-routes.ts';
import { merged, skipped } from './results.ts';

export type RouteProbes = ReturnType<typeof createRouteProbes>;

const taskRoles = {
  'cloudtasks.tasks.create': 'cloudtasks.enqueuer',
  'cloudtasks.tasks.get': 'cloudtasks.viewer',
  'cloudtasks.tasks.delete': 'cloudtasks.taskDeleter',
};

/** The test request for a push URL. The toolkit recognises it, and calls no handler. */
function requestOf({ kind, subscription, url, token }: PushRoute) {
  const request = { url, ...oidcFieldsOf({ url, token }) };
  // A function recognises a probe by the method PUT, which Pub/Sub never uses.
  if (kind !== 'receive') return { ...request, httpMethod: 'PUT' };
  // A push handler that takes this for a real request reads a wake-up, and only runs due work.
  const body = wakeBodyOf({ subscription: shortName(subscription), atMs: 0 });
  const headers = { 'Content-Type': 'application/json' };
  return { ...request, httpMethod: 'POST', headers, body: Buffer.from(body).toString('base64') };
}

/**
 * Calls the URLs of a deployment with Cloud Tasks, which carry the same tokens as real requests. No
 * topic or subscription is involved.
 * @param list records the names of tasks and queues before they exist, for a later run's cleanup
 */
export function createRouteProbes(
  live: Live,
  run: string,
  list: (names: readonly string[]) => Promise<void>,
) {
  const { place, runtime, admin } = live;
  const { clock } = system;
  const gcloud = gcloudIn(place.projectId);
  const member = memberOf(live);
  const created = new Set<string>();
  const creating: Promise<unknown>[] = [];
  let isClosed = false;

  const create = <T>(name: string, call: () => Promise<T>): Promise<T | undefined> => {
    if (isClosed) return Promise.reject(new Error('the run is over'));
    created.add(name);
    const work = async () => {
      await list([...created]);
      return call().catch((error: unknown) => {
        // The resource may exist because an earlier attempt of this call created it.
        if (statusOf(error) === grpcCode.alreadyExists) return undefined;
        // A denied call created nothing, and a deletion might be denied too, so skip the cleanup.
        if (statusOf(error) === grpcCode.permissionDenied) created.delete(name);
        throw error;
      });
    };
    const done = work();
    creating.push(done);
    return done;
  };

  /**
   * Polls for a probe's result. Gives up before the step times out, so that one silent URL does not
   * hide the results of the others.
   */
  const resultOf = (until: Until, task: string, deadlineMs: number): Promise<ProbeResult> =>
    until('a probe has had no response', async () => {
      const state = await readTask(live, task);
      if ('value' in state && !state.value) return 'completed';
      const known = 'value' in state ? state.value : undefined;
      if (known && isSettled(known)) return known;
      if (clock.monotonicMs() < deadlineMs) return undefined;
      if ('unchecked' in state) throw new Error(state.unchecked);
      if (!known?.dispatchCount && !known?.lastAttempt) return 'waiting';
      return httpStatusOf(known) === 0 ? 'silent' : known;
    });

  /**
   * Creates a task, with retries, because a new queue may refuse tasks for a minute.
   * @returns false if the queue still refuses at the deadline
   */
  const createTask = async (queue: string, task: object, deadlineMs: number): Promise<boolean> => {
    for (; !isClosed && clock.monotonicMs() < deadlineMs; await pause(clock, 1_000))
      try {
        await admin.createTask(queue, task);
        return true;
      } catch (error) {
        const status = statusOf(error);
        const isMissing = status === grpcCode.notFound || status === grpcCode.failedPrecondition;
        if (!isMissing || !created.has(queue)) throw error;
      }
    return false;
  };

  const unchecked = (why: string, command?: string) => skipped('push URLs', why, command);

  /** Chooses the queue for test requests: the service's first queue, or else a temporary queue. */
  const openQueue = async (routes: readonly PushRoute[]): Promise<string | CheckResult> => {
    const [own] = runtime.config.delays.namedQueues;
    if (own !== undefined) {
      const held = await told(place, () => admin.queuePermissions(own, Object.keys(taskRoles)));
      const lacking = Object.entries(taskRoles).filter(
        ([permission]) => 'value' in held && !held.value.includes(permission),
      );
      if (lacking.length === 0) return own;
      return unchecked(
        `a probe is a task, and this account lacks ${lacking.map(([, role]) => `roles/${role}`).join(' and ')} on ${own}`,
        lacking.map(([, role]) => gcloud.grant(role, member, own)).join(' && '),
      );
    }
    const [region = 'us-central1'] = routes.flatMap(({ url }) => cloudRunOf(url)[1] ?? []);
    const queue = `projects/${place.projectId}/locations/${region}/queues/${run}-urls`;
    try {
      const retries = { maxAttempts: mostProbeAttempts, minBackoff: '1s' };
      await create(queue, () => admin.createQueue(queue, retries));
      return queue;
    } catch (error) {
      const why = `without TASK_QUEUES a probe needs a temporary queue, which requires the Cloud Tasks API and roles/cloudtasks.admin (${textOf(error)})`;
      return unchecked(
        why,
        isDisabledApi(textOf(error))
          ? gcloud.enableService('cloudtasks.googleapis.com')
          : gcloud.grant('cloudtasks.admin', member),
      );
    }
  };

  return {
    async probePushes(until: Until, { routes, notChecked }: Routes): Promise<CheckResult> {
      if (routes.length === 0)
        return notChecked.length > 0
          ? { notChecked }
          : unchecked('no subscription that was read pushes');
      if (runtime.config.lacksTasksEmulator)
        return unchecked('CLOUD_TASKS_EMULATOR_HOST is not set');
      // `place.timeoutMs` is half of the step's timeout, so this deadline is at three quarters.
      const deadlineMs = clock.monotonicMs() + 1.5 * place.timeoutMs;
      const queue = await openQueue(routes);
      if (typeof queue !== 'string') return merged([queue, { notChecked }]);
      const outcomes = routes.map(async (route): Promise<CheckResult> => {
        const name = `${queue}/tasks/${probeIdOf(run, route)}`;
        try {
          const task = { name, httpRequest: requestOf(route) };
          if ((await create(name, () => createTask(queue, task, deadlineMs))) === false)
            return decidePushProbe(place, route, 'waiting');
        } catch (error) {
          if (!/actAs/.test(textOf(error))) throw error;
          const { account } = route.token;
          const why = `a probe carries a token of ${account}, on which this account lacks roles/iam.serviceAccountUser`;
          const command = gcloud.grant('iam.serviceAccountUser', member, account);
          return skipped(`push URL of ${route.subscription}`, why, command);
        }
        return decidePushProbe(place, route, await resultOf(until, name, deadlineMs));
      });
      return merged([...(await Promise.all(outcomes)), { notChecked }]);
    },

    /**
     * Sends a test task to learn why the service that publishes due messages refuses tasks.
     * @returns the HTTP status of the response, if there is a response and it is not a success
     */
    async askRelease(until: Until, release: ReleaseTarget, queue: string) {
      const id = probeIdOf(run, { kind: 'release' });
      const name = `${queue}/tasks/${id}`;
      // The body is harmless if the service accepts the task after all: a wake-up only runs work
      // that is due anyway.
      const body = Buffer.from(JSON.stringify({ ptkWake: 1, subscription: run, v: 2 }));
      const scheduler = runtime.tasks.schedulerFor(release);
      await create(name, () =>
        scheduler.schedule({ queue, id, scheduledForMs: clock.nowMs(), body }),
      );
      const result = await resultOf(until, name, clock.monotonicMs() + place.timeoutMs);
      return typeof result === 'string' ? undefined : httpStatusOf(result);
    },

    /**
     * Waits for the calls in flight. @returns the names of the resources that may have been created
     */
    async close(): Promise<readonly string[]> {
      isClosed = true;
      await Promise.allSettled(creating);
      return [...created];
    },
  };
}
