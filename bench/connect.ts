import { parseArgs } from 'node:util';
import { startPostgresServer } from '../scripts/servers/postgres-server.ts';
import { startRedisServer } from '../test/support/servers/redis-server.ts';
import { firestoreFloor, postgresFloor, redisFloor } from './connect/floors.ts';
import { bullmq, graphileWorker, pgBoss } from './connect/peers.ts';
import { loneMs, type Side, throughput } from './connect/round.ts';
import { backlog, instances, processes } from './connect/scale.ts';
import { bareClient as bare, toolkit } from './connect/sides.ts';
import { slowLink, slowUrl } from './connect/slow-link.ts';
import { printTables } from './connect/tables.ts';
import { createWorkerParts, workerRows } from './connect/workers/rows.ts';
import { benchmark as delay } from './delay.ts';
import { startOurs } from './emulator/servers.ts';
import { benchmark as functions } from './function.ts';
import { type Benchmark, type Figures, measureParts, median } from './measure/figures.ts';
import { matching, positive, whole } from './measure/flags.ts';
import { printOwnProfile } from './measure/own-profile.ts';
import { inTurn, ratioWithSpread } from './measure/rounds.ts';

type Setup = {
  readonly repeats: number;
  readonly messages: number;
  readonly streams: number;
  readonly latencyMs: number;
  readonly scale: number;
  readonly profile: boolean;
};

/** The rounds of the fastest sides would otherwise be over in a fraction of a second. */
const factorOf = (side: string): number => (/^(bare|redis|bullmq)/.test(side) ? 8 : 1);

const warmUpMessages = 1_000;

/** Measures the sides in turn. @returns their rounds, and each side's median as a figure */
async function rates<Name extends string>(
  { repeats, messages, streams, profile }: Setup,
  sides: Readonly<Record<Name, Side>>,
) {
  const measures = Object.entries<Side>(sides).map(([name, side]) => {
    const counts = [Math.min(messages, warmUpMessages)];
    return [
      name,
      () => throughput(side, (counts.pop() ?? messages) * factorOf(name), streams),
    ] as const;
  });
  const rounds = await inTurn('messages a second', repeats, Object.fromEntries(measures));
  for (const [name, measure] of profile ? measures : []) await printOwnProfile(name, measure);
  const medians = Object.fromEntries(
    Object.entries(rounds).map(([name, values]) => [`${name}PerSecond`, median(values)]),
  );
  return { rounds: rounds as Record<Name, readonly number[]>, medians };
}

/** Figures of another benchmark, under new names. */
const picked = (figures: Figures | undefined, names: Readonly<Record<string, string>>): Figures =>
  Object.fromEntries(Object.entries(names).map(([name, from]) => [name, figures?.[from] ?? null]));

/** The ratio of a mode to its minimal equivalent. */
const toFloor = <Mode extends string>(
  rounds: Record<NoInfer<Mode | `${Mode}Floor`>, readonly number[]>,
  mode: Mode,
) => ratioWithSpread(`${mode}RatioToFloor`, rounds[mode], rounds[`${mode}Floor`]);

const faster = (one: readonly number[], other: readonly number[]) =>
  median(one) > median(other) ? one : other;

/** The toolkit's default pool of 10, and its own five connections. */
const postgresConnections = 15;

/** With added latency the number of connections limits throughput, so all sides then get the same. */
const besidePostgresQueues =
  (suffix: string, isOrdered: boolean, latencyMs?: number) => async (setup: Setup) => {
    const server = await startPostgresServer({ durable: true });
    try {
      const postgresUrl = await slowUrl(server.url, latencyMs ?? setup.latencyMs);
      const connections = latencyMs && postgresConnections;
      const mode = `postgres${suffix}`;
      const [boss, graphile] = [`pgBoss${suffix}`, `graphile${suffix}`];
      const { rounds, medians } = await rates(setup, {
        [mode]: toolkit({ postgresUrl, transaction: true, isOrdered }),
        [boss]: pgBoss(postgresUrl, isOrdered, connections),
        [graphile]: graphileWorker(postgresUrl, isOrdered, connections),
        [`${mode}Floor`]: postgresFloor(postgresUrl, isOrdered),
      });
      const of = (name: string) => rounds[name] ?? [];
      return {
        ...medians,
        ...ratioWithSpread(`${mode}RatioToFloor`, of(mode), of(`${mode}Floor`)),
        ...ratioWithSpread(`${mode}Ratio`, of(mode), faster(of(boss), of(graphile))),
      };
    } finally {
      await server.stop();
    }
  };

const workers = createWorkerParts();

