import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { PubSub } from '@google-cloud/pubsub';
import { startPostgresServer } from '../scripts/servers/postgres-server.ts';
import { slowLink, slowUrl, suspendLatency } from './connect/slow-link.ts';
import { projectId, queues } from './emulator/project.ts';
import { type Load, load } from './function/load.ts';
import { numbered, type Side } from './function/sides.ts';
import { type Benchmark, type Figures, median } from './measure/figures.ts';
import { whole } from './measure/flags.ts';
import { printMarkdown } from './measure/markdown.ts';
import { ratioWithSpread } from './measure/rounds.ts';
import { startSink } from './route/sink.ts';
import { type Environment, inFramework, pushOf, startServer } from './start/processes.ts';
import { onEmulator } from './start/services.ts';

const dist = join(import.meta.dirname, '../../dist');
const warmUpMessages = 10_000;
const roundMs = 4_000;

const labels = {
  forward: 'A function that only forwards',
  postgres: 'Route on Postgres',
  firestore: 'Route on Firestore',
} as const;
type Name = keyof typeof labels;

/** Starts a function with a sink of its own, and warms the function up. */
async function startSide(name: Name, env: Environment, latencyMs: number) {
  const sink = await startSink(latencyMs);
  const variables = { ...env, SINK: sink.url, CONSUMER: name };
  const plan =
    name === 'forward'
      ? inFramework(name, join(import.meta.dirname, 'route/forward.mjs'), variables)
      : inFramework('route', join(dist, 'deploy/functions'), variables);
  const lane = () => {
    const next = numbered();
    return () => pushOf({ ...next().body, subscription: env.SUBSCRIPTION });
  };
  const side: Side = { ...plan, lane };
  const server = await startServer(side, lane()());
  process.once('exit', () => void server.stop());
  let acked = 1;
  const round = async (): Promise<Load> => {
    const result = await load(server, side, roundMs);
    acked += result.messages;
    sink.verify();
    if (sink.calls() !== acked)
      throw new Error(`${name} acked ${acked} messages, and its sink got ${sink.calls()}`);
    return result;
  };
  while (acked < warmUpMessages) await round();
  return { name, round, stop: server.stop, rounds: [] as Load[] };
}

function report(sides: readonly { name: Name; rounds: readonly Load[] }[]): Figures {
  const ratesOf = (rounds: readonly Load[] = []) => rounds.map(({ perSecond }) => perSecond);
  const figures: Record<string, number | null> = {};
  const rows = sides.map(({ name, rounds }) => {
    const perSecond = Math.round(median(ratesOf(rounds)));
    const cpuUs = Math.round(1_000 * median(rounds.map(({ cpuMs }) => cpuMs)));
    const ratios = ratioWithSpread(`${name}Ratio`, ratesOf(rounds), ratesOf(sides[0]?.rounds));
    Object.assign(figures, { [`${name}PerSecond`]: perSecond, [`${name}CpuUs`]: cpuUs }, ratios);
    const [ratio, min, max] = Object.values(ratios).map((value) => value?.toFixed(2));
    const numbers = [perSecond, cpuUs].map((value) => value.toLocaleString('en'));
    return [labels[name], ...numbers, name === 'forward' ? '' : `${ratio} (${min}–${max})`];
  });
  const header = ['Messages per second', 'CPU per message, µs', 'Ratio of the rates (range)'];
  printMarkdown(['Function', ...header], rows);
  return figures;
}

/** The subscription that the pushes name. Nothing is published, so its endpoint is never called. */
async function createSubscription({ PUBSUB_EMULATOR_HOST: apiEndpoint = '' }: Environment) {
  const pubsub = new PubSub({ projectId, apiEndpoint, emulatorMode: true });
  const [{ name }] = await pubsub.createSubscription('pushed', 'route', {
    pushConfig: { pushEndpoint: `http://${apiEndpoint}/unused` },
    ackDeadlineSeconds: 60,
    retryPolicy: { minimumBackoff: { seconds: 1 } },
  });
  await pubsub.close();
  return name;
}

/**
 * The route function with an HTTP sink and 64 streams, beside a function that only forwards to such
 * a sink. `--latency-ms` is added to each round trip to the store, and makes the sinks take a
 * varying time.
 */
export const benchmark: Benchmark = async (args) => {
  const options = {
    repeats: { type: 'string', default: '3' },
    'latency-ms': { type: 'string', default: '0' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  const repeats = whole('repeats', values.repeats, 1);
  const latencyMs = whole('latency-ms', values['latency-ms'], 0);
  const postgres = await startPostgresServer({ durable: true });
  return onEmulator(async (emulator) => {
    const env = {
      ...emulator,
      FIRESTORE_EMULATOR_HOST: await slowLink(emulator.FIRESTORE_EMULATOR_HOST ?? '', latencyMs),
      SUBSCRIPTION: await createSubscription(emulator),
      TASK_QUEUES: queues.join(','),
      DEAD_LETTER_TOPIC: 'final',
      SINK_TIMEOUT_MS: '20000',
    };
    const onPostgres = { STORE: 'postgres', DATABASE_URL: await slowUrl(postgres.url, latencyMs) };
    await migrate({ ...env, ...onPostgres });
    const resumeLatency = suspendLatency();
    const sides = [
      await startSide('forward', env, latencyMs),
      await startSide('postgres', { ...env, ...onPostgres }, latencyMs),
      await startSide('firestore', env, latencyMs),
    ];
    resumeLatency();
    for (let repeat = 0; repeat < repeats; repeat++)
      for (const { round, rounds } of sides) rounds.push(await round());
    await Promise.all(sides.map(({ stop }) => stop()));
    return report(sides);
  }).finally(postgres.stop);
};

const migrate = (env: Environment) =>
  promisify(execFile)(process.execPath, [join(dist, 'src/cli/main.js'), 'migrate'], {
    env: { ...process.env, ...env },
  });
