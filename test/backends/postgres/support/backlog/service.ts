import { join } from 'node:path';
import { afterEach, onTestFinished } from 'vitest';
import { startEmulator } from '../../../../../src/entry/emulator.ts';
import { pubsubClient } from '../../../../support/clients/targets.ts';
import { describePostgres } from '../../../../support/databases/postgres-state.ts';
import type { Version } from '../../../../support/processes/built-versions.ts';
import { startNode } from '../../../../support/processes/node-process.ts';
import { hangMs, until } from '../../../../support/time/until.ts';
import { ledgerFaults, ledgerTables } from '../postgres-ledger.ts';
import { watchedPostgres } from '../postgres-watched.ts';
import { buildOf, startCommand } from '../upgrade/fleet.ts';
import { type Command, ledger, type Mode, modes, type Plan, type Report } from './plan.ts';

export type Order = {
  readonly key: string;
  readonly text: string;
  readonly stream?: string;
  readonly sequence?: number;
};

const projectId = 'shop';
const waveSize = 100;
/**
 * Each group of messages that is published together has this many consecutive messages of each
 * stream.
 */
const perStream = 10;

function orderOf(mode: Mode, n: number): Order {
  const order = { key: `${mode}/${n}`, text: 'order' };
  if (mode !== 'ordered-batch') return order;
  return {
    ...order,
    stream: `${mode}-${Math.floor((n % waveSize) / perStream)}`,
    sequence: Math.floor(n / waveSize) * perStream + (n % perStream) + 1,
  };
}

export type Worker = Awaited<ReturnType<typeof startWorker>>;

/**
 * Starts a worker process. Resolves once the worker has subscribed, or has received the message
 * that crashes it.
 */
async function startWorker(plan: Plan, env: Readonly<Record<string, string>>) {
  const { name } = plan;
  const args = [join(import.meta.dirname, 'worker.ts'), JSON.stringify(plan)];
  const reports: Report[] = [];
  const { child, ended } = startNode({ args, env }, (line) => {
    if (line.startsWith('{"said"')) reports.push(JSON.parse(line));
    else console.log(`${name}: ${line}`);
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  await until(`${name} has started`, () => {
    if (child.exitCode !== null) throw new Error(`${name} has ended`);
    return reports.length > 0;
  });
  return {
    name,
    reports,
    tell: (command: Command) => void child.stdin?.write(`${command}\n`),
    signal: (signal: NodeJS.Signals) => void child.kill(signal),
    async kill() {
      child.kill('SIGKILL');
      await ended;
    },
    async stop() {
      child.stdin?.end();
      if ((await ended).code !== 0) throw new Error(`${name} has not shut down cleanly`);
    },
  };
}

let describeDatabase: (() => Promise<string[]>) | undefined;

// This hook runs while the workers still hold their locks.
afterEach(async ({ task }) => {
  const lines = task.result?.state === 'fail' ? await describeDatabase?.() : undefined;
  describeDatabase = undefined;
  if (lines) console.log(lines.join('\n'));
});

/**
 * Starts a database, an emulator and a publisher for one test.
 * @param copiesOf returns the messages to publish for the nth order of a topic
 */
export async function startService(copiesOf = (order: Order, _n: number) => [order]) {
  const database = await watchedPostgres();
  const { owner } = database;
  const rows = async (text: string, ...values: unknown[]) => (await owner.query(text, values)).rows;
  describeDatabase = () => describePostgres(rows, 'pubsub_toolkit');
  const emulator = await startEmulator();
  const pubsub = pubsubClient({ name: 'embedded', address: emulator.pubsub.address }, projectId);
  onTestFinished(() => pubsub.close().finally(emulator.close));
  for (const mode of modes) await (await pubsub.createTopic(mode))[0].createSubscription(mode);
  const env = {
    ...emulator.env,
    GOOGLE_CLOUD_PROJECT: projectId,
    METADATA_SERVER_DETECTION: 'none',
  };
  await startCommand('current', 'migrate', { ...env, DATABASE_URL: database.ownerUrl }).done;
  await owner.query(ledgerTables);
  await database.grant();

  const orders: Record<Mode, Order[]> = { single: [], batch: [], 'ordered-batch': [] };
  let workerCount = 0;
  let epoch: string | undefined;
  const backlog = (mode: Mode) =>
    emulator.pubsub.backlog(`projects/${projectId}/subscriptions/${mode}`);

  async function publish(mode: Mode, messages: readonly Order[]) {
    const topic = pubsub.topic(mode);
    const publishOne = ({ key, text, stream, sequence }: Order) => {
      epoch ??= String(Date.now());
      const position = stream && {
        'ptk-stream': stream,
        'ptk-seq': `${sequence}`,
        'ptk-epoch': epoch,
      };
      const attributes = { 'ptk-key': key, ...position };
      return topic.publishMessage({ data: Buffer.from(text), attributes });
    };
    await Promise.all(messages.map(publishOne));
  }

  async function publishWave(mode: Mode) {
    const first = orders[mode].length;
    const wave = Array.from({ length: waveSize }, (_, index) => orderOf(mode, first + index));
    orders[mode].push(...wave);
    await rows(
      'INSERT INTO orders (key, stream) SELECT * FROM unnest($1::text[], $2::text[])',
      wave.map(({ key }) => key),
      wave.map(({ stream }) => stream),
    );
    await publish(
      mode,
      wave.flatMap((order, index) => copiesOf(order, first + index)),
    );
  }

  const unbooked = async (mode: Mode) => {
    const [{ count }] = await rows('SELECT count(DISTINCT key) FROM ledger WHERE key ^@ $1', mode);
    return orders[mode].length - Number(count);
  };

  return {
    rows,
    orders,
    publish,
    publishWave,
    start(version: Version, more: Partial<Plan> = {}) {
      const name = `${version} #${++workerCount}`;
      const plan = { name, build: buildOf(version), url: database.serviceUrl, modes, ...more };
      return startWorker(plan, env);
    },
    /**
     * Keeps publishing until `condition` holds, so that the subscription has a backlog however fast
     * the machine is.
     */
    feedUntil(mode: Mode, what: string, condition: () => boolean) {
      const feed = async () => {
        if (!condition() && (await unbooked(mode)) < 1.5 * waveSize) await publishWave(mode);
        return condition();
      };
      return until(`${what} (${mode})`, feed, hangMs, 100);
    },
    /** Redelivers the unacked messages now, which saves the wait for their ack deadline. */
    redeliver: (mode: Mode) => pubsub.subscription(mode).seek(new Date(1_000)),
    backlog: () => modes.reduce((sum, mode) => sum + backlog(mode), 0),
    faults: () => ledgerFaults(owner, [ledger]),
    deadLetters: () =>
      rows('SELECT key, reason FROM pubsub_toolkit.dead_letters_view ORDER BY key COLLATE "C"'),
  };
}

export type Service = Awaited<ReturnType<typeof startService>>;
