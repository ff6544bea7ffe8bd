import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { PubSub } from '@google-cloud/pubsub';
import { startEmulator } from '../../../src/entry/emulator.ts';
import { connect } from '../../../src/entry/index.ts';
import { type Figures, median } from '../measure/figures.ts';
import { ratioWithSpread } from '../measure/rounds.ts';
import { type Job, type Side, throughput } from './round.ts';
import { projectId } from './sides.ts';

const slowHandlerMs = 1_000;
const messagesPerProcess = 1_500;

async function startSubscriber(name: string, handlerMs: number, handle: (job: Job) => void) {
  const child = fork(new URL('subscriber-process.ts', import.meta.url), [name, String(handlerMs)], {
    execArgv: ['--expose-gc'],
  });
  let onHeap = (_heapMb: number) => {};
  child.on('message', ({ job, heapMb }: { job?: Job; heapMb?: number }) => {
    if (job) handle(job);
    if (heapMb) onHeap(heapMb);
  });
  await once(child, 'message');
  return {
    heapMb: () =>
      new Promise<number>((resolve) => {
        onHeap = resolve;
        child.send('heap');
      }),
    async stop() {
      child.kill('SIGKILL');
      await once(child, 'exit');
    },
  };
}

const subscriberProcesses = (count: number): Side => ({
  isOrdered: false,
  async open(name, handle) {
    const subscribers = await Promise.all(
      Array.from({ length: count }, () => startSubscriber(name, slowHandlerMs, handle)),
    );
    const ptk = await connect({ projectId });
    return {
      send: (job) => ptk.publish(name, { key: `${name}-${job.index}`, json: job }),
      close: () => Promise.all([ptk.close(), ...subscribers.map(({ stop }) => stop())]),
    };
  },
});

/** Compares three subscriber processes with a single process. Each handler takes one second. */
export async function processes({ repeats }: { readonly repeats: number }): Promise<Figures> {
  const rateOf = (count: number) =>
    throughput(subscriberProcesses(count), count * messagesPerProcess, 1);
  const one: number[] = [];
  const three: number[] = [];
  // Both sides mostly wait for their handlers, so they need no warm-up and can share the machine.
  for (let repeat = 0; repeat < repeats; repeat++) {
    const rates = await Promise.all([rateOf(1), rateOf(3)]);
    one.push(rates[0]);
    three.push(rates[1]);
  }
  return {
    oneProcessPerSecond: median(one),
    threeProcessesPerSecond: median(three),
    ...ratioWithSpread('threeProcessesRatio', three, one),
  };
}

/**
 * The document reads per message published in a transaction. `count` instances of a service take
 * turns to publish 20 messages per second.
 */
async function readsPerMessage(count: number, messages = 200): Promise<number> {
  const emulator = await startEmulator();
  const before = { ...process.env };
  // The instances connect through the emulator's addresses, as if it ran in another process.
  Object.assign(process.env, emulator.env);
  const instances = await Promise.all(Array.from({ length: count }, () => connect({ projectId })));
  try {
    const pubsub = new PubSub({ projectId });
    await pubsub.createTopic('orders');
    await pubsub.createSubscription('orders', 'kept');
    await pubsub.close();
    const publishers = Array.from({ length: messages / count }, () => instances).flat();
    const readsBefore = emulator.firestore.documentReads();
    for (const [index, ptk] of publishers.entries()) {
      const message = { key: `order-${index}`, stream: `order-${index}`, json: index };
      await Promise.all([
        ptk.firestore.runTransaction((transaction) =>
          ptk.publish('orders', message, { transaction }),
        ),
        sleep(50),
      ]);
    }
    await sleep(500);
    const published = emulator.pubsub.backlog(`projects/${projectId}/subscriptions/kept`);
    if (published !== messages)
      throw new Error(`${published} of ${messages} messages were published in time`);
    return (emulator.firestore.documentReads() - readsBefore) / messages;
  } finally {
    await Promise.all(instances.map((ptk) => ptk.close()));
    await emulator.close();
    for (const name of Object.keys(emulator.env)) delete process.env[name];
    Object.assign(process.env, before);
  }
}

export const instances = async (): Promise<Figures> => ({
  readsWithOneInstance: await readsPerMessage(1),
  readsWithFourInstances: await readsPerMessage(4),
  readsWithEightInstances: await readsPerMessage(8),
});

/**
 * The heap sizes of a subscriber that drains a backlog, measured at each message count in `counts`.
 */
async function heapsWithBacklog(backlog: number, counts: readonly number[]): Promise<number[]> {
  const name = `backlog${backlog}`;
  const pubsub = new PubSub({ projectId });
  await pubsub.createTopic(name);
  await pubsub.createSubscription(name, name);
  const topic = pubsub.topic(name, { batching: { maxMessages: 1_000 } });
  for (let sent = 0; sent < backlog; sent += 10_000)
    await Promise.all(
      Array.from({ length: 10_000 }, (_, index) =>
        topic.publishMessage({ json: { index: sent + index } }),
      ),
    );
  let handled = 0;
  const subscriber = await startSubscriber(name, 0, () => (handled += 1));
  const heaps: number[] = [];
  for (const count of counts) {
    while (handled < count) await sleep(20);
    heaps.push(await subscriber.heapMb());
  }
  await subscriber.stop();
  await pubsub.subscription(name).delete();
  await pubsub.close();
  return heaps;
}

export async function backlog(): Promise<Figures> {
  const [small = Number.NaN] = await heapsWithBacklog(10_000, [5_000]);
  const [early = Number.NaN, later = Number.NaN, last = Number.NaN] = await heapsWithBacklog(
    1_000_000,
    [5_000, 50_000, 100_000],
  );
  return {
    heapSmallBacklogMb: small,
    heapMillionMb: early,
    heapMillionRatio: early / small,
    heapAfter50kMb: later,
    heapAfter100kMb: last,
  };
}
