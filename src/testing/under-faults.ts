import { clearInterval, setInterval } from 'node:timers';
import type { ConnectOptions, FirestoreTransaction, Toolkit } from '../connect/api.ts';
import type { ReplaceableCalls } from '../connect/open.ts';
import { startEmulator } from '../console/emulator.ts';
import type { FaultRule } from '../emulator/core/faults.ts';
import { type ManualTime, manualTime, realTime, type Time } from '../emulator/core/time.ts';
import type { Emulator } from '../emulator/server.ts';
import type { Database } from '../shared/backends/store/database.ts';
import { textOf } from '../shared/core/errors.ts';
import { checkedOptions, checkValue, is, type Shape } from '../shared/core/option-checks.ts';
import type { Log } from '../shared/core/ports.ts';
import { silentLog } from './doubles.ts';
import { createRestarts } from './restarts.ts';
import { testDatabaseOf } from './test-database.ts';

export type ScenarioContext<T extends Time = Time> = {
  readonly seed: number;
  readonly emulator: Emulator<T>;
  readonly time: T;
};

/**
 * Subscribes, publishes, awaits `ptk.settled()` and asserts. It runs once for each seed, each time
 * on an empty emulator.
 */
export type Scenario<T extends Time = Time, Transaction = FirestoreTransaction> = (
  ptk: Toolkit<Transaction>,
  context: ScenarioContext<T>,
) => unknown;

export type UnderFaultsOptions<Transaction = FirestoreTransaction> = {
  /**
   * The number of seeds to run, starting at seed 1, or a list of seeds: `[7]` reruns seed 7.
   * Default: 20.
   */
  readonly seeds?: number | readonly number[] | undefined;
  /** Gives each run manual time, which the scenario moves with `time.advance`. */
  readonly manualTime?: boolean | undefined;
  /** Receives the toolkit's log, which is discarded by default. */
  readonly log?: Log | undefined;
  /**
   * `postgres(…)`, to use Postgres instead of Firestore. Each seed gets a temporary schema; the
   * scenario must empty your tables.
   */
  readonly database?: Database<Transaction> | undefined;
};

const anySeed = is.integer(0, 2 ** 32 - 1);
const shape: Shape<UnderFaultsOptions> = {
  seeds: is.either(
    is.integer(1, 100_000),
    is.rule(
      `an array of one or more seeds, each ${anySeed.must}`,
      (value) => is.listOf(anySeed).accepts(value) && Object(value).length > 0,
    ),
  ),
  manualTime: is.boolean,
  log: is.having('a logger with debug, info, warn and error', 'debug', 'info', 'warn', 'error'),
  database: is.having('postgres(pool) or postgres(pglite) of pubsub-toolkit/postgres', 'openStore'),
};

/**
 * Runs a scenario once for each seed, under duplicates, reordering, lost responses and restarts.
 *
 * @throws Error at the first seed that fails, with that seed in its message and as `seed`, and the
 * scenario's error as `cause`; INVALID_SETTINGS
 * @example
 * await underFaults(async (ptk) => {
 *   const charged = new Set();
 *   await ptk.subscribe('billing', (message, { idempotencyKey }) => charged.add(idempotencyKey), { topic: 'orders' });
 *   await ptk.publish('orders', { key: 'order-17', json: { total: 20 } });
 *   await ptk.settled();
 *   assert.equal(charged.size, 1);
 * }, { seeds: 20 });
 */
export function underFaults<Transaction = FirestoreTransaction>(
  scenario: Scenario<ManualTime, Transaction>,
  options: UnderFaultsOptions<Transaction> & { readonly manualTime: true },
): Promise<void>;
export function underFaults<Transaction = FirestoreTransaction>(
  scenario: Scenario<Time, Transaction>,
  options?: UnderFaultsOptions<Transaction>,
): Promise<void>;
export async function underFaults(
  scenario: Scenario<ManualTime>,
  given?: UnderFaultsOptions,
): Promise<void> {
  checkValue('underFaults', 'the scenario', scenario, is.function);
  const { seeds = 20, ...options } = checkedOptions('underFaults', given, shape, {
    seed: 'To run one seed, write seeds: [7]',
  });
  for (const seed of typeof seeds === 'number'
    ? Array.from({ length: seeds }, (_, index) => index + 1)
    : [...seeds])
    await runSeed(scenario as Scenario, seed, options);
}

