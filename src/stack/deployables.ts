import express from 'express';
import { createApp } from '../../appengine/app.ts';
import { assembleDelay } from '../../functions/delay.ts';
import { httpFunction } from '../../functions/http.ts';
import { withProbes } from '../../functions/probes.ts';
import type { PushService } from '../../functions/push-service.ts';
import { releaseService } from '../../functions/release.ts';
import { assembleRoute } from '../../functions/route.ts';
import { loadSink } from '../../functions/sink.ts';
import type { LoadedSink } from '../../functions/sink-service.ts';
import { refusalOf } from '../emulator/callers.ts';
import { configOf } from '../runtime/config/config.ts';
import type { Deployable } from '../runtime/config/settings.ts';
import { serveOnLoopback } from '../runtime/context/loopback-server.ts';
import { openRuntime } from '../runtime/open.ts';
import type { Environment } from '../shared/core/options.ts';
import type { Log } from '../shared/core/ports.ts';
import { appEngineSettings, delay, delaySettings, routeSettings } from './decide-deployment.ts';
import type { Route } from './decide-names.ts';

type HostParts = {
  readonly env: Environment;
  readonly log: Log;
  /** Whether the named function may process the messages that it has stored for later. */
  readonly isOpen: (name: string) => boolean;
  /** Wraps the client that calls a route's URL. */
  readonly watch: (route: Route, sink: LoadedSink) => LoadedSink;
};

/**
 * Hosts the toolkit's functions and its App Engine app in this process, so that Google's clients
 * load only once. One server hosts each function at `/NAME`, and the app at `/`.
 */
export async function hostDeployables({ env, log, isOpen, watch }: HostParts) {
  const app = express();
  const server = await serveOnLoopback(async (request, response) => {
    const refusal = refusalOf(request, [], () => 'call this server by its IP address');
    if (refusal === undefined) app(request, response);
    else response.writeHead(403).end(refusal);
  });
  const closers: (() => Promise<unknown>)[] = [];
  const open = (deployable: Deployable, settings: Environment) =>
    openRuntime(configOf(deployable, { ...env, ...settings }, { isOnlyInstance: true }), { log });

  /** @returns the function's scheduled jobs */
  const mount = (kind: Deployable, name: string, service: PushService) => {
    const handle = withProbes(kind, { SUBSCRIPTION: name }, httpFunction(service));
    app.use(`/${name}`, async (request, response) => {
      // While the function may not process stored messages, drop the tasks that would wake it. Its
      // periodic sweep creates new tasks once it may run again.
      if ('x-cloudtasks-queuename' in request.headers && !isOpen(name)) response.status(204).end();
      else await handle(request, response);
    });
    return Object.entries(service.commands ?? {}).map(
      ([path, run]) =>
        async () =>
          (path !== '/sweep' || isOpen(name)) && run(),
    );
  };
  const startRoute = async (route: Route) => {
    const runtime = open('route', routeSettings(route));
    closers.push(runtime.close);
    // `parseRoutes` has decided which hosts may be called over plain HTTP.
    const loaded = await loadSink(runtime, '', { allowsPlainHttp: true });
    const sink = watch(route, loaded);
    const service = await assembleRoute(runtime, sink);
    // Wait until the route has recorded itself in the database, where other commands look for it.
    await runtime.registration.renewed();
    return mount('route', route.name, service);
  };
  const startDelay = async (routes: readonly Route[]) => {
    const runtime = open('delay', delaySettings(routes));
    return mount('delay', delay.name, await assembleDelay(runtime));
  };
  const startAppEngine = async (routes: readonly Route[]) => {
    const runtime = open('appengine', appEngineSettings(routes));
    const { flush, ...service } = await releaseService(runtime);
    closers.push(flush);
    app.use(createApp(service));
    return [];
  };

  return {
    origin: server.url,
    /**
     * Starts the functions and the App Engine app. Their topics and queues must already exist.
     * @returns the jobs to run on a schedule
     */
    async start(routes: readonly Route[]) {
      const active = routes.filter(({ isActive }) => isActive);
      const starting = [...active.map(startRoute), startDelay(routes), startAppEngine(routes)];
      return (await Promise.all(starting)).flat();
    },
    /**
     * Waits a few seconds for the HTTP requests that are delivering messages to the user's service,
     * and stores their results.
     */
    async stop(): Promise<void> {
      await Promise.all(closers.map((close) => close()));
      await server.close();
    },
  };
}
