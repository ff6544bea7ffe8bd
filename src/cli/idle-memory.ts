import { executionAsyncResource } from 'node:async_hooks';
import { performance } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const lookEveryMs = 5_000;
const busyShare = 0.02;

/**
 * Returns memory to the system once the process is idle. V8 otherwise keeps the memory of a busy
 * period until something is allocated again. Only the command calls this function, because a
 * library must not change the V8 flags of its host process.
 */
export function returnMemoryWhenIdle(): void {
  limitGarbage();
  setFlagsFromString('--expose-gc');
  // After a burst, V8 would allocate the objects of later calls in the old generation, where each
  // call would retain its message until a major collection.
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
    // Measure from after the collection, so that the collection does not count as load.
    before = performance.eventLoopUtilization();
  };
  setInterval(checkIdle, lookEveryMs).unref();
}

/** Up to this size of the old generation a major collection is cheap. */
const smallHeapBytes = 64 * 2 ** 20;

/**
 * Limits V8's heap growth while the heap is small. The native heap never shrinks, and holds the
 * buffers and page metadata of all garbage. V8's default (0) lets the heap grow fourfold between
 * collections, which pays off only with much live data.
 */
function limitGarbage(): void {
  const oldBytes =
    getHeapSpaceStatistics().find((space) => space.space_name === 'old_space')?.space_used_size ??
    0;
  setFlagsFromString(`--heap-growing-percent=${oldBytes < smallHeapBytes ? 50 : 0}`);
}

const keptTicks = new Set<object>();

/**
 * Keeps one of Node's tick objects alive. A collection that finds no live tick object drops their
 * hidden class, and V8 then builds every later tick object on its slow path. Each HTTP/2 call needs
 * many ticks.
 */
function keepTicksFast(): void {
  process.nextTick(() => keptTicks.add(executionAsyncResource()));
}
