import express from 'express';
import { createApp } from '../../appengine/app.ts';
import { assembleDelay } from '../../functions/delay.ts';
import { httpFunction } from '../../functions/http.ts';
import { withProbes } from '../../functions/probes.ts';
import type { PushService } from '../../functions/push-service.ts';
import { releaseService } from '../../functions/release.ts';
import { loadSink } from '../../functions/sink.ts';
import { assembleWithSink } from '../../functions/targets.ts';
import { refusalOf } from '../emulator/callers.ts';
import type { Emulator } from '../emulator/server.ts';
import { configOf } from '../runtime/config/config.ts';
import type { Deployable } from '../runtime/config/settings.ts';
import { serveOnLoopback } from '../runtime/context/loopback-server.ts';
import { type OpenRuntime, openRuntime } from '../runtime/open.ts';
import type { Handler } from '../shared/core/delivery.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log } from '../shared/core/ports.ts';
import { allEnded } from '../shared/execution/scheduling/request-driver.ts';
import {
  appEngineSettings,
  type Deployment,
  functionsOf,
  type LocalFunction,
  releasedQueuesOf,
  resourcesOf,
} from './decide-deployment.ts';
import type { Route } from './decide-names.ts';
import { createResources } from './resources.ts';

type HostParts = {
  readonly emulator: Emulator;
  /** Variables that all deployables get, beside those of the emulator. */
  readonly env?: Environment;
  readonly log: Log;
  /** Whether the named function may process the messages that it has stored for later. */
  readonly isOpen?: (name: string) => boolean;
  /** Wraps the client that calls a route's URL. */
  readonly watch: (route: Route, call: Handler) => Handler;
};

/**
 * Creates the topics, subscriptions and queues of a deployment on an emulator, and hosts its
 * functions and App Engine app in this process, so that Google's clients load only once. One server
 * hosts each function at `/NAME`, and the app at `/`.
 */
export async function hostDeployables(
  deployment: Deployment,
  { emulator, env: shared, log, isOpen = () => true, watch }: HostParts,
) {
  const env = { ...shared, ...emulator.env, GOOGLE_CLOUD_PROJECT: deployment.project };
  const app = express();
  const server = await serveOnLoopback(async (request, response) => {
    const refusal = refusalOf(request, [], () => 'call this server by its IP address');
    if (refusal === undefined) app(request, response);
    else response.writeHead(403).end(refusal);
  });
  const resources = resourcesOf(deployment, server.url);
  const runtimes: OpenRuntime[] = [];
  let flushLateness: (() => Promise<unknown>) | undefined;

  const open = (deployable: Deployable, settings: Environment) => {
    const config = configOf(deployable, { ...env, ...settings }, { isOnlyInstance: true });
    const runtime = openRuntime(config, { log, emulator });
    runtimes.push(runtime);
    return runtime;
  };
  const assemble = async ({ kind, settings, route }: LocalFunction): Promise<PushService> => {
    const runtime = open(kind, settings);
    if (kind === 'delay') return assembleDelay(runtime);
    // The caller has decided which hosts may be called over plain HTTP.
    const loaded = await loadSink(runtime, '', { allowsPlainHttp: true });
    const sink = route ? { handle: watch(route, loaded.handle as Handler) } : loaded;
    const service = await assembleWithSink(kind, runtime, sink);
    // Wait until the function has recorded itself in the database, where other commands look for it.
    await runtime.registration.renewed();
    return service;
  };
  /** @returns the function's scheduled jobs */
  const startFunction = async (local: LocalFunction) => {
    const { kind, name, settings } = local;
    const service = await assemble(local);
    const handle = withProbes(kind, settings, httpFunction(service));
    app.use(`/${name}`, async (request, response) => {
      // While the function may not process stored messages, drop the tasks that would wake it. Its
      // periodic sweep creates new tasks once it may run again.
      if ('x-cloudtasks-queuename' in request.headers && !isOpen(name)) response.status(204).end();
      else await handle(request, response);
    });
    // A function without a queue stores no work, and has no schedule.
    return Object.entries((settings.TASK_QUEUES && service.commands) || {}).map(
      ([path, run]) =>
        async () =>
          (path !== '/sweep' || isOpen(name)) && run(),
    );
  };
  const startAppEngine = async () => {
    const runtime = open('appengine', appEngineSettings(deployment));
    const { flush, ...service } = await releaseService(runtime);
    flushLateness = flush;
    app.use(createApp(service));
    return [];
  };
  const stop = async () => {
    emulator.tasks.leaveAppEngine(server.url);
    await flushLateness?.();
    await allEnded(runtimes.map((runtime) => runtime.close())).finally(server.close);
  };
  const start = async () => {
    await createResources(env, resources);
    const active = functionsOf(deployment).filter(({ isActive }) => isActive);
    return allEnded([...active.map(startFunction), startAppEngine()]);
  };
  const jobs = await start().catch(async (error: unknown) => {
    await stop();
    throw error;
  });

  return {
    resources,
    runtimes: runtimes as readonly OpenRuntime[],
    /** What Cloud Scheduler would call. */
    jobs: jobs.flat(),
    /**
     * Lets the App Engine app take tasks. It is a standby, so that a user's program that handles
     * tasks of these queues gets them first. Its delayed messages may be in another database.
     */
    serveTasks(): void {
      const queues = releasedQueuesOf(deployment.project);
      emulator.tasks.serveAppEngine(server.url, { queues, service: '', standby: true });
    },
    /**
     * Waits a few seconds for the HTTP requests that are delivering messages to the user's service,
     * and stores their results.
     */
    stop,
  };
}
