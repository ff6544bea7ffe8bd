import { calendar } from '../shared/calendar.ts';
import { invalid, textOf } from '../shared/core/errors.ts';
import { lazy } from '../shared/core/lazy.ts';
import { hash } from '../shared/core/message.ts';
import { readOptions } from '../shared/core/options.ts';
import { createDelays } from '../shared/delay/client.ts';
import type { ReleaseParts } from '../shared/delay/dispatch.ts';
import { createMissingTasks } from '../shared/delay/missing-tasks.ts';
import { delayOptions } from '../shared/delay/options.ts';
import { createRelease } from '../shared/delay/release.ts';
import { createRepair } from '../shared/delay/repair.ts';
import { createDelayStatus } from '../shared/delay/status.ts';
import type { ReleaseTarget } from '../shared/delay/tasks.ts';
import { createDelaysWithin } from '../shared/delay/transactional.ts';
import { oidcVerifier } from '../shared/google/oidc.ts';
import type { Config } from './config.ts';
import type { Context } from './context.ts';
import { deadLettersOf } from './dead-letters.ts';
import { type ReleaseListener, type ReleaseServer, releaseListener, serveReleases } from './release-server.ts';
import { createTaskCalls, type TaskCallsParts } from './task-calls.ts';

export type DelayParts<Transaction> = ReturnType<typeof createDelayParts<Transaction>>;
export type DelayCommands = Awaited<ReturnType<DelayParts<unknown>['commands']>>;

/** Everything about delayed messages: scheduling, changing and releasing them. */
export function createDelayParts<Transaction>(context: Context<Transaction>) {
  const { config, publisher, tasks, resources, system, log, meter } = context;
  const { queues, drainingQueues, finalTopic, targets } = config.delays;
  const releasedQueues = [...queues, ...drainingQueues];

  /** What each part of the delay feature takes. @throws INVALID_SETTINGS */
  const services = lazy(async () => {
    const options = readOptions(delayOptions, {}, config.tuning);
    const { delays: ledger, payloads, lateness, location } = await context.store();
    const release = releaseTargetOf(config, location);
    const scheduler = tasks.schedulerFor(release);
    return { publisher, finalTopic, targets, queues, scheduler, release, ledger, payloads, lateness, calendar, options, system, log };
  });

  /** What answers the calls of due tasks. */
  const taskCalls = async (more?: Pick<ReleaseParts, 'onPublished'>): Promise<TaskCallsParts> => {
    const [parts, store] = await Promise.all([services(), context.records()]);
    const release = createRelease({ ...parts, ...more, store, meter, deadLetters: deadLettersOf(context) });
    return { release, queues: releasedQueues, verify: verifierOf(config), log, meter };
  };

  const serve = async (listener: ReleaseListener, standby: boolean) => {
    const { release } = await services();
    return serveReleases(context, listener, { queues: releasedQueues, service: 'url' in release ? '' : (release.service ?? ''), standby });
  };

  /** Works from the marks alone, so it checks no queue and loads no client until a task is missing. */
  const missingTasks = lazy(async () => {
    const { delays: ledger, delayTransactions: transactions, location } = await context.store();
    return createMissingTasks({
      ...{ ledger, transactions, publisher, queues: releasedQueues, system, log, own: context.ownWrites },
      release: releaseTargetOf(config, location),
      schedulerFor: config.delays.mayCreateTasks ? (release) => tasks.schedulerFor(release) : undefined,
      storeTimeoutMs: readOptions(delayOptions, {}, config.tuning).storeTimeoutMs,
    });
  });

  /** For a program that delays messages itself. After a failure the next call tries again: a missing queue may exist by then. */
  const open = lazy(async () => {
    if (config.isLocal && !config.emulators.tasks)
      throw invalid('Pub/Sub is an emulator and Cloud Tasks is not, so nothing can be delayed: set CLOUD_TASKS_EMULATOR_HOST');
    if (queues.length === 0)
      throw invalid(
        'a delayed message needs a queue of Cloud Tasks: give connect queues, or set TASK_QUEUES (`terraform output task_queues`)',
      );
    // A client that cannot be loaded must fail the publish, and not leave its message without a task.
    const [parts] = await Promise.all([services(), tasks.load()]);
    await Promise.all(queues.map(resources.queue));
    const transactional = createDelaysWithin({
      ...parts,
      transactions: (await context.store()).delayTransactions,
      storeTimeoutMs: parts.options.storeTimeoutMs,
    });
    const listener = releaseListener(createTaskCalls(await taskCalls()));
    const server = config.isLocal ? await serve(listener, false) : undefined;
    return { transactional, listener, server, client: createDelays(parts) };
  });
  const release: ReleaseListener = async (request, response) => (await open()).listener(request, response);

  let standby: Promise<ReleaseServer | undefined> | undefined;
  return {
    services,
    taskCalls,
    release,
    missingTasks,
    /** For operators. Unlike `client` it checks no queue, and starts nothing. */
    async commands() {
      const parts = await services();
      return { ...createDelays(parts), status: createDelayStatus(parts), repair: createRepair(parts) };
    },
    client: async () => (await open()).client,
    transactional: async () => (await open()).transactional,
    /** On an emulator a subscriber releases the delayed messages of publishers that have ended. Subscribing does not wait for that. */
    standBy(): void {
      if (!config.isLocal || !config.emulators.tasks || !config.relays) return;
      standby ??= serve(release, true).catch((error: unknown) => {
        log.warn({ reason: textOf(error) }, 'this process does not release the delayed messages of other processes');
        return undefined;
      });
    },
    async close(): Promise<void> {
      // First, because a task that reaches this server opens the rest.
      await (await standby)?.close();
      await (await open.opened())?.server?.close();
    },
  };
}

/**
 * On an emulator, programs with different ledgers share a queue by default. So each ledger but the default one gets an App Engine service of its own:
 * a release that does not have a task's entry would make the task a dead letter.
 */
function releaseTargetOf({ delays: { release }, isLocal }: Config, location: string): ReleaseTarget {
  if (!isLocal || 'url' in release || release.service || location === '(default)/') return release;
  return { service: `ptk-${hash(location).slice(0, 12)}` };
}

/** Who may call the release: on an emulator any task, on App Engine a task with its own headers, elsewhere a task with a token. */
function verifierOf({ delays: { release, isOnAppEngine, certsUrl }, isLocal }: Config): TaskCallsParts['verify'] {
  if (isLocal) return undefined;
  if ('url' in release) return oidcVerifier({ audience: release.url, account: release.account, certsUrl });
  if (isOnAppEngine) return undefined;
  return async () => {
    throw new Error('release outside of App Engine needs to know who may call it: give connect release: { url, account }');
  };
}