/** Each lost response costs a client's real back-off, so they are few. */
const rules: readonly FaultRule[] = [
  { kind: 'duplicate', probability: 0.3 },
  { kind: 'reorder', probability: 0.4, delayMs: 200 },
  { kind: 'drop-ack', probability: 0.15 },
  { kind: 'redeliver-after-ack', probability: 0.15 },
  { kind: 'double-dispatch', probability: 0.3 },
  { kind: 'answer-lost', rpc: 'Publisher.Publish', probability: 0.2, times: 2 },
  { kind: 'answer-lost', rpc: 'CloudTasks.CreateTask', probability: 0.2, times: 1 },
];
/** Only during `settled`, so that it spares the scenario's own setup. */
const lostCommit: FaultRule = {
  kind: 'answer-lost',
  rpc: 'Firestore.Commit',
  probability: 0.1,
  times: 1,
};

/** A message whose handler always fails would be redelivered for ever. */
const mostRedeliveries = 30;
const expediteEveryMs = 50;

async function runSeed(
  scenario: Scenario,
  seed: number,
  options: UnderFaultsOptions,
): Promise<void> {
  const { loadConnect } = await import('../connect/open.ts');
  const time = options.manualTime ? manualTime() : realTime();
  const emulator = await startEmulator({ time, faults: { seed, rules } });
  const restarts = createRestarts(seed);
  const expediting = startExpediting(emulator);
  /** Goes on until no restart is under way and no fault holds a message back. */
  const outlastingFaults =
    (settled: ReplaceableCalls['settled']): ReplaceableCalls['settled'] =>
    async (limits) => {
      const removeRule = emulator.faults.add(lostCommit);
      try {
        for (let isOver = false; !isOver;) {
          const before = restarts.count() + expediting.count();
          await settled(limits);
          await restarts.ended();
          expediting.now();
          isOver = restarts.count() + expediting.count() === before;
        }
      } finally {
        removeRule();
      }
    };
  const database = testDatabaseOf(options.database);
  let ptk: Toolkit | undefined;
  try {
    const connectNow = await loadConnect(
      (own) => ({
        subscribe: restarts.restarting(own.subscribe),
        receive: restarts.interrupting(own.receive),
        settled: outlastingFaults(own.settled),
      }),
      options.database === undefined,
    );
    // Without the process's variables: REDIS_URL, for one, would carry keys from one seed to the
    // next.
    const connecting: ConnectOptions = { log: options.log ?? silentLog, ...database.options };
    const connection = connectNow(
      connecting,
      { GOOGLE_CLOUD_PROJECT: 'local', ...emulator.env },
      emulator,
    );
    ptk = connection.toolkit;
    await connection.started;
    try {
      await scenario(ptk, { seed, emulator, time });
    } catch (cause) {
      const counts = Object.entries({ ...emulator.faults.counts(), restart: restarts.count() });
      const faults =
        counts.flatMap(([kind, count]) => (count > 0 ? [`${kind}: ${count}`] : [])).join(', ') ||
        'no faults';
      const message = `the scenario fails at seed ${seed} (${faults}); run it alone with { seeds: [${seed}] }\n${textOf(cause)}`;
      throw Object.assign(new Error(message, { cause }), { seed });
    }
  } finally {
    restarts.stop();
    expediting.stop();
    emulator.faults.replace([]);
    await ptk?.close();
    await emulator.close();
    await database.drop();
  }
}

/**
 * Delivers the messages that a fault has held back without waiting for their ack deadline or
 * back-off. Time does not move, so no delayed message or retry comes early.
 */
function startExpediting({ pubsub }: Emulator) {
  let count = 0;
  const now = (): void => {
    for (const { name } of pubsub.subscriptions())
      if (
        pubsub.messages(name).some(({ deliveryAttempts }) => deliveryAttempts < mostRedeliveries) &&
        pubsub.expedite(name)
      )
        count += 1;
  };
  const timer = setInterval(now, expediteEveryMs);
  return { now, count: () => count, stop: () => clearInterval(timer) };
}
