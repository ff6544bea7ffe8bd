import type { servers } from './servers.ts';
import type { Side } from './side.ts';
import { guarantees, guardUpTo, steps } from './sides/guarantees.ts';
import { firestoreGuard, postgresGuard, redisGuard } from './sides/guards.ts';
import { minimal } from './sides/minimal.ts';
import { bullmq, graphileWorker, pgBoss } from './sides/peers.ts';
import { toolkit } from './sides/toolkit.ts';
import { firestoreStore, postgresStore, redisStore } from './stores.ts';

export type Row = {
  /** The name that `--side` selects. */
  readonly name: string;
  readonly label: string;
  readonly side: Side;
  /** The names of the rows that this row is compared with. */
  readonly baselines: {
    readonly [Kind in 'minimal' | 'graphile' | 'pgBoss' | 'bullmq' | 'unordered']?: string;
  };
};

/** One column of the results. */
export type Part = {
  readonly title: string;
  readonly server: keyof typeof servers;
  readonly rows: readonly Row[];
  /** How many messages are timed by default, after the warm-up. */
  readonly messages: number;
  readonly messagesPerStream?: number;
  readonly latencyMs?: number;
  readonly workers?: number;
};

const row = (name: string, label: string, side: Side, baselines: Row['baselines'] = {}): Row => ({
  name,
  label,
  side,
  baselines,
});

const ordered = { isOrdered: true };
const toMinimal = { minimal: 'minimal' };
const toGraphile = { graphile: 'graphile' };

const postgresRows = [
  row('minimal', 'Minimal consumer, transactions', minimal(postgresStore, postgresGuard)),
  row('graphile', 'Graphile Worker, no transaction', graphileWorker),
  row('pgBoss', 'pg-boss, transactions of 100', pgBoss),
  row('lease', 'Toolkit, no transaction', toolkit(postgresStore, 'lease'), toGraphile),
  row('transaction', 'Toolkit, transactions', toolkit(postgresStore, 'transaction'), toMinimal),
  row('batch', 'Toolkit, transactions of 100', toolkit(postgresStore, 'batch'), {
    ...toGraphile,
    pgBoss: 'pgBoss',
  }),
  row('ordered', 'Toolkit, ordered transactions', toolkit(postgresStore, 'transaction', ordered), {
    unordered: 'transaction',
  }),
  row(
    'orderedBatch',
    'Toolkit, ordered transactions of 100',
    toolkit(postgresStore, 'batch', ordered),
    { unordered: 'batch' },
  ),
];
const onPostgres = (...names: string[]) => postgresRows.filter(({ name }) => names.includes(name));
const mainRows = onPostgres('minimal', 'graphile', 'pgBoss', 'transaction', 'batch', 'ordered');

const redisRows = [
  row('minimal', 'Minimal consumer', minimal(redisStore, redisGuard)),
  row('bullmq', 'BullMQ', bullmq),
  row('lease', 'Toolkit', toolkit(redisStore, 'lease'), { ...toMinimal, bullmq: 'bullmq' }),
];

const withClaim = () => firestoreGuard(false);
const inTransaction = () => firestoreGuard(true);
const firestoreRows = [
  row('minimalLease', 'Minimal consumer, no transaction', minimal(firestoreStore, withClaim)),
  row('lease', 'Toolkit, no transaction', toolkit(firestoreStore, 'lease'), {
    minimal: 'minimalLease',
  }),
  row('minimal', 'Minimal consumer, transactions', minimal(firestoreStore, inTransaction)),
  row('transaction', 'Toolkit, transactions', toolkit(firestoreStore, 'transaction'), toMinimal),
  row(
    'minimalOrdered',
    'Minimal consumer, ordered transactions',
    minimal(firestoreStore, inTransaction, ordered),
  ),
  row('ordered', 'Toolkit, ordered transactions', toolkit(firestoreStore, 'transaction', ordered), {
    minimal: 'minimalOrdered',
    unordered: 'transaction',
  }),
];

const guaranteeRows = steps.map((step) =>
  row(
    step,
    guarantees[step],
    minimal(postgresStore, (url) => guardUpTo(step, url)),
  ),
);

export const parts: Readonly<Record<string, Part>> = {
  postgres: { title: 'Postgres', server: 'postgres', rows: postgresRows, messages: 12_000 },
  postgresLongStreams: {
    title: 'Postgres',
    server: 'postgres',
    rows: onPostgres('ordered', 'orderedBatch'),
    messages: 12_000,
    messagesPerStream: 200,
  },
  postgres10ms: {
    title: 'Postgres',
    server: 'postgres',
    rows: mainRows,
    messages: 2_400,
    latencyMs: 10,
  },
  postgresWorkers: {
    title: 'Postgres',
    server: 'postgres',
    rows: mainRows,
    messages: 12_000,
    workers: 3,
  },
  redis: { title: 'Redis', server: 'redis', rows: redisRows, messages: 18_000 },
  firestore: { title: 'Firestore', server: 'firestore', rows: firestoreRows, messages: 3_600 },
  guarantees: {
    title: 'Added guarantee',
    server: 'postgres',
    rows: [...onPostgres('minimal'), ...guaranteeRows],
    messages: 6_000,
  },
};
