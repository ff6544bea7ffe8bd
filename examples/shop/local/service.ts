import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import waitFor from 'p-wait-for';
import { freePort } from '../../../tools/scripts/servers/processes.ts';
import type { Backend, LoadBalancer } from './load-balancer.ts';

export type ServicePlan = {
  /** The service is the file NAME.mjs. */
  readonly name: string;
  readonly count: number;
  readonly env: (instance: string) => Readonly<Record<string, string>>;
  /** For a Cloud Run service. A worker has none, and prints `ready` instead. */
  readonly balancer?: LoadBalancer;
  readonly onLine: (instance: string, line: string) => void;
};

export type Instance = Backend & {
  readonly name: string;
  readonly folder: string;
  readonly child: ChildProcess;
  /** Resolves to the exit code or the signal. */
  readonly ended: Promise<number | string | null>;
  isReady: boolean;
};

export const ignoredSigterm = 'SIGKILL after it ignored SIGTERM';

const children = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});

/** Runs the processes of one service, and replaces those that die, as a platform does. */
export function createService({ name, count, env, balancer, onLine }: ServicePlan) {
  const instances = new Set<Instance>();
  /** How the processes ended that were not asked to stop, or did not stop cleanly. */
  const deaths: (number | string | null)[] = [];
  const hung = new WeakSet<Instance>();
  let started = 0;

  /** @param folder holds the service's file, and resolves its imports */
  async function launch(folder: string, overrides = {}): Promise<Instance> {
    const [port, id] = [await freePort(), `${name}-${++started}`];
    const { PATH, NODE_COMPILE_CACHE } = process.env;
    const platform = balancer && { K_SERVICE: name, HOST: '127.0.0.1', PORT: String(port) };
    const child = spawn(process.execPath, [`${name}.mjs`], {
      cwd: folder,
      env: { PATH, NODE_COMPILE_CACHE, ...platform, ...env(id), ...overrides },
      // Ctrl-C must reach only the parent, which then stops the services in order.
      detached: true,
    });
    const ended: Instance['ended'] = new Promise((resolve) =>
      child.once('close', (code, signal) => resolve(code ?? signal)),
    );
    const instance: Instance = { name: id, folder, child, port, ended, isReady: false };
    children.add(child);
    instances.add(instance);
    let [isUp, lastLines] = [false, [] as string[]];
    for (const input of [child.stdout, child.stderr])
      createInterface({ input }).on('line', (line) => {
        lastLines = [...lastLines.slice(-20), line];
        if (line === 'ready') isUp = true;
        else onLine(id, line);
      });
    void ended.then((how) => {
      children.delete(child);
      balancer?.backends.delete(instance);
      const isUnasked = instances.delete(instance);
      if (hung.has(instance)) deaths.push(ignoredSigterm);
      else if (isUnasked || how !== 0) deaths.push(how);
      // A process that fails at startup is reported below.
      if (isUnasked && (isUp || how === 'SIGKILL')) void launch(folder, overrides);
    });
    await waitFor(
      async () => {
        if (child.exitCode) throw new Error(`${id} did not start:\n${lastLines.join('\n')}`);
        if (balancer) isUp = await isListening(port);
        return isUp || !instances.has(instance);
      },
      { interval: 250 },
    );
    instance.isReady = instances.has(instance);
    if (instance.isReady) balancer?.backends.add(instance);
    return instance;
  }

  /** Sends SIGTERM, and SIGKILL if the process is still there after a minute. */
  async function retire(instance: Instance): Promise<void> {
    instances.delete(instance);
    balancer?.backends.delete(instance);
    instance.child.kill('SIGTERM');
    const timer = setTimeout(() => {
      hung.add(instance);
      instance.child.kill('SIGKILL');
    }, 60_000);
    await instance.ended;
    clearTimeout(timer);
  }

  return {
    name,
    count,
    deaths,
    instances: () => [...instances],
    launch,
    retire,
    start: (folder: string, overrides = {}) =>
      Promise.all(Array.from({ length: count }, () => launch(folder, overrides))),
    stop: () => Promise.all([...instances].map(retire)),
  };
}

export type Service = ReturnType<typeof createService>;

const isListening = (port: number) =>
  fetch(`http://127.0.0.1:${port}/`).then(
    (response) => response.text().then(() => true),
    () => false,
  );
