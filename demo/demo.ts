import { PubSub } from '@google-cloud/pubsub';
import type { Invocation } from '../src/cli/command-line/invocation.ts';
import { type FaultRule, seededRandom } from '../src/emulator/core/faults.ts';
import { pubsubPublisher } from '../src/shared/backends/google/pubsub.ts';
import { checkEffects } from './check.ts';
import { scheduleFifo } from './deployables.ts';
import { readDeliveries } from './input.ts';
import { demoDatabase } from './open-database.ts';
import { trackProgress } from './progress.ts';
import { publishAll } from './publish.ts';
import { type DemoResult, progressBar, table } from './report.ts';
import { prepare } from './resources.ts';
import { projectId, type Stack, type StackOptions, startStack, topics } from './stack.ts';
import { unrulyPublisher } from './unruly-publisher.ts';

/** The demo gives up after this long without progress; Google's emulators are slow. */
const giveUpAfterMs = { embedded: 90_000, official: 300_000 };
const pollMs = 200;

/** Resolves to the exit code: 0 when nothing was lost, doubled, out of order or early. */
export async function runDemo({ flags }: Invocation<'demo'>): Promise<number> {
  const { keep, ...options } = {
    ...readFlags(flags),
    official: readOfficial(process.env.EMULATORS),
  };
  // A signal alone would end this process without its exit hook, and leave the others behind; npm
  // hands on a second one.
  process.on('SIGINT', () => process.exit(130)).on('SIGTERM', () => process.exit(143));
  const startedAtMs = performance.now();
  const suppressed = { count: 0 };
  const stack = await startStack({
    ...options,
    onLog: ({ reason }) => {
      if (reason === 'duplicate' || reason === 'old') suppressed.count += 1;
    },
  });
  try {
    const result = await pushThrough(stack, options, startedAtMs, suppressed);
    console.log(JSON.stringify({ demo: result }));
    if (keep) await keepRunning(stack, options.official);
    return result.lost + result.doubled + result.outOfOrder + result.early === 0 ? 0 : 1;
  } finally {
    await stack.stop();
  }
}

/** Until a signal ends it all. */
async function keepRunning(stack: Stack, official: boolean): Promise<never> {
  for (const [name, value] of Object.entries(stack.env)) console.log(`export ${name}=${value}`);
  if (official)
    console.log(
      'These are for another shell: there `npx pubsub-toolkit console` shows what the webhooks left.',
    );
  else {
    await stack.emulators.setFaults([]);
    console.log(
      `What became of each webhook: http://${stack.env.PUBSUB_EMULATOR_HOST}/console/ until Ctrl-C`,
    );
  }
  scheduleFifo(stack.urls);
  return new Promise<never>(() => {});
}

type DemoOptions = Pick<StackOptions, 'seed' | 'without' | 'official'> & {
  readonly chaos: number;
  readonly rounds: number;
};

