import { json } from 'node:stream/consumers';
import { expect, onTestFinished } from 'vitest';
import { freePort, runProgram, untilAnswers } from '../../scripts/servers/processes.ts';
import type { ConnectOptions } from '../../src/connect/api.ts';
import { startFunction, startReleaseFunction } from '../support/processes/deployables.ts';
import { needPython, runPython } from '../support/processes/python.ts';
import {
  burst,
  burstSize,
  type Deployment,
  eventually,
  example,
  orders,
  publishTwice,
  serve,
} from './example.ts';
import { createQueue, pushTo, token } from './pushes.ts';

/** Runs a burst of concurrent copies of a program. In copy `n`, the order 17 is `17-n`. */
const runBurst = ({ env }: Deployment, file: string) =>
  runPython(
    env,
    '-c',
    `import re
from concurrent.futures import ThreadPoolExecutor
text = open("${file}").read()
run = lambda n: exec(re.sub(r"(?<=[-_])(1[78])\\b", rf"\\1-{n}", text), {"__name__": "__main__"})
list(ThreadPoolExecutor(10).map(run, range(${burstSize})))`,
  );

async function subscribed({ connect }: Deployment, options: ConnectOptions = {}) {
  const ptk = await connect(options);
  const handled: { readonly key: string; readonly atMs: number }[] = [];
  await ptk.subscribe('billing', ({ key = '' }) => void handled.push({ key, atMs: Date.now() }), {
    topic: 'orders',
  });
  return { ptk, handled, keys: () => handled.map(({ key }) => key).sort() };
}

const numbered = (name: string) => burst.map((n) => `${name}-${n}`).sort();

/** The queue that the examples name, and the release function for it. */
async function startRelease(deployment: Deployment) {
  const queue = `projects/${deployment.projectId}/locations/local/queues/ptk`;
  await createQueue(deployment, queue);
  const port = String(await freePort());
  const release = { url: `http://127.0.0.1:${port}`, account: token.account };
  const variables = {
    ...deployment.env,
    TASK_QUEUES: queue,
    FINAL_TOPIC: 'orders',
    RELEASE_URL: release.url,
    RELEASE_ACCOUNT: release.account,
  };
  const deployed = await startReleaseFunction({ ...variables, PORT: port });
  onTestFinished(() => deployed.kill());
  return { variables, options: { queues: [queue], release } };
}

example('python/keys.py', 'keys that are published twice are handled once', async (deployment) => {
  const { keys } = await subscribed(deployment);
  await runBurst(deployment, 'keys.py');
  await eventually(keys).toEqual(numbered('order-17'));
});

example('python/streams.py', 'each stream is handled in order', async (deployment) => {
  const { handled } = await subscribed(deployment);
  await runBurst(deployment, 'streams.py');
  const keysOf = (n: number) =>
    handled.map(({ key }) => key).filter((key) => key.startsWith(`order-17-${n}-`));
  await eventually(() => burst.map(keysOf)).toEqual(
    burst.map((n) => ['created', 'paid', 'shipped'].map((step) => `order-17-${n}-${step}`)),
  );
});

example(
  'python/delays.py',
  'a subscriber creates the tasks, and no message is early',
  async (deployment) => {
    const { options } = await startRelease(deployment);
    const { keys, handled } = await subscribed(deployment, options);
    const dueAtMs = Date.now() + 5_000;
    await runBurst(deployment, 'delays.py');
    await eventually(keys).toEqual(numbered('call-17'));
    expect(handled.filter(({ atMs }) => atMs < dueAtMs)).toEqual([]);
  },
);

example('python/delay_function.py', 'each message arrives once it is due', async (deployment) => {
  const { ptk, keys, handled } = await subscribed(deployment);
  const delay = await startFunction('delay', (await startRelease(deployment)).variables);
  onTestFinished(() => delay.kill());
  await pushTo(deployment, ptk, { topic: 'delay', name: 'delay', endpoint: delay.url });
  // Google's emulator rounds publish times down to seconds.
  const dueAtMs = Math.floor(Date.now() / 1_000) * 1_000 + 5_000;
  await runBurst(deployment, 'delay_function.py');
  await eventually(keys).toEqual(numbered('call-18'));
  expect(handled.filter(({ atMs }) => atMs < dueAtMs)).toEqual([]);
});

example(
  'python/sink.py',
  'behind the dedup function, it gets each order once',
  async (deployment) => {
    needPython();
    const totals: number[] = [];
    const crm = await serve((request, response) => {
      void json(request).then((order) => {
        totals.push(Object(order).total);
        response.writeHead(204).end();
      });
    });
    const port = String(await freePort());
    const url = `http://127.0.0.1:${port}/`;
    const sink = await runProgram({
      name: 'sink.py',
      command: 'python3',
      args: ['-B', 'examples/python/sink.py'],
      env: { HOST: '127.0.0.1', PORT: port, CRM_URL: crm },
      untilReady: () => untilAnswers(url),
    });
    onTestFinished(sink.kill);
    const dedup = await startFunction('dedup', { ...deployment.env, CONSUMER: 'crm', SINK: url });
    onTestFinished(dedup.kill);
    const ptk = await deployment.observer();
    await pushTo(deployment, ptk, { topic: 'orders', name: 'crm', endpoint: dedup.url });
    await publishTwice(ptk, 'orders', orders);
    await eventually(() => totals.toSorted((a, b) => a - b)).toEqual(burst);
  },
);
