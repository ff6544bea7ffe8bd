import { consoleRoutes } from '../../console/emulator.ts';
import { createPushLimits } from '../../emulator/pubsub/push-limits.ts';
import { startEmulator } from '../../emulator/server.ts';
import { lineLog, terminalLog } from '../../runtime/context/log.ts';
import type { Environment } from '../../shared/core/options.ts';
import type { Log } from '../../shared/core/ports.ts';
import { portsOf, saveVariables } from '../command-line/emulator-flags.ts';
import type { Invocation } from '../command-line/invocation.ts';
import { project } from './decide-deployment.ts';
import { clientVariables, isKept } from './decide-environment.ts';
import { parseRoutes, shownUrl } from './decide-routes.ts';
import { consoleUrlOf, type DevEvent, eventLine, readyLines } from './lines.ts';
import { continueRoutes } from './saved-routes.ts';
import { deployStack } from './stack.ts';

/** Runs the emulator, the deployables and the console until SIGINT, SIGTERM or `POST /shutdown`. */
export async function runDev(
  { flags }: Invocation<'dev'>,
  environment: Environment,
  print: (line: string) => void,
): Promise<void> {
  const { json, 'data-dir': dataDir } = flags;
  const ports = portsOf(flags);
  const given = parseRoutes(flags.route, ports);
  // The listeners stay, because npx forwards a Ctrl-C that this process has received already.
  const signalled = new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve));
  const pushLimits = createPushLimits();
  const options = { ports, ...(dataDir !== undefined && { dataDir }) };
  const emulator = await startEmulator(options, consoleRoutes(), pushLimits).catch(
    (error: Error) => {
      const [service] =
        Object.entries(ports).find(([, port]) => error.message === `port ${port} is in use`) ?? [];
      throw service ? new Error(`${error.message}; --${service}-port 0 picks a free port`) : error;
    },
  );
  try {
    const env = clientVariables(emulator.env, environment);
    replaceEnvironment(env);
    const routes = continueRoutes(given, dataDir);
    if (dataDir !== undefined) saveVariables(dataDir, env);
    const log = warningLog(json, signalled);
    const report = (event: DevEvent) =>
      print(json ? JSON.stringify(event) : eventLine(event, new Date()));
    const stack = await deployStack({ emulator, pushLimits, env, routes, log, report });
    const active = routes.filter(({ isActive }) => isActive);
    if (json) print(JSON.stringify({ dev: { project, env, console: consoleUrlOf(env) } }));
    else for (const line of readyLines(env, active)) print(line);
    for (const { name, topic, url } of routes.filter(({ isActive }) => !isActive))
      log.warn(
        { route: name, topic, url: shownUrl(url) },
        'the data folder has a route that was not given; its messages wait until you pass its --route again',
      );
    stack.run();
    await Promise.race([signalled.then(stack.stop), emulator.closed]);
  } finally {
    await emulator.close();
  }
}

function replaceEnvironment(env: Environment): void {
  for (const name of Object.keys(process.env)) if (!isKept(name)) delete process.env[name];
  // With NODE_USE_ENV_PROXY, `fetch` has read its proxy already.
  Object.assign(process.env, env, { no_proxy: 'localhost,127.0.0.1,[::1]' });
}

/**
 * The deployables' warnings and errors. A failed sink call has its own line, and work that a stop
 * interrupts is expected: the next run repeats it.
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
