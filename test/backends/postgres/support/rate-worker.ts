/**
 * A worker program with a shared rate. It prints the time at which each handler call starts, and
 * shuts down on SIGTERM.
 */

import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import pg from 'pg';

export type Plan = {
  /** The `dist/src` folder of the toolkit. */
  readonly build: string;
  readonly url: string;
  readonly perSecond: number;
};
export type Report = { readonly said: 'ready' } | { readonly said: 'start'; readonly atMs: number };

const plan: Plan = JSON.parse(process.argv[2] ?? '');
const entry = (file: string) => import(pathToFileURL(`${plan.build}/entry/${file}.js`).href);
const { connect }: typeof import('../../../../src/entry/index.ts') = await entry('index');
const { postgres }: typeof import('../../../../src/entry/postgres.ts') = await entry('postgres');

// Written synchronously, so that SIGKILL loses no report.
const report = (line: Report) => writeSync(1, `${JSON.stringify(line)}\n`);

const pool = new pg.Pool({ connectionString: plan.url });
const ptk = await connect({
  database: postgres(pool),
  create: false,
  log: { debug() {}, info() {}, warn() {}, error: console.error },
});
const terminated = once(process, 'SIGTERM');
await ptk.subscribe(
  'orders',
  async ({ key }, { transaction }) => {
    report({ said: 'start', atMs: Date.now() });
    await transaction.query('INSERT INTO handled (key) VALUES ($1)', [key]);
  },
  {
    rate: { perSecond: plan.perSecond, shared: true },
    transaction: true,
    retry: { minMs: 50, maxMs: 200, attempts: 20 },
    dedup: { leaseMs: 10_000 },
    pull: { sweepEveryMs: 1_000 },
  },
);
report({ said: 'ready' });
await terminated;
await ptk.close();
await pool.end();