async function pushThrough(
  stack: Stack,
  options: DemoOptions,
  startedAtMs: number,
  suppressed: { count: number },
): Promise<DemoResult> {
  Object.assign(process.env, stack.env, { METADATA_SERVER_DETECTION: 'none' });
  const pubsub = new PubSub({ projectId });
  const db = await demoDatabase(stack.env);
  const forwarded = await prepare(stack, pubsub, options);
  const random = seededRandom(options.seed);
  const deliveries = readDeliveries(options.rounds, options.chaos, random);
  // Google's emulators take no faults: there the publisher alone makes trouble.
  const unruly = options.official
    ? unrulyPublisher(pubsubPublisher(pubsub), options.chaos, random)
    : undefined;
  if (!unruly) await stack.emulators.setFaults(faultsOf(options.chaos));
  const bar = progressBar(deliveries.length);

  const publishing = publishAll(
    deliveries,
    unruly ?? pubsubPublisher(pubsub),
    db.streams(),
    topics,
  );
  publishing.catch(() => {});
  const schedule = scheduleFifo(stack.urls);
  const killAt = options.chaos > 0 ? Math.floor(deliveries.length * 0.3) : Number.POSITIVE_INFINITY;
  const cutAt = options.chaos > 0 ? Math.floor(deliveries.length * 0.6) : Number.POSITIVE_INFINITY;
  let killed = 0;
  let cut: number | undefined;
  const stalledMs = trackProgress(deliveries.length);
  /** Doubled effects may make up the count while messages still wait for the relay or the sweep. */
  const hasEveryKey = async () =>
    new Set((await db.effects()).map(({ key }) => key)).size >= deliveries.length;
  for (;;) {
    const done = await db.count();
    bar.show(done, killed > 0 ? 'fifo was killed and is back' : '');
    if (done >= killAt && killed === 0) {
      killed += 1;
      await stack.fifo.kill();
      await stack.fifo.restart();
    }
    if (done >= cutAt) cut ??= await db.cutConnections?.();
    if (done >= deliveries.length && (await stack.idle()) && (await hasEveryKey())) break;
    const backlog = await stack.emulators.backlog();
    const limitMs = giveUpAfterMs[options.official ? 'official' : 'embedded'];
    if (stalledMs({ effects: done, backlog, nowMs: performance.now() }) > limitMs) break;
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
  schedule.stop();
  bar.end();
  const { again, knownToOutbox } = await publishing;
  const counts = unruly?.counts ?? (await stack.emulators.faultCounts());
  const effects = await db.effects();
  const findings = checkEffects(
    deliveries.map(({ key }) => key),
    effects,
  );
  await Promise.all(forwarded.map((subscription) => subscription.close()));
  await Promise.all([pubsub.close(), db.close()]);
  const result = {
    published: deliveries.length,
    effects: findings.effects,
    duplicatesInjected: again + (counts.duplicate ?? 0),
    duplicatesSuppressed: suppressed.count + knownToOutbox,
    lost: findings.lost,
    doubled: findings.doubled,
    outOfOrder: findings.outOfOrder,
    early: findings.early,
    seconds: Math.round((performance.now() - startedAtMs) / 100) / 10,
  };
  const streams = new Set(deliveries.map(({ stream }) => stream)).size - 1;
  console.log(resultTable(result, counts, { killed, cut, streams, place: db.place }));
  return result;
}

type Run = {
  readonly killed: number;
  readonly cut: number | undefined;
  readonly streams: number;
  readonly place: string;
};

const resultTable = (
  result: DemoResult,
  faults: Readonly<Record<string, number>>,
  { killed, cut, streams, place }: Run,
): string =>
  table([
    ['published', result.published, `real GitHub webhooks, ${streams} streams`],
    ['effects', result.effects, place],
    [
      'duplicates injected',
      result.duplicatesInjected,
      `second publishes, and ${faults.duplicate ?? 0} by broker or network`,
    ],
    [
      'duplicates suppressed',
      result.duplicatesSuppressed,
      'acked without a run, or known to the outbox',
    ],
    ['held back', faults.reorder ?? 0, 'deliveries that others overtook, or requests in disorder'],
    ['answers lost', faults['answer-lost'] ?? 0, 'calls applied, then UNAVAILABLE'],
    cut === undefined
      ? ['transactions aborted', faults['abort-transaction'] ?? 0, '']
      : ['connections cut', cut, 'by the Postgres server'],
    ['killed', killed, 'kill -9 of functions/fifo at work'],
    ['lost', result.lost, ''],
    ['doubled', result.doubled, ''],
    ['out of order', result.outOfOrder, ''],
    ['early', result.early, ''],
    ['seconds', result.seconds, ''],
  ]);

/** With chaos 1 every third delivery is hit. */
const faultsOf = (chaos: number): FaultRule[] =>
  chaos === 0
    ? []
    : [
        { kind: 'duplicate', probability: 0.3 * chaos },
        { kind: 'reorder', probability: 0.3 * chaos, delayMs: 1_500 },
        { kind: 'answer-lost', rpc: 'Publisher.Publish', probability: 0.1 * chaos },
        { kind: 'answer-lost', rpc: 'Firestore.Commit', probability: 0.05 * chaos },
        { kind: 'answer-lost', rpc: 'CloudTasks.CreateTask', probability: 0.1 * chaos },
        { kind: 'abort-transaction', probability: 0.05 * chaos },
      ];

function readOfficial(emulators = 'embedded'): boolean {
  if (!['embedded', 'official'].includes(emulators))
    throw new Error(`EMULATORS is ${emulators}; it must be embedded or official`);
  return emulators === 'official';
}

function readFlags(flags: Invocation<'demo'>['flags']) {
  const values = {
    ...flags,
    seed: flags.seed ?? '1',
    chaos: flags.chaos ?? '0.5',
    rounds: flags.rounds ?? '1',
  };
  const number = (name: 'seed' | 'chaos' | 'rounds', min: number, max: number, whole: boolean) => {
    const value = Number(values[name]);
    if (!(value >= min && value <= max) || (whole && !Number.isInteger(value)))
      throw new Error(`--${name} is ${values[name]}; it must lie from ${min} to ${max}`);
    return value;
  };
  if (values.without !== undefined && !['dedup', 'fifo'].includes(values.without))
    throw new Error(`--without is ${values.without}; it must be dedup or fifo`);
  if (values.store !== undefined && !['firestore', 'postgres'].includes(values.store))
    throw new Error(`--store is ${values.store}; it must be firestore or postgres`);
  return {
    seed: number('seed', 0, 2 ** 32 - 1, true),
    chaos: number('chaos', 0, 1, false),
    rounds: number('rounds', 1, 1_000, true),
    keep: values.keep,
    production: Boolean(values.production),
    without: values.without,
    store: values.store,
  };
}
