import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type RequestListener, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { PubSub } from '@google-cloud/pubsub';
import { freePort, untilAnswers } from '../demo/processes.ts';
import { cloudTasksClient } from '../src/shared/google/tasks-client.ts';
import { createQueues, environmentOf, projectId, queues } from './delay/stack.ts';
import { startOurs } from './emulator/servers.ts';
import { type Benchmark, type Figures, measureParts, median } from './measure/figures.ts';
import { inTurn, ratioWithSpread } from './measure/rounds.ts';
import { type Environment, inFramework, type ServerPlan } from './start/processes.ts';

const targets = { receiveRatio: { atLeast: 0.8 }, dedupRatio: { atLeast: 0.8 } };
const instances = 2;
const failingEvery = 20;
const apiMs = 20;
/** Long enough for several retries of each failing message. */
const roundMs = 15_000;
/** The subscription's slow start and the compiler's warm-up do not count. */
const warmUpMs = 3_000;
const backlog = 500;

const plans = {
  receive: (env: Environment): ServerPlan => ({
    args: [join(import.meta.dirname, 'push/service.mjs')],
    env,
  }),
  dedup: (env: Environment) =>
    inFramework('dedup', join(import.meta.dirname, '../dist/deploy/functions'), env),
};

async function serve(listener: RequestListener) {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  return { url, stop: () => server.close().closeAllConnections() };
}

/** Healthy messages per second, on a new emulator in production mode with a constant backlog. */
async function rateOf(side: keyof typeof plans, fails: boolean, hasQueue: boolean) {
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
      retryPolicy: { minimumBackoff: { seconds: 1 }, maximumBackoff: { seconds: 600 } },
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
    const keepBacklog = async (forMs: number) => {
      for (const untilMs = performance.now() + forMs; performance.now() < untilMs; await sleep(50))
        await Promise.all(
          Array.from({ length: Math.max(backlog - (sent - failing - handled), 0) }, publish),
        );
    };
    await keepBacklog(warmUpMs);
    const [before, startMs] = [handled, performance.now()];
    await keepBacklog(roundMs);
    return ((handled - before) * 1_000) / (performance.now() - startMs);
  } finally {
    for (const stop of stops.reverse()) await stop();
  }
}

const partOf =
  (side: keyof typeof plans) =>
  async (repeats: number): Promise<Figures> => {
    const { healthy, stored, nacked } = await inTurn(`${side}, messages a second`, repeats, {
      healthy: () => rateOf(side, false, true),
      stored: () => rateOf(side, true, true),
      nacked: () => rateOf(side, true, false),
    });
    return {
      [`${side}PerSecond`]: median(healthy),
      ...ratioWithSpread(`${side}Ratio`, stored, healthy),
      ...ratioWithSpread(`${side}WithoutQueueRatio`, nacked, healthy),
    };
  };

const parts = { receive: partOf('receive'), dedup: partOf('dedup') };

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
  return measureParts(parts, values.only, Number(values.repeats), targets);
};
