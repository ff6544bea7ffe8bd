import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PubSub } from '@google-cloud/pubsub';
import pg from 'pg';
import { pubsubSettings } from '../../../src/shared/google/broker.ts';
import { startPostgresServer } from '../../support/postgres-server.ts';
import { hangMs, until } from '../../support/until.ts';
import { startEmulatorProcess } from '../emulator-process.ts';
import { startWorkerProcess, type Worker } from '../worker-process.ts';
import { openJournal } from './journal.ts';
import { type Cell, type Line, projectId, tables, type WorkerPlan } from './plan.ts';

export type Stage = Awaited<ReturnType<typeof openStage>>;

/** A durable Postgres and the emulator, each in processes of its own and in real time. */
export async function openStage(keepsJournals: boolean) {
  const [emulator, server] = await Promise.all([
    startEmulatorProcess(),
    startPostgresServer({ durable: true, settings: { max_connections: 800 } }),
  ]);
  const folder = mkdtempSync(join(tmpdir(), 'ptk-crash-'));
  if (keepsJournals) console.log(`journals in ${folder}`);
  const pubsub = new PubSub(pubsubSettings(projectId, emulator.addresses.pubsub));
  const pool = new pg.Pool({ connectionString: server.url, max: 2 }).on('error', () => {});
  await pool.query(tables);
  const workers: Worker<Line>[] = [];
  const journalOf = ({ id }: Cell) => openJournal(folder, id);

  return {
    server,
    journalOf,
    effectsOf: (cell: Cell) => journalOf(cell).effects(pool),
    async open({ id }: Cell): Promise<void> {
      await pubsub.createTopic(id);
      const retryPolicy = { minimumBackoff: { nanos: 2e8 }, maximumBackoff: { seconds: 1 } };
      await pubsub.createSubscription(id, id, {
        ackDeadlineSeconds: 10,
        retainAckedMessages: true,
        retryPolicy,
      });
    },
    async start(plan: Omit<WorkerPlan, 'databaseUrl' | 'folder'>) {
      const worker = await startWorkerProcess<Line>({
        name: plan.name,
        script: new URL('./worker.ts', import.meta.url),
        plan: { ...plan, databaseUrl: server.url, folder },
        env: { PUBSUB_EMULATOR_HOST: emulator.addresses.pubsub },
      });
      workers.push(worker);
      const check = () => {
        const failure = worker.lines.find((line) => line.said === 'failed');
        if (failure) throw new Error(`worker ${plan.name} crashed: ${failure.reason}`);
      };
      const over = () => worker.lines.filter((line) => line.said === 'over');
      return {
        /** @throws Error if the process has died of an unhandled error */
        check,
        kill: worker.kill,
        /**
         * Waits until it does nothing more, and kills it. A worker reports a stuck cell by itself,
         * before this limit.
         */
        async end() {
          await until(
            `worker ${plan.name} is through its cells`,
            () => check() ?? over().length === plan.cells.length,
            10 * hangMs,
          );
          await worker.kill();
          return over();
        },
      };
    },
    async close(): Promise<void> {
      await Promise.all(workers.map((worker) => worker.kill()));
      await Promise.all([pubsub.close(), pool.end()]);
      await Promise.all([server.stop(), emulator.kill()]);
      if (!keepsJournals) rmSync(folder, { recursive: true });
    },
  };
}
