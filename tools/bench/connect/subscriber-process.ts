import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../src/entry/index.ts';
import { projectId } from './sides.ts';

// A subscriber with default settings. It reports each handled message to its parent process, and
// its heap size on request.

const [name = '', handlerMs] = process.argv.slice(2);
const ptk = await connect({ projectId });
await ptk.subscribe(name, async (message) => {
  await sleep(Number(handlerMs));
  process.send?.({ job: message.json() });
});
process.on('message', () => {
  globalThis.gc?.();
  const { heapUsed, external } = process.memoryUsage();
  process.send?.({ heapMb: (heapUsed + external) / 2 ** 20 });
});
process.on('disconnect', () => process.exit());
process.send?.({});
