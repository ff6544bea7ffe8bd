import { once } from 'node:events';
import { Session } from 'node:inspector/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';

/**
 * Prints the source files that run for each message that `subscribe` consumes, from V8's call
 * counts:
 * `node --conditions=source scripts/message-path.ts`. The subscriber has a thread of its own, so
 * the emulator and the publisher are not counted.
 */
const root = new URL('../', import.meta.url).href;
const settings = {
  projectId: 'shop',
  relay: false,
  log: { debug() {}, info() {}, warn() {}, error: console.error },
};
const modes = ['plain', 'ordered', 'orderedInTransaction'] as const;

/**
 * Subscribes, and replies to each request with the files that have run since the previous request.
 */
async function runSubscriber(environment: Record<string, string>): Promise<void> {
  Object.assign(process.env, environment);
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false });
  const ptk = await (await import('pubsub-toolkit')).connect(settings);
  await ptk.subscribe('plain', async () => {});
  await ptk.subscribe('ordered', async () => {});
  await ptk.subscribe('orderedInTransaction', async () => {}, { transaction: true });
  parentPort?.on('message', async () => {
    const { result } = await session.post('Profiler.takePreciseCoverage');
    const ran = result.filter(
      ({ url, functions }) =>
        url.startsWith(`${root}src/`) && functions.some(({ ranges }) => ranges[0]?.count),
    );
    parentPort?.postMessage(ran.map(({ url }) => url.slice(root.length)));
  });
}

async function measure(): Promise<void> {
  const emulator = await (await import('pubsub-toolkit/emulator')).startEmulator();
  const subscriber = new Worker(import.meta.filename, { workerData: emulator.env });
  const publisher = await (await import('pubsub-toolkit')).connect({ ...settings, emulator });
  const filesRun = async (): Promise<string[]> => {
    subscriber.postMessage('files');
    return (await once(subscriber, 'message'))[0];
  };
  await filesRun();
  const paths: Record<string, string[]> = {};
  for (const mode of modes) {
    // Startup and background work do not run for every message, so the intersection leaves them
    // out.
    for (let index = 0; index < 8; index++) {
      await publisher.publish(mode, {
        key: `${mode}-${index}`,
        text: 'a',
        ...(mode !== 'plain' && { stream: mode }),
      });
      while (emulator.pubsub.messages(`projects/shop/subscriptions/${mode}`).length > 0)
        await sleep(10);
      const files = await filesRun();
      paths[mode] = (paths[mode] ?? files).filter((file) => files.includes(file)).sort();
    }
  }
  await subscriber.terminate();
  await publisher.close();
  await emulator.close();
  console.log(JSON.stringify(paths, undefined, 2));
}

await (isMainThread ? measure() : runSubscriber(workerData));
