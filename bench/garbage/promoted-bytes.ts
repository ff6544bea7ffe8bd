// A process with --expose-gc: prints how many bytes of each publish reach V8's old generation, in the bundled client and the emulator together.
import { createRequire } from 'node:module';
import { getHeapSpaceStatistics } from 'node:v8';
import { startEmulator } from '../../src/emulator/server.ts';
import { allocateYoung } from '../../src/runtime/young-objects.ts';

const { PubSub } = createRequire(import.meta.url)('../../dist/deploy/appengine/ptk-clients/pubsub.cjs');
const collect = globalThis.gc as NodeJS.GCFunction;
const oldBytes = () => getHeapSpaceStatistics().find((space) => space.space_name === 'old_space')?.space_used_size ?? 0;
const calls = 200;
const topic = 'projects/p/topics/unread';

allocateYoung();
const emulator = await startEmulator();
const pubsub = new PubSub({ projectId: 'p', apiEndpoint: emulator.pubsub.address, emulatorMode: true });
const client = await pubsub.getClientAsync_({ client: 'PublisherClient' });
await client.createTopic({ name: topic });

/** 100 KB on the heap of each side. */
const attributes = () => Object.fromEntries(Array.from({ length: 100 }, (_, index) => [`a${index}`, Buffer.alloc(1_000, 'x').toString()]));

async function promotedBytes(): Promise<number> {
  collect();
  const before = oldBytes();
  const publish = () => client.publish({ topic, messages: [{ attributes: attributes() }] });
  for (let sent = 5; sent <= calls; sent += 5) {
    await Promise.all(Array.from({ length: 5 }, publish));
    if (sent % 20 === 0) collect({ type: 'minor' });
  }
  collect({ type: 'minor' });
  return Math.round((oldBytes() - before) / calls);
}

// The first calls leave compiled code.
await promotedBytes();
console.log(await promotedBytes());
await pubsub.close();
await emulator.close();
