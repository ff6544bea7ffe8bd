import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type RequestListener, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { PubSub } from '@google-cloud/pubsub';
import { cloudTasksClient } from '../../src/shared/backends/google/tasks-client.ts';
import { freePort, untilAnswers } from '../scripts/servers/processes.ts';
import { createQueues, environmentOf, projectId, queues } from './emulator/project.ts';
import { startOurs } from './emulator/servers.ts';
import { type Benchmark, type Figures, measureParts, median } from './measure/figures.ts';
import { inTurn, ratioWithSpread } from './measure/rounds.ts';
import { type Environment, inFramework, type ServerPlan } from './start/processes.ts';

const instances = 2;
const failingEvery = 20;
const apiMs = 20;
/** Long enough for failing messages to be retried. */
const roundMs = 15_000;
/** The subscription's slow start and the compiler's warm-up do not count. */
const warmUpMs = 3_000;
const backlog = 500;
/** Well below what the machine can handle. */
const steadyPerSecond = 200;

/** The default back-offs of the library module and of the root module. */
const minimumSeconds = { receive: 1, dedup: 10 };

const plans = {
  receive: (env: Environment): ServerPlan => ({
    args: [join(import.meta.dirname, 'push/service.mjs')],
    env,
  }),
  dedup: (env: Environment) =>
    inFramework('dedup', join(import.meta.dirname, '../../dist/deploy/functions'), env),
};

async function serve(listener: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  return { url, stop: () => server.close().closeAllConnections() };
}

/** `hasBacklog`: messages are published as fast as they are handled, instead of at a steady rate. */
type Load = { readonly side: keyof typeof plans; readonly hasBacklog: boolean };

/** Healthy messages per second, on a new emulator in production mode. */
async function rateOf({ side, hasBacklog }: Load, fails: boolean, hasQueue: boolean) {
  const emulator = await startOurs([], ['--production']);
  const stops: (() => unknown)[] = [emulator.stop];
  try {
    let [handled, failing] = [0, 0];
    const api = await serve(async (call, response) => {
      await Promise.all([call.toArray(), sleep(apiMs)]);
      const isFailing = String(call.headers['idempotency-key']).startsWith('failing');
      if (!isFailing) handled += 1;
      response.writeHead(isFailing ? 503 : 200).end();
    });
    const ports = await Promise.all(Array.from({ length: instances }, freePort));
    let turn = 0;
    const balancer = await serve((call, response) => {
      const { method, headers } = call;
      const port = ports[turn++ % instances];
      const forwarded = request({ host: '127.0.0.1', port, method, headers }, (answer) =>
        answer.pipe(response.writeHead(answer.statusCode ?? 502)),
      );
      call.pipe(forwarded.on('error', () => response.destroy()));
    });
    const { addresses } = emulator;
    const pubsub = new PubSub({ projectId, apiEndpoint: addresses.pubsub, emulatorMode: true });
    const tasks = cloudTasksClient(projectId, addresses.tasks);
    stops.push(api.stop, balancer.stop, () => Promise.all([pubsub.close(), tasks.close()]));
    const [[topic]] = await Promise.all([pubsub.createTopic('orders'), createQueues(tasks)]);
    await topic.createSubscription('billing', {
      pushConfig: { pushEndpoint: balancer.url },
      ackDeadlineSeconds: 60,
      retryPolicy: {
        minimumBackoff: { seconds: minimumSeconds[side] },
        maximumBackoff: { seconds: 600 },
      },
    });

    const { args, env } = plans[side]({
      ...environmentOf(emulator),
      PTK_EMULATOR_MODE: 'production',
      METADATA_SERVER_DETECTION: 'none',
      CONSUMER: 'billing',
      SUBSCRIPTION: 'billing',
      SINK: api.url,
      TASK_QUEUES: hasQueue ? (queues[0] ?? '') : '',
    });
    for (const port of ports) {
      const child = spawn(process.execPath, args, {
        env: { ...env, PORT: String(port) },
        stdio: 'ignore',
      });
      stops.push(() => child.kill('SIGKILL'));
    }
    await Promise.all(ports.map((port) => untilAnswers(`http://127.0.0.1:${port}/`)));

    let sent = 0;
    const publish = () => {
      sent += 1;
      const isFailing = fails && sent % failingEvery === 0;
      if (isFailing) failing += 1;
      const attributes = { 'ptk-key': `${isFailing ? 'failing' : 'order'}-${sent}` };
      return topic.publishMessage({ data: Buffer.from('x'), attributes });
    };
    const firstMs = performance.now();
    const owed = () =>
      hasBacklog
        ? backlog - (sent - failing - handled)
        : ((performance.now() - firstMs) * steadyPerSecond) / 1_000 - sent;
    const publishFor = async (forMs: number) => {
      for (const untilMs = performance.now() + forMs; performance.now() < untilMs; await sleep(50))
        await Promise.all(Array.from({ length: Math.max(owed(), 0) }, publish));
    };
    await publishFor(warmUpMs);
    const [before, startMs] = [handled, performance.now()];
    await publishFor(roundMs);
    return ((handled - before) * 1_000) / (performance.now() - startMs);
  } finally {
    for (const stop of stops.reverse()) await stop();
  }
}

const partOf =
  (name: string, load: Load) =>
  async (repeats: number): Promise<Figures> => {
    const { healthy, stored, nacked } = await inTurn(`${name}, messages a second`, repeats, {
      healthy: () => rateOf(load, false, true),
      stored: () => rateOf(load, true, true),
      nacked: () => rateOf(load, true, false),
    });
    return {
      [`${name}PerSecond`]: median(healthy),
      ...ratioWithSpread(`${name}Ratio`, stored, healthy),
      ...ratioWithSpread(`${name}WithoutQueueRatio`, nacked, healthy),
    };
  };

const parts = {
  receive: partOf('receive', { side: 'receive', hasBacklog: false }),
  dedup: partOf('dedup', { side: 'dedup', hasBacklog: false }),
  receiveBacklog: partOf('receiveBacklog', { side: 'receive', hasBacklog: true }),
  dedupBacklog: partOf('dedupBacklog', { side: 'dedup', hasBacklog: true }),
};

/**
 * The rate of healthy pushed messages while one in twenty keeps failing, relative to their rate
 * without failures. Without a queue, the failures are nacked.
 */
export const benchmark: Benchmark = async (args) => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', multiple: true, default: Object.keys(parts) },
      repeats: { type: 'string', default: '3' },
    },
  });
  return measureParts(parts, values.only, Number(values.repeats));
};
