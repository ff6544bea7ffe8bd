import { parseArgs } from 'node:util';
import waitFor from 'p-wait-for';
import pg from 'pg';
import { startEmulator } from 'pubsub-toolkit/emulator';
import { seededRandom } from '../../src/emulator/core/faults.ts';
import { startPostgresServer } from '../../test/support/postgres-server.ts';
import { type Transfer, tables } from './bank.ts';
import { startWorkers } from './workers.ts';

// npm run example:bank -- [--transfers 10000] [--kills 10] [--seed 1] Runs the bank on a Postgres
// and an emulator of its own, with duplicates, reordering and kills, and checks every balance.

const text = (value: string) => ({ type: 'string', default: value }) as const;
const { values } = parseArgs({
  options: { transfers: text('10000'), kills: text('10'), seed: text('1') },
});
function wholeNumber(name: keyof typeof values, min: number, max: number): number {
  const value = Number(values[name]);
  if (/^\d+$/.test(values[name]) && value >= min && value <= max) return value;
  console.error(`--${name} is "${values[name]}"; it must be a whole number from ${min} to ${max}`);
  process.exit(2);
}
const [count, kills, seed] = [
  wholeNumber('transfers', 1, 1e6),
  wholeNumber('kills', 0, 1_000),
  wholeNumber('seed', 0, 2 ** 32 - 1),
];

const [branches, accountsOfBranch, openingCents, workerCount] = [20, 5, 10_000, 2];
const random = seededRandom(seed);
const pick = (choices: number) => Math.floor(random() * choices);
const accounts = Array.from(
  { length: branches * accountsOfBranch },
  (_, index) => `account-${index}`,
);
const transfers = Array.from({ length: count }, (_, index): Transfer => {
  const [branch, from] = [pick(branches), pick(accountsOfBranch)];
  const account = (place: number) =>
    `account-${branch * accountsOfBranch + (place % accountsOfBranch)}`;
  const to = account(from + 1 + pick(accountsOfBranch - 1));
  return {
    id: `transfer-${index}`,
    branch: `branch-${branch}`,
    from: account(from),
    to,
    cents: 1 + pick(openingCents),
  };
});

/**
 * The balances and refusals of these transfers in this order, calculated without the database and
 * the toolkit.
 */
function calculate(inOrder: readonly Transfer[]) {
  const balances = new Map(accounts.map((id) => [id, openingCents]));
  const balanceOf = (id: string) => balances.get(id) ?? 0;
  const refused = new Set<string>();
  for (const { id, from, to, cents } of inOrder) {
    if (balanceOf(from) < cents) refused.add(id);
    else balances.set(from, balanceOf(from) - cents).set(to, balanceOf(to) + cents);
  }
  return { balances, refused };
}

const server = await startPostgresServer({ durable: true });
const emulator = await startEmulator({
  faults: {
    seed,
    rules: [
      { kind: 'duplicate', probability: 0.2 },
      { kind: 'reorder', probability: 0.2, delayMs: 500 },
      { kind: 'redeliver-after-ack', probability: 0.05 },
    ],
  },
});
const pool = new pg.Pool({ connectionString: server.url });
await pool.query(tables);
await pool.query('INSERT INTO accounts SELECT unnest($1::text[]), $2', [accounts, openingCents]);

const env = {
  ...process.env,
  ...emulator.env,
  GOOGLE_CLOUD_PROJECT: 'bank',
  DATABASE_URL: server.url,
  LOG_LEVEL: 'error',
};
const workers = startWorkers(workerCount, env, (error) => {
  throw error;
});

/** Each branch requests its transfers one after the other. */
let requested = 0;
async function requestAll(ofBranch: readonly Transfer[]): Promise<void> {
  for (const transfer of ofBranch) {
    await workers.request(transfer);
    requested += 1;
  }
}

const decided = async (): Promise<number> =>
  (await pool.query("SELECT count(*)::int FROM transfers WHERE state <> 'requested'")).rows[0]
    .count;

/** Gives up once nothing has moved for three minutes; the figures then show what is missing. */
async function until(isSo: () => boolean | Promise<boolean>): Promise<void> {
  let [progress, progressAtMs] = [-1, 0];
  const isStalled = async () => {
    const now = requested + (await decided());
    if (now > progress) [progress, progressAtMs] = [now, performance.now()];
    return performance.now() - progressAtMs > 180_000;
  };
  await waitFor(async () => (await isSo()) || isStalled(), { interval: 250 });
}

for (const ofBranch of Map.groupBy(transfers, ({ branch }) => branch).values())
  void requestAll(ofBranch);
for (let kill = 1; kill <= kills; kill++) {
  await until(() => requested >= (count * kill) / (kills + 1));
  console.log(`kill ${kill}: ${requested} transfers requested, ${await decided()} decided`);
  await workers.replace(pick(workerCount));
}
// Every copy must have been delivered and acked before the balances count.
await until(async () => (await decided()) === count && emulator.pubsub.backlog() === 0);
await workers.stop();

const expected = calculate(transfers);
const { rows: balances } = await pool.query<{ id: string; cents: number }>(
  'SELECT id, cents::int FROM accounts',
);
const { rows: states } = await pool.query<{ id: string; state: string }>(
  'SELECT id, state FROM transfers',
);
const differing = (from: typeof expected) =>
  balances.filter(({ id, cents }) => from.balances.get(id) !== cents).length;
const faults = emulator.faults.counts();
const figures = {
  transfers: count,
  booked: states.filter(({ state }) => state === 'booked').length,
  refused: states.filter(({ state }) => state === 'refused').length,
  duplicates: faults.duplicate + faults['redeliver-after-ack'],
  reordered: faults.reorder,
  kills,
  accounts: balances.length,
  wrongBalances: differing(expected),
  wrongDecisions:
    count -
    states.filter(({ id, state }) => state === (expected.refused.has(id) ? 'refused' : 'booked'))
      .length,
  unacked: emulator.pubsub.backlog(),
  // Shows that the check depends on the order.
  wrongBalancesIfReversed: differing(calculate(transfers.toReversed())),
};
const exact = figures.wrongBalances + figures.wrongDecisions + figures.unacked === 0;

await pool.end();
await Promise.all([emulator.close(), server.stop()]);
console.log(JSON.stringify({ example: 'bank', ...figures, exact }));
process.exit(exact ? 0 : 1);
