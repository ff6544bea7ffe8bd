/**
 * A worker program that writes a ledger row for each message, using the toolkit build named in its
 * argument. It reads commands from stdin, reports in lines of JSON, and shuts down when stdin ends.
 */

import { writeSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import pg from 'pg';
import { dedupIdOf } from '../../../../../src/shared/dedup/run.ts';
import { book } from '../postgres-ledger.ts';
import { type Command, failsOnce, ledger, type Mode, type Plan, type Report } from './plan.ts';

type Order = Parameters<typeof book>[2] & { text(): string };
type Context = { readonly transaction: Parameters<typeof book>[0]; readonly attempt: number };

const plan: Plan = JSON.parse(process.argv[2] ?? '');

// From a certain commit rate on, the toolkit runs messages in units. A slow
// machine never reaches that rate, so the hook below lowers the threshold to one commit.
let isEager = false;
registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    if (!url.startsWith(pathToFileURL(plan.build).href)) return loaded;
    const source = String(loaded.source).replace(/(?<=commits\.count >= )\w+/g, () => {
      isEager = true;
      return '1';
    });
    return { ...loaded, source };
  },
});

const entry = (file: string) => import(pathToFileURL(`${plan.build}/entry/${file}.js`).href);
const { connect }: typeof import('../../../../../src/entry/index.ts') = await entry('index');
const { postgres }: typeof import('../../../../../src/entry/postgres.ts') = await entry('postgres');

const report = (line: Report) => writeSync(1, `${JSON.stringify(line)}\n`);

const pool = new pg.Pool({ connectionString: plan.url, application_name: plan.name });
pool.on('error', () => {});
const ptk = await connect({
  database: postgres(pool),
  create: false,
  log: { debug() {}, info() {}, warn() {}, error: console.error },
});

let { poison } = plan;
let choosesPoison = false;
let toHold = new Set<Mode>();
let released = Promise.withResolvers<void>();
let running = 0;

/**
 * Whether the message runs in a unit. Only then does the handler already see its own key as `done`.
 */
async function isInUnit(consumer: Mode, { key = '' }: Order, { transaction }: Context) {
  const { rowCount } = await transaction.query(
    "SELECT FROM pubsub_toolkit.dedup WHERE id = $1 AND record::json ->> 'state' = 'done'",
    [dedupIdOf({ consumer, key })],
  );
  return rowCount === 1;
}

async function handleOne(mode: Mode, order: Order, context: Context) {
  const { key = '' } = order;
  await book(context.transaction, ledger, order, plan.name);
  if (choosesPoison && (await isInUnit(mode, order, context))) poison = key;
  if (key === poison) {
    report({ said: 'crashing', key, running });
    process.kill(process.pid, 'SIGKILL');
  }
  if (order.text() === failsOnce && context.attempt === 1) {
    if (await isInUnit(mode, order, context)) report({ said: 'failing', mode, key });
    throw new Error('the first attempt fails');
  }
  if (toHold.has(mode) && (await isInUnit(mode, order, context)) && toHold.delete(mode)) {
    report({ said: 'holding', mode, key });
    await released.promise;
  }
}

async function handle(mode: Mode, orders: readonly Order[], context: Context) {
  running += orders.length;
  try {
    for (const order of orders) await handleOne(mode, order, context);
  } finally {
    running -= orders.length;
  }
}

const options = {
  transaction: true,
  retry: { minMs: 50, maxMs: 200, attempts: plan.attempts ?? 20 },
  dedup: { leaseMs: 10_000 },
  fifo: { leaseMs: 10_000, sweepAfterMs: 1_000 },
  pull: { sweepEveryMs: 1_000 },
} as const;

for (const mode of plan.modes)
  if (mode === 'single')
    await ptk.subscribe(mode, (order, context) => handle(mode, [order], context), {
      ...options,
      concurrency: 20,
    });
  else
    await ptk.subscribe(mode, (orders, context) => handle(mode, orders, context), {
      ...options,
      concurrency: 3,
      batch: { size: 10, waitMs: 20 },
    });

const commands: Record<Command, () => void> = {
  hold() {
    toHold = new Set(plan.modes);
    released = Promise.withResolvers();
  },
  release: () => released.resolve(),
  poison() {
    choosesPoison = true;
  },
};

if (!isEager) throw new Error('the comparison with busyCommits was not found in the build');
report({ said: 'ready' });
for await (const command of createInterface({ input: process.stdin }))
  commands[command as Command]();
await ptk.close();
await pool.end();
