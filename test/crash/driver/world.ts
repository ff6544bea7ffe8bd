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

/** The servers and workers of a run, and the manual time that they share. */
export async function openWorld(stack: AsyncDisposableStack, seed: number, keepsJournals: boolean) {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-crash-'));
  if (keepsJournals) console.log(`journals in ${folder}`);
  else stack.defer(() => rmSync(folder, { recursive: true }));

  // Time must not wait for a task that was dispatched to a stopped worker.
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
    async startWorker(planted?: Sources): Promise<Worker> {
      const worker = forkWorker(`worker${workers.length + 1}`, emulator.env, planted);
      workers.push(worker);
      stack.defer(worker.kill);
      await worker.call('setTime', time.nowMs());
      return worker;
    },
    /** Runs `work` without a worker whose cases have stopped. A freeze stops the whole process. */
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
     * @param receivingIds the trials whose deliveries may still be in transit
     */
    async untilIdle(
      receivingIds: readonly string[] = [],
    ): Promise<{ readonly hasBlockedRequests: boolean }> {
      await time.settled();
      const blocked = await inRunningWorkers((worker) => worker.call('untilIdle', receivingIds));
      return { hasBlockedRequests: blocked.includes(true) };
    },
    /** Every clock shows the new time before a worker's timer fires. */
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
