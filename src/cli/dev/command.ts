import { createPushLimits } from '../../emulator/pubsub/push-limits.ts';
import { startEmulator } from '../../emulator/server.ts';
import { lineLog, terminalLog } from '../../runtime/context/log.ts';
import type { Environment } from '../../shared/core/options.ts';
import type { Log } from '../../shared/core/ports.ts';
import { delay, type Route } from '../../stack/decide-names.ts';
import { portsOf, saveVariables } from '../command-line/emulator-flags.ts';
import type { Context, Invocation } from '../command-line/invocation.ts';
import {
  clientVariables,
  directHosts,
  isKept,
  project,
  redisSettings,
} from './decide-environment.ts';
import { hostAdvice, parseHost } from './decide-host.ts';
import { mayHideList, parseRoutes, shownUrl } from './decide-routes.ts';
import { consoleUrlOf, type DevEvent, eventLine, readyLines } from './lines.ts';
import { localConsoleRoutes } from './local-console.ts';
import { checkRedisConnection } from './redis.ts';
import { continueKeyPrefix, continueRoutes } from './saved-routes.ts';
import { deployStack } from './stack.ts';

/**
 * Runs `dev` until SIGINT, SIGTERM or `POST /shutdown`: the emulator, the console, and local copies
 * of the toolkit's Cloud Run functions and App Engine app.
 */
export async function runDev(
  { flags }: Invocation<'dev'>,
  { environment, print }: Context,
): Promise<void> {
  const { json, 'data-dir': dataDir } = flags;
  const ports = portsOf(flags);
  const host = parseHost(flags.host);
  const given = parseRoutes(flags, ports, host);
  // The listeners are never removed, because npx forwards a Ctrl-C that has already arrived here.
  const signalled = new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve));
  const pushLimits = createPushLimits();
  const options = {
    ports,
    ...(host !== undefined && { host }),
    ...(dataDir !== undefined && { dataDir }),
  };
  const emulator = await startEmulator(options, localConsoleRoutes(), pushLimits, hostAdvice).catch(
    (error: Error) => {
      const [service] =
        Object.entries(ports).find(([, port]) => error.message === `port ${port} is in use`) ?? [];
      throw service ? new Error(`${error.message}; --${service}-port 0 picks a free port`) : error;
    },
  );
  try {
    const env = clientVariables(emulator.env, environment);
    const redis =
      flags.chain === undefined
        ? undefined
        : redisSettings(environment, continueKeyPrefix(dataDir));
    replaceEnvironment(env, directHosts(env, given));
    const routes = continueRoutes(given, dataDir);
    if (dataDir !== undefined) saveVariables(dataDir, env);
    const log = warningLog(json, signalled);
    if (host !== undefined)
      log.warn(
        { host },
        'dev has no authentication; anyone who can reach this address can read and change all data, and make dev send requests',
      );
    if (redis) await checkRedisConnection(redis, log);
    const report = (event: DevEvent) =>
      print(json ? JSON.stringify(event) : eventLine(event, new Date()));
    const stack = await deployStack(
      { project, routes, redis },
      { emulator, pushLimits, env, log, report },
    );
    const active = routes.filter(({ isActive }) => isActive);
    const chain = flags.chain && { topic: delay.topic, redisPrefix: redis?.COLLECTION_PREFIX };
    if (json) print(JSON.stringify({ dev: { project, env, console: consoleUrlOf(env), chain } }));
    else for (const line of readyLines(env, active, host, redis)) print(line);
    warnOfRoutes(routes, log);
    stack.run();
    await Promise.race([signalled.then(stack.stop), emulator.closed]);
  } finally {
    await emulator.close();
  }
}

function warnOfRoutes(routes: readonly Route[], log: Log): void {
  for (const { name, topic, url, isActive, isChain } of routes) {
    const fields = { route: name, topic, url: shownUrl(url) };
    if (!isActive)
      log.warn(
        fields,
        `the data folder has ${isChain ? 'a chain' : 'a route'} that was not given; its messages wait until you pass its ${isChain ? '--chain' : '--route'} again`,
      );
    else if (mayHideList(url))
      log.warn(
        fields,
        'another URL follows a separator in the query, and is sent as part of it; if you meant two routes, repeat --route',
      );
  }
}

function replaceEnvironment(env: Environment, noProxy: string): void {
  for (const name of Object.keys(process.env)) if (!isKept(name)) delete process.env[name];
  // With NODE_USE_ENV_PROXY, the HTTP clients have already read the proxy variables, so deleting
  // those has no effect. Only `no_proxy` can still exempt hosts.
  Object.assign(process.env, env, { no_proxy: noProxy });
}

/**
 * The log for warnings and errors of the hosted functions. Omits failed calls to a route's URL,
 * which have their own output line, and work that a shutdown interrupts, which the next run
 * repeats.
 */
function warningLog(isJson: boolean, stopping: Promise<unknown>): Log {
  const log = (isJson ? lineLog : terminalLog)((text) => process.stderr.write(text), 'warn');
  let isStopping = false;
  void stopping.then(() => (isStopping = true));
  return {
    ...log,
    error(fields, text) {
      if (!isStopping) log.error(fields, text);
    },
    warn(fields, text) {
      if (!isStopping && text !== 'handler failed') log.warn(fields, text);
    },
  };
}
