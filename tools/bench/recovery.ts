import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import pg from 'pg';
import { connect, type Toolkit } from '../../src/entry/index.ts';
import { postgres } from '../../src/entry/postgres.ts';
import { silentLog } from '../../src/testing/doubles.ts';
import { startPostgresServer } from '../scripts/servers/postgres-server.ts';
import { startOurs } from './emulator/servers.ts';
import { type Benchmark, type Figures, measureParts } from './measure/figures.ts';

const pathOf = (path: string) => new URL(path, import.meta.url).pathname;
const indexes = pathOf('../../terraform/firestore.indexes.json');
const command = pathOf('../../dist/src/cli/main.js');
const reportMemory = `data:text/javascript,process.on('exit', () => console.log(process.resourceUsage().maxRSS))`;
const sequence = ['1', '2'];
const streamsPerCall = 500;

type Recovery = Readonly<Record<'seconds' | 'commandMib' | 'workerMib', number>>;

/** @returns the command's peak resident memory */
async function resumeAll(environment: Readonly<Record<string, string>>): Promise<number> {
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--import', reportMemory, command, 'streams', 'resume', '--all'],
    { env: { ...process.env, ...environment }, maxBuffer: 2 ** 30 },
  );
  return Number(stdout.trimEnd().split('\n').at(-1)) / 1024;
}

/** Blocks streams of two messages each, and measures from the command to the last message. */
async function recover(streams: number, databaseUrl: string | undefined): Promise<Recovery> {
  const emulator = await startOurs(['--max-old-space-size=8000'], ['--firestore-indexes', indexes]);
  const projectId = `streams-${streams}`;
  const schema = `streams_${streams}`;
  Object.assign(process.env, {
    PUBSUB_EMULATOR_HOST: emulator.addresses.pubsub,
    FIRESTORE_EMULATOR_HOST: emulator.addresses.firestore,
    CLOUD_TASKS_EMULATOR_HOST: emulator.addresses.tasks,
  });
  const pool = databaseUrl ? new pg.Pool({ connectionString: databaseUrl }) : undefined;
  const options = { projectId, log: silentLog };
  const database = pool && postgres(pool, { schema });
  const ptk = (await (database ? connect({ ...options, database }) : connect(options))) as Toolkit;
  const state = { isDown: true, failed: 0, handled: 0, misplaced: 0 };
  const positions = new Uint8Array(streams);
  try {
    await ptk.subscribe(
      'billing',
      (message) => {
        if (state.isDown) {
          state.failed += 1;
          throw new Error('the provider is down');
        }
        const index = Number(message.text());
        if (message.sequence !== (positions[index] ?? 0) + 1) state.misplaced += 1;
        positions[index] = message.sequence ?? 0;
        state.handled += 1;
      },
      { topic: 'orders', retry: { attempts: 1 } },
    );
    for (let from = 0; from < streams; from += streamsPerCall) {
      const texts = Array.from({ length: Math.min(streamsPerCall, streams - from) }, (_, n) =>
        String(from + n),
      );
      for (const _ of sequence)
        await ptk.publish(
          'orders',
          texts.map((text) => ({ stream: `order-${text}`, text })),
        );
      while (state.failed < from) await sleep(100);
    }
    const isBlocked = async () => {
      const [billing] = (await ptk.stats()).subscriptions;
      return billing?.blocked === streams && billing.parked === streams * sequence.length;
    };
    while (state.failed < streams || !(await isBlocked())) await sleep(1_000);

    state.isDown = false;
    const startMs = performance.now();
    let workerBytes = 0;
    const sampler = setInterval(() => {
      workerBytes = Math.max(workerBytes, process.memoryUsage.rss());
    }, 100);
    const commandMib = await resumeAll({
      GOOGLE_CLOUD_PROJECT: projectId,
      ...(databaseUrl && { DATABASE_URL: databaseUrl, DATABASE_SCHEMA: schema }),
    });
    while (state.handled < streams * sequence.length) await sleep(100);
    clearInterval(sampler);
    if (state.misplaced > 0)
      throw new Error(`${state.misplaced} messages ran twice or out of order`);
    return {
      seconds: (performance.now() - startMs) / 1_000,
      commandMib,
      workerMib: workerBytes / 2 ** 20,
    };
  } finally {
    await ptk.close();
    await pool?.end();
    await emulator.stop();
  }
}

async function growth(streams: number, databaseUrl?: string): Promise<Figures> {
  const small = await recover(streams / 10, databaseUrl);
  console.log(streams / 10, 'streams:', small);
  const large = await recover(streams, databaseUrl);
  return {
    ...large,
    timeRatio: large.seconds / small.seconds,
    commandMemoryRatio: large.commandMib / small.commandMib,
    workerMemoryRatio: large.workerMib / small.workerMib,
  };
}

const stores = {
  firestore: growth,
  async postgres(streams: number) {
    const server = await startPostgresServer({ durable: true });
    return growth(streams, server.url).finally(() => server.stop());
  },
};

/**
 * The time and memory that `streams resume --all` takes for `--streams`, against a tenth of them. A run
 * measures one `--store`, because a process keeps the memory that it has used.
 */
export const benchmark: Benchmark = async (args) => {
  const options = {
    streams: { type: 'string', default: '50000' },
    store: { type: 'string', default: 'firestore' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  return measureParts(stores, [values.store], Number(values.streams));
};
