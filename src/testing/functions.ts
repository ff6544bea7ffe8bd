import { isManual } from '../emulator/core/time.ts';
import type { Emulator } from '../emulator/server.ts';
import { lineLog } from '../runtime/context/log.ts';
import { serveOnLoopback } from '../runtime/context/loopback-server.ts';
import type { Handler } from '../shared/core/delivery.ts';
import { logFailure } from '../shared/core/log-failure.ts';
import type { Log } from '../shared/core/ports.ts';
import { system, waitAtMost } from '../shared/core/time.ts';
import { chainTo, nameRoutes, type RouteFlag } from '../stack/decide-names.ts';
import { hostDeployables } from '../stack/deployables.ts';
import type { FunctionsOptions, Service } from './decide-functions.ts';

export type RunningFunctions = { readonly queues: readonly string[]; stop(): Promise<void> };

/** How long an advance waits for a call of the service that began before it. */
const callMs = 2_000;

/** Runs the deployables of `dev` for one test, on the emulator's clock. */
export async function startFunctions(
  { chain, routes = {} }: FunctionsOptions,
  emulator: Emulator,
  project: string,
  log: Log = lineLog((text) => process.stderr.write(text), 'warn'),
): Promise<RunningFunctions> {
  const closers: (() => unknown)[] = [];
  const stop = async () => {
    for (const close of closers.splice(0).toReversed()) await close();
  };
  const urlOf = async (service: Service) => {
    if (typeof service === 'string') return service;
    const server = await serveOnLoopback(async (request, response) => {
      try {
        await service(request, response);
      } catch (error) {
        logFailure(log, 'warn', 'the service threw, so its response is 500')(error);
        if (response.headersSent) response.destroy();
        else response.writeHead(500).end();
      }
    });
    closers.push(server.close);
    return server.url;
  };
  const calls = new Set<Promise<unknown>>();
  const watch =
    (_: unknown, handle: Handler): Handler =>
    (message, context) => {
      const call = handle(message, context);
      calls.add(call);
      return call.finally(() => calls.delete(call));
    };

  try {
    const flags: RouteFlag[] = chain === undefined ? [] : [chainTo(await urlOf(chain))];
    for (const [topic, service] of Object.entries(routes))
      flags.push({ topic, url: await urlOf(service) });
    // The relay must read the database that the test's publishers use.
    const { FIRESTORE_DATABASE, COLLECTION_PREFIX } = process.env;
    const host = await hostDeployables(
      { project, routes: nameRoutes(flags, []) },
      { emulator, env: { FIRESTORE_DATABASE, COLLECTION_PREFIX }, log, watch },
    );
    closers.push(host.stop);
    // One scheduled call at the end of an advance stands for all of them, which keeps a long
    // advance short. It precedes the waits of the runtimes, which then cover what it has started.
    if (isManual(emulator.time))
      closers.push(
        emulator.time.waitFor(() => async (step) => {
          if (step === 'start') await waitAtMost(system.clock, callMs, Promise.allSettled(calls));
          if (step !== 'end') return;
          const failed = logFailure(log, 'warn', 'scheduled job failed');
          await Promise.all(host.jobs.map((job) => job().catch(failed)));
        }),
      );
    for (const runtime of host.runtimes) runtime.joinSettling();
    host.serveTasks();
    return { queues: host.resources.queues.map(({ name }) => name), stop };
  } catch (error) {
    await stop();
    throw error;
  }
}
