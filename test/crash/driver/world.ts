import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PubSub } from '@google-cloud/pubsub';
import { manualTime } from '../../../src/emulator/core/time.ts';
import { startEmulator } from '../../../src/emulator/server.ts';
import { pubsubSettings } from '../../../src/shared/backends/google/broker.ts';
import { lazy } from '../../../src/shared/core/lazy.ts';
import type { Sources } from '../../../tools/simulate/planting/plant.ts';
import { startRedisServer } from '../../support/servers/redis-server.ts';
import { leaseMs } from '../case.ts';
import { startCluster } from './postgres-cluster.ts';
import { forkWorker, type Worker } from './worker-process.ts';

export type World = Awaited<ReturnType<typeof openWorld>>;

/** Starts the servers and workers of a test run, and the manual clock that they share. */
export async function openWorld(stack: AsyncDisposableStack, seed: number, keepsJournals: boolean) {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-crash-'));
  if (keepsJournals) console.log(`journals in ${folder}`);
  else stack.defer(() => rmSync(folder, { recursive: true }));

  // Advancing the clock must not wait for a Cloud Tasks request that was sent to a stopped worker.
  const time = { ...manualTime(), track: <T>(work: Promise<T>) => work };
  const emulator = await startEmulator({ time, faults: { seed, rules: [] } });
  stack.defer(emulator.close);
  const pubsub = new PubSub(pubsubSettings('driver', emulator.pubsub.address));
  stack.defer(() => pubsub.close());
  const postgres = lazy(() => startCluster(stack));
  const redis = lazy(async () =>
    stack.adopt(await startRedisServer('--databases', '10000'), (server) => server.kill()),
  );

  const workers: Worker[] = [];
  const awaySinceMs = new Map<Worker, number>();
  const inRunningWorkers = <T>(call: (worker: Worker) => Promise<T>) =>
    Promise.all(workers.filter((worker) => worker.state() === 'running').map(call));

  return {
    folder,
    emulator,
    pubsub,
    postgres,
    redis,
    nowMs: time.nowMs,
    async startWorker(planted?: Sources): Promise<Worker> {
      const worker = forkWorker(`worker${workers.length + 1}`, emulator.env, planted);
      workers.push(worker);
      stack.defer(worker.kill);
      await worker.call('setTime', time.nowMs());
      return worker;
    },
    /**
     * Runs `work` while `worker` is unavailable. Its test cases must already have stopped at their
     * faults. With `freeze`, the whole process is suspended too.
     */
    async without(worker: Worker, how: 'freeze' | 'partition', work: () => Promise<unknown>) {
      if (how === 'freeze') worker.freeze();
      awaySinceMs.set(worker, time.nowMs());
      await work();
      awaySinceMs.delete(worker);
      worker.thaw();
      await worker.call('setTime', time.nowMs());
    },
    /**
     * Waits until the workers can do nothing more at the current time.
     * @param receivingIds the ids of the test cases whose deliveries may still be in transit
     */
    async untilIdle(
      receivingIds: readonly string[] = [],
    ): Promise<{ readonly hasBlockedRequests: boolean }> {
      await time.settled();
      const blocked = await inRunningWorkers((worker) => worker.call('untilIdle', receivingIds));
      return { hasBlockedRequests: blocked.includes(true) };
    },
    /** Advances all clocks. Every process has the new time before any worker's timer fires. */
    async advance(ms: number): Promise<void> {
      const nowMs = time.nowMs() + ms;
      await inRunningWorkers((worker) => worker.call('setTime', nowMs));
      await time.advance(ms);
      for (const [{ name }, atMs] of awaySinceMs)
        if (nowMs - atMs >= leaseMs) await postgres.current()?.endIdleTransactions(name);
      await inRunningWorkers((worker) => worker.call('runTimers'));
    },
  };
}