const parts: Readonly<Record<string, (setup: Setup) => Promise<Figures>>> = {
  async firestore(setup) {
    const { rounds, medians } = await rates(setup, {
      bare,
      once: toolkit({}),
      onceFloor: firestoreFloor({}),
      transaction: toolkit({ transaction: true }),
      transactionFloor: firestoreFloor({ transaction: true }),
    });
    return {
      ...medians,
      ...ratioWithSpread('onceRatio', rounds.once, rounds.bare),
      ...toFloor(rounds, 'once'),
      ...toFloor(rounds, 'transaction'),
    };
  },

  async firestoreOrdered(setup) {
    const ordered = toolkit({ isOrdered: true });
    const orderedTransaction = toolkit({ isOrdered: true, transaction: true });
    const { rounds, medians } = await rates(setup, {
      bareBesideOrdered: bare,
      ordered,
      orderedFloor: firestoreFloor({ isOrdered: true }),
      orderedTransaction,
      orderedTransactionFloor: firestoreFloor({ isOrdered: true, transaction: true }),
    });
    return {
      ...medians,
      ...toFloor(rounds, 'ordered'),
      ...toFloor(rounds, 'orderedTransaction'),
      ...ratioWithSpread('orderedRatio', rounds.ordered, rounds.bareBesideOrdered),
      ...ratioWithSpread(
        'orderedTransactionRatio',
        rounds.orderedTransaction,
        rounds.bareBesideOrdered,
      ),
    };
  },

  async redis(setup) {
    const server = await startRedisServer();
    try {
      const redisUrl = await slowUrl(server.url, setup.latencyMs);
      const sides = {
        bareBesideRedis: bare,
        redis: toolkit({ redisUrl }),
        redisFloor: redisFloor(redisUrl),
        bullmq: bullmq(redisUrl),
      };
      const { rounds, medians } = await rates(setup, sides);
      return {
        ...medians,
        ...toFloor(rounds, 'redis'),
        ...ratioWithSpread('redisRatio', rounds.redis, rounds.bareBesideRedis),
        ...ratioWithSpread('redisRatioToBullmq', rounds.redis, rounds.bullmq),
      };
    } finally {
      await server.kill();
    }
  },

  postgres: besidePostgresQueues('', false),
  postgresOrdered: besidePostgresQueues('Ordered', true),
  postgres10ms: besidePostgresQueues('10ms', false, 10),
  postgresOrdered10ms: besidePostgresQueues('Ordered10ms', true, 10),

  async lone({ repeats }) {
    const ms = await inTurn('ms for a lone message', repeats, {
      bare: () => loneMs(bare),
      once: () => loneMs(toolkit({})),
      ordered: () => loneMs(toolkit({ isOrdered: true })),
    });
    return {
      loneBareMs: median(ms.bare),
      loneOnceMs: median(ms.once),
      loneOrderedMs: median(ms.ordered),
      ...ratioWithSpread('loneOnceRatio', ms.once, ms.bare),
      ...ratioWithSpread('loneOrderedRatio', ms.ordered, ms.bare),
    };
  },

  async fifoFunction({ repeats }) {
    const figures = await functions([
      '--only',
      'throughput',
      '--side',
      'fifoFirestore',
      '--repeats',
      String(repeats),
    ]);
    return picked(figures, {
      bareFunctionPerSecond: 'barePerSecond',
      fifoFunctionPerSecond: 'fifoFirestorePerSecond',
      fifoFunctionCpuMs: 'fifoFirestoreCpuMs',
      fifoFunctionRatio: 'fifoFirestoreRateRatio',
      fifoFunctionRatioMin: 'fifoFirestoreRateRatioMin',
      fifoFunctionRatioMax: 'fifoFirestoreRateRatioMax',
    });
  },

  lateness: async ({ repeats }) =>
    (await delay(['--only', 'lateness', '--repeats', String(repeats)])) ?? {},
  processes,
  instances,
  backlog,
  ...workers.parts,
};

const defaultParts = Object.keys(parts).filter(
  (name) => !workerRows.some((row) => row.name === name && row.isOptional),
);

/**
 * From `publish` to the handler with default settings, compared with minimal equivalents, Google's
 * client and other job queues, and with one, two and four workers.
 */
export const benchmark: Benchmark = async (args) => {
  const options = {
    only: { type: 'string', multiple: true, default: defaultParts },
    repeats: { type: 'string', default: '3' },
    messages: { type: 'string', default: '2000' },
    streams: { type: 'string', default: '64' },
    'latency-ms': { type: 'string', default: '0' },
    scale: { type: 'string', default: '1' },
    profile: { type: 'boolean', default: false },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  const names = matching('part', Object.keys(parts), values.only);
  const streams = whole('streams', values.streams, 1);
  const setup: Setup = {
    repeats: whole('repeats', values.repeats, 1),
    messages: Math.max(whole('messages', values.messages, 1), streams),
    streams,
    latencyMs: whole('latency-ms', values['latency-ms'], 0),
    scale: positive('scale', values.scale),
    profile: values.profile,
  };
  const emulator = await startOurs(['--max-old-space-size=4000']);
  process.env.PUBSUB_EMULATOR_HOST = await slowLink(emulator.addresses.pubsub, setup.latencyMs);
  process.env.FIRESTORE_EMULATOR_HOST = await slowLink(
    emulator.addresses.firestore,
    setup.latencyMs,
  );
  try {
    const figures = await measureParts(parts, names, setup);
    printTables(figures);
    return figures;
  } finally {
    await Promise.all([emulator.stop(), workers.stop()]);
  }
};
