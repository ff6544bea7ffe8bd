import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { setTimeout as passed } from 'node:timers/promises';
import { post } from '../../../test/support/processes/deployables.ts';
import { freePort } from '../../scripts/servers/processes.ts';

const root = join(import.meta.dirname, '../../..');
/**
 * The copy of the framework that the function imports. Another copy would not know the function.
 */
const frameworkOf = (source: string) =>
  join(dirname(createRequire(source).resolve('@google-cloud/functions-framework')), 'main.js');

/** The elapsed time and CPU time of a process, from its start until it was ready. */
export type Start = { readonly ms: number; readonly cpuMs: number };

export type Environment = Readonly<Record<string, string>>;

/**
 * An environment without a compile cache or this process's settings, as for the first run of a
 * program after a boot.
 */
const environment = (own: Environment) => ({
  PATH: process.env.PATH,
  HOME: process.env.HOME,
  METADATA_SERVER_DETECTION: 'none',
  ...own,
});

/** Code that prints the elapsed time and CPU time of its process, without loading `console`. */
const printUsageCode = `const { user, system } = process.cpuUsage();
process.getBuiltinModule('node:fs').writeSync(1, JSON.stringify({ ms: performance.now(), cpuMs: (user + system) / 1_000 }) + '\\n');`;

/** Node's arguments and the variables of a server that listens at `PORT`. */
export type ServerPlan = { readonly args: readonly string[]; readonly env: Environment };
/** A POST request, and the status that means success. */
export type Call = {
  readonly path: string;
  readonly headers: Environment;
  readonly body: object;
  readonly status: number;
};

export type Server = {
  readonly port: number;
  /**
   * The elapsed time and CPU time since the process started.
   * @throws if the process has logged a warning, because an ack alone could also mean a dead letter
   */
  taken(): Promise<Start>;
  stop(signal?: NodeJS.Signals): Promise<void>;
};

export const inFramework = (target: string, source: string, env: Environment): ServerPlan => ({
  args: [frameworkOf(source), `--source=${source}`],
  env: { FUNCTION_TARGET: target, ...env },
});

export const pushOf = (body: object): Call => ({ path: '/', headers: {}, body, status: 204 });

/** Starts a server, and resolves once it has accepted a first call. */
export async function startServer(
  { args, env }: ServerPlan,
  { path, headers, body, status }: Call,
): Promise<Server> {
  const port = await freePort();
  const onSignal = `data:text/javascript,${encodeURIComponent(`process.on('SIGUSR2', () => {${printUsageCode}});`)}`;
  const options = {
    cwd: root,
    env: environment({ PORT: String(port), ...env }),
    stdio: outputOnly,
  };
  const child = spawn(process.execPath, ['--import', onSignal, ...args], options);
  const [told, ended] = [usageReaderOf(child), once(child, 'close')];
  const stop = async (signal: NodeJS.Signals = 'SIGKILL') => {
    child.kill(signal);
    await ended;
  };
  try {
    while (child.exitCode === null && child.signalCode === null && !(await isListening(port)))
      await passed(askAgainMs);
    const answered = await post(`http://127.0.0.1:${port}${path}`, body, { headers }).catch(
      () => 'nothing',
    );
    if (answered !== status)
      throw new Error(`${args.join(' ')} answered ${answered} to its first call`);
  } catch (error) {
    await stop();
    throw error;
  }
  const taken = () => {
    child.kill('SIGUSR2');
    return told();
  };
  return { port, taken, stop };
}

/** The elapsed time and CPU time of a server, from its start to its first response. */
export async function startOnce(plan: ServerPlan, call: Call): Promise<Start> {
  const { taken, stop } = await startServer(plan, call);
  return taken().finally(stop);
}

const outputOnly: ['ignore', 'pipe', 'inherit'] = ['ignore', 'pipe', 'inherit'];
const askAgainMs = 3;

/** Does not use `fetch`, whose failed attempts would cost enough CPU to slow the measured start. */
function isListening(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1');
  return once(socket, 'connect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}

/** Reads the output of a process. The returned function waits for the next usage report. */
function usageReaderOf(child: ChildProcessByStdio<null, Readable, null>): () => Promise<Start> {
  const failure = Promise.withResolvers<never>();
  failure.promise.catch(() => {});
  let next = Promise.withResolvers<Start>();
  createInterface({ input: child.stdout }).on('line', (line) => {
    if (/^\{"severity":"(WARNING|ERROR)"/.test(line))
      failure.reject(new Error(`a process logged ${line}`));
    if (line.startsWith('{"ms":')) next.resolve(JSON.parse(line));
  });
  child.once('error', failure.reject);
  child.once('close', (code) =>
    failure.reject(new Error(`a process ended with ${code} before it was measured`)),
  );
  return () => {
    next = Promise.withResolvers();
    return Promise.race([failure.promise, next.promise]);
  };
}
