import { fileURLToPath } from 'node:url';
import { onTestFailed, onTestFinished } from 'vitest';
import { startNode } from '../support/processes/node-process.ts';
import type { Settings } from './hanging-worker-main.ts';
import type { Receiver } from './load-balancer.ts';

const main = fileURLToPath(new URL('./hanging-worker-main.ts', import.meta.url));

/** Starts a process whose handler never returns, and resolves once it has subscribed. */
export async function startHangingWorker(settings: Settings) {
  const started: string[] = [];
  const output: string[] = [];
  const ready = Promise.withResolvers<string>();
  const { child, ended } = startNode(
    { args: [main, JSON.stringify(settings)], env: { METADATA_SERVER_DETECTION: 'none' } },
    (line) => {
      output.push(line);
      const [event, ...values] = line.split(' ');
      if (event === 'ready') ready.resolve(values.join());
      if (event === 'started') started.push(...values);
    },
  );
  const kill = async () => {
    child.kill('SIGKILL');
    await ended;
  };
  onTestFinished(kill);
  onTestFailed(() => console.log(output.join('\n')));
  void ended.then(() => ready.reject(new Error('the worker ended before it had subscribed')));
  const origin = await ready.promise;

  const listener: Receiver['listener'] = async ({ url, body }, response) => {
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    };
    const { status } = await fetch(`${origin}${url}`, request).catch(() => ({ status: 502 }));
    response.writeHead(status).end();
  };
  return { started, kill, listener };
}
