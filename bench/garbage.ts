import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Benchmark, measureParts } from './measure/figures.ts';

/** These flags prevent automatic major collections, which would hide what an ended call retains. */
const flags = ['--expose-gc', '--initial-old-space-size=500', '--no-memory-reducer'];

async function promoted() {
  const script = join(import.meta.dirname, 'garbage/promoted-bytes.ts');
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, script]);
  const promotedBytesPerCall = Number(stdout);
  // Node keeps a few KB for each closed stream, so 0 means that the measurement is broken.
  if (!(promotedBytesPerCall > 0)) throw new Error(`expected a positive number of promoted bytes, got "${stdout.trim()}"`);
  return { promotedBytesPerCall };
}

/** How much of a 100 KB gRPC request stays in memory after its call has ended, until a major collection. */
export const benchmark: Benchmark = () => measureParts({ promoted }, ['promoted'], undefined, { promotedBytesPerCall: { atMost: 40_000 } });
