import { chunksOf, type Job, keyOf } from '../backlog.ts';
import type { Side } from '../side.ts';
import { insertEffects, postgresStore, redisStore } from '../stores.ts';

// Other job queues, with the options that their documentation gives for throughput. Each is
// imported on demand, so that the workers of other sides do not load it.

async function graphileOptions(connectionString: string) {
  const { Logger } = await import('graphile-worker');
  return { connectionString, logger: new Logger(() => () => {}) };
}

/** With its local queue and batched completions. The row and the completion commit separately. */
export const graphileWorker: Side = {
  async fill(target) {
    const { makeWorkerUtils } = await import('graphile-worker');
    const queue = await makeWorkerUtils(await graphileOptions(target.url));
    await queue.migrate();
    for (const jobs of chunksOf(target))
      await queue.addJobs(jobs.map((payload) => ({ identifier: target.name, payload })));
    await queue.release();
  },

  async work(target, onHandled) {
    const { run } = await import('graphile-worker');
    const store = await postgresStore(target);
    const batching = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 };
    const runner = await run({
      ...(await graphileOptions(target.url)),
      noHandleSignals: true,
      preset: { worker: { concurrentJobs: 24, maxPoolSize: 25, ...batching } },
      taskList: {
        async [target.name](payload) {
          const ids = [(payload as Job).id];
          await store.insert(ids);
          await onHandled(ids);
        },
      },
    });
    return () => runner.stop().then(store.close);
  },
};

async function startBoss(connectionString: string) {
  const { PgBoss } = await import('pg-boss');
  const boss = new PgBoss({ connectionString, max: 15 });
  boss.on('error', (error) => console.error(`pg-boss: ${error.message}`));
  return boss.start();
}

/** Fetches batches without a pause. A batch completes in one transaction with its rows. */
export const pgBoss: Side = {
  async fill(target) {
    const boss = await startBoss(target.url);
    await boss.createQueue(target.name);
    for (const jobs of chunksOf(target))
      await boss.insert(
        target.name,
        jobs.map((data) => ({ data })),
      );
    await boss.stop();
  },

  async work({ url, name }, onHandled) {
    const boss = await startBoss(url);
    const options = {
      transactional: true,
      batchSize: 100,
      burstWhenBatchFull: true,
      localConcurrency: 4,
      pollingIntervalSeconds: 0.5,
    } as const;
    await boss.work<Job, void, typeof options>(name, options, async (jobs, transaction) => {
      const ids = jobs.map(({ data }) => data.id);
      await transaction.executeSql(insertEffects, [ids]);
      await onHandled(ids);
    });
    return () => boss.stop();
  },
};

async function connectIoredis(url: string) {
  const { Redis } = await import('ioredis');
  return new Redis(url, { maxRetriesPerRequest: null });
}

/** With the concurrency of `subscribe`. Completed jobs stay, so that their ids reject duplicates. */
export const bullmq: Side = {
  async fill(target) {
    const { Queue } = await import('bullmq');
    const connection = await connectIoredis(target.url);
    const queue = new Queue<Job>(target.name, { connection });
    for (const jobs of chunksOf(target))
      await queue.addBulk(
        jobs.map((data) => ({ name: 'job', data, opts: { jobId: keyOf(target, data.id) } })),
      );
    await queue.close();
    await connection.quit();
  },

  async work(target, onHandled) {
    const { Worker } = await import('bullmq');
    const [store, connection] = await Promise.all([redisStore(target), connectIoredis(target.url)]);
    const handle = async ({ data }: { data: Job }) => {
      await store.insert([data.id]);
      await onHandled([data.id]);
    };
    const worker = new Worker<Job>(target.name, handle, { connection, concurrency: 100 });
    return () => worker.close().then(() => Promise.all([connection.quit(), store.close()]));
  },
};
