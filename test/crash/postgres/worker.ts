import { PubSub } from '@google-cloud/pubsub';
import pg from 'pg';
import { connect } from '../../../src/entry/index.ts';
import { postgres } from '../../../src/entry/postgres.ts';
import { presets } from '../../../src/runtime/config/config.ts';
import { errorCodeOf, textOf } from '../../../src/shared/core/errors.ts';
import { forEachConcurrently } from '../../../src/shared/core/time.ts';
import { pubsubSettings } from '../../../src/shared/google/broker.ts';
import { startWalk } from '../steps.ts';
import { createApplication } from './application.ts';
import { openJournal } from './journal.ts';
import {
  type Cell,
  type Cut,
  idleTimeoutOf,
  type Line,
  projectId,
  type WorkerPlan,
} from './plan.ts';
import { startProxy } from './proxy.ts';
import { situationOf } from './situations.ts';
import { type Step, steppedPool, steppedPubsub } from './stepped.ts';
import { withWatermark } from './watermark.ts';

/** A worker process: `worker.ts PLAN`. Each cell has a pool and a `connect` of its own. */
const plan: WorkerPlan = JSON.parse(process.argv[2] ?? '');
const say = (line: Line) => console.log(JSON.stringify(line));
process.on('uncaughtException', (error) => {
  say({
    said: 'failed',
    reason: error instanceof Error ? (error.stack ?? error.message) : String(error),
  });
  process.exit(1);
});

// `connect` has no options for these, and their defaults would make each recovery wait for 30 s.
Object.assign(presets.connect.defaults, {
  OUTBOX_HANDOFF_MS: '5000',
  OUTBOX_RELAY_LEASE_MS: '5000',
});

/**
 * Under load a publisher waits for its consumers, so the backlog at the end does not depend on the
 * machine.
 */
const mostInFlight = 5;

const { leaseMs, name: worker } = plan;
const host = process.env.PUBSUB_EMULATOR_HOST ?? '';
const outside = {
  host,
  pubsub: new PubSub(pubsubSettings(projectId, host)),
  pool: new pg.Pool({ connectionString: plan.databaseUrl, max: 2 }).on('error', () => {}),
};
const proxy = await startProxy(Number(new URL(plan.databaseUrl).port));
const proxiedUrl = Object.assign(new URL(plan.databaseUrl), { port: proxy.port }).href;

/**
 * On a busy machine a login may take longer than the toolkit waits. A platform would start the
 * service again.
 */
const untilAvailable = <T>(call: () => Promise<T>, tries = 10): Promise<T> =>
  call().catch((error: unknown) => {
    if (tries === 1 || errorCodeOf(error) !== 'STORE_UNAVAILABLE') throw error;
    return untilAvailable(call, tries - 1);
  });

/** Resolves once the cell has subscribed; its script goes on. */
async function start(cell: Cell): Promise<void> {
  const situation = situationOf(cell.situation);
  const journal = openJournal(plan.folder, cell.id);
  const note = (text: string) => journal.write({ is: 'log', worker, atMs: Date.now(), text });
  const reached = () => journal.write({ is: 'done', name: 'stop' });
  const cut = /^(cut|silent) /.test(cell.role) ? (cell.role as Cut) : undefined;
  const stopped = Promise.withResolvers<void>();
  const walk = startWalk(plan.part === 'victim' ? cell.stop : '', () => {
    reached();
    stopped.resolve();
  });
  let isWalking = false;
  const step: Step = async (what, socket) => {
    if (!isWalking) return;
    const stepped = walk.step(what);
    if (cut && socket && walk.steps.at(-1) === cell.stop) proxy.arm(socket, cut, reached);
    await stepped;
  };

  const pool = steppedPool(
    { connectionString: cut ? proxiedUrl : plan.databaseUrl, query_timeout: cell.queryTimeoutMs },
    cell.schema,
    step,
  );
  const pubsub = steppedPubsub(host, step);
  const options = {
    schema: cell.schema,
    connections: 2,
    listen: situation.listen ?? true,
    idleTransactionTimeoutMs: idleTimeoutOf(cell),
  };
  const database = postgres(pool, options);
  const logged = (fields: object, text: string) => note(`${text} ${JSON.stringify(fields)}`);
  const ptk = await untilAvailable(() =>
    connect({
      projectId,
      pubsub,
      database:
        cell.without === 'a relay that sees late commits' ? withWatermark(database) : database,
      log: { debug() {}, info() {}, warn: logged, error: logged },
    }),
  );
  const app = createApplication({ cell, worker, ptk, pool, journal, step, outside });
  await untilAvailable(() =>
    situation.subscribe(app, {
      topic: cell.id,
      // One call at a time, so that a kill may repeat the last call and no other.
      concurrency: cell.role === 'server killed' ? 4 : 1,
      dedup: { leaseMs },
      fifo: { leaseMs, sweepAfterMs: 2_000 },
      pull: { sweepEveryMs: 2_000 },
    }),
  );
  if (plan.part === 'helper') return;

  isWalking = true;
  let steps: readonly string[] = [];
  const promised = () => journal.read('promise').map(({ key }) => key);
  const finish = async () => {
    for (
      let lap = 0;
      lap === 0 || (cell.role === 'server killed' && !journal.isDone('load'));
      lap++
    ) {
      if (lap > 0) await app.handled(promised(), mostInFlight);
      await situation.script(app, lap);
    }
    await app.handled(promised());
    await app.acked();
    steps = [...walk.steps];
    if (plan.part === 'victim') return;
    // Every message comes once more, and must be known as a duplicate.
    await outside.pubsub.subscription(cell.id).seek(new Date(0));
    await app.acked();
    await app.until('the connection is closed', () => ptk.close().then(() => true));
    await pubsub.close();
    await app.until('all clients are back in the pool', () => pool.end().then(() => true));
  };
  void Promise.race([stopped.promise, finish()])
    .catch((error: unknown) => journal.write({ is: 'stuck', text: textOf(error) }))
    .then(() => say({ said: 'over', id: cell.id, steps }));
}

say({ said: 'ready', pid: process.pid });
await forEachConcurrently(4, plan.cells, start, () => true);
