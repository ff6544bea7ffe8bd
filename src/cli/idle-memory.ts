import { executionAsyncResource } from 'node:async_hooks';
import { performance } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const lookEveryMs = 5_000;
const busyShare = 0.02;

/**
 * V8 keeps what a busy time took for as long as nothing is allocated after it; this gives it back
 * once the process is idle. Only the command does so: a library must not touch the flags of its
 * host's process.
 */
export function returnMemoryWhenIdle(): void {
  limitGarbage();
  setFlagsFromString('--expose-gc');
  // After a burst, V8 would allocate later calls in the old generation, where each retains its
  // message until a major collection.
  setFlagsFromString('--no-allocation-site-pretenuring');
  keepTicksFast();
  const collect: (options: object) => void = runInNewContext('gc');
  let before = performance.eventLoopUtilization();
  let wasBusy = true;
  const checkIdle = () => {
    const isBusy = performance.eventLoopUtilization(before).utilization > busyShare;
    if (wasBusy && !isBusy) collect({ type: 'major', execution: 'sync', flavor: 'last-resort' });
    wasBusy = isBusy;
    limitGarbage();
    // After the collection, which is no work of the emulator.
    before = performance.eventLoopUtilization();
  };
  setInterval(checkIdle, lookEveryMs).unref();
}

/** Up to this size of the old generation a major collection is cheap. */
const smallHeapBytes = 64 * 2 ** 20;

/**
 * The C heap stays at its peak, and holds the buffers and page metadata of all garbage. V8 by
 * itself (0) lets its heap grow fourfold before it collects, which only pays where much is alive.
 */
function limitGarbage(): void {
  const oldBytes =
    getHeapSpaceStatistics().find((space) => space.space_name === 'old_space')?.space_used_size ??
    0;
  setFlagsFromString(`--heap-growing-percent=${oldBytes < smallHeapBytes ? 50 : 0}`);
}

const keptTicks = new Set<object>();

/**
 * A collection that finds no tick alive drops the hidden class of Node's tick objects, and V8
 * builds each later one on its slow path, for good. An HTTP/2 call takes many.
 */
function keepTicksFast(): void {
  process.nextTick(() => keptTicks.add(executionAsyncResource()));
}
