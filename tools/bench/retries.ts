import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Toolkit } from '../../src/connect/api.ts';
import { connect, retry } from '../../src/entry/index.ts';
import { startOurs } from './emulator/servers.ts';
import { type Benchmark, type Figures, measureParts, median } from './measure/figures.ts';
import { inTurn, medianRatio } from './measure/rounds.ts';

const indexes = new URL('../../terraform/firestore.indexes.json', import.meta.url).pathname;
const monthMs = 31 * 86_400_000;
const roundMessages = 2_000;

function heapMb(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return process.memoryUsage().heapUsed / 2 ** 20;
}

/**
 * Subscribes.
 * @returns a function that publishes messages, which wait for a month or finish at once, and
 *   resolves once the handler has seen them
 */
async function subscriber(ptk: Toolkit, name: string) {
  let left = 0;
  let onDone = () => {};
  await ptk.subscribe(name, (message) => {
    if (--left === 0) onDone();
    return message.text() === 'wait' ? retry({ delayMs: monthMs }) : undefined;
  });
  return async (text: 'wait' | 'done', count: number): Promise<void> => {
    const { promise, resolve } = Promise.withResolvers<void>();
    [left, onDone] = [count, resolve];
    const messages = Array.from({ length: count }, () => ({ text }));
    await Promise.all([ptk.publish(name, messages), promise]);
  };
}

/**
 * The heap size while `--waiting` messages wait for a retry, and the throughput of other messages
 * meanwhile.
 */
export const benchmark: Benchmark = async (args) => {
  const options = {
    waiting: { type: 'string', default: '100000' },
    repeats: { type: 'string', default: '7' },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  const emulator = await startOurs(['--max-old-space-size=8000'], ['--firestore-indexes', indexes]);
  const { pubsub, firestore, tasks } = emulator.addresses;
  Object.assign(process.env, {
    PUBSUB_EMULATOR_HOST: pubsub,
    FIRESTORE_EMULATOR_HOST: firestore,
    CLOUD_TASKS_EMULATOR_HOST: tasks,
  });
  const [full, empty] = [
    await connect({ projectId: 'full' }),
    await connect({ projectId: 'empty' }),
  ];
  try {
    const [toFull, toEmpty] = [await subscriber(full, 'crm'), await subscriber(empty, 'crm')];
    const heaps: number[] = [];
    for (let sent = 0; sent < Number(values.waiting); sent += roundMessages) {
      await toFull('wait', Math.min(roundMessages, Number(values.waiting) - sent));
      heaps.push(heapMb());
    }
    const rateOf = (send: typeof toFull) => async () => {
      const startMs = performance.now();
      await send('done', roundMessages);
      return (roundMessages * 1_000) / (performance.now() - startMs);
    };
    const rates = await inTurn('messages a second', Number(values.repeats), {
      full: rateOf(toFull),
      empty: rateOf(toEmpty),
    });
    const [heapEarlyMb, heapLateMb] = [median(heaps.slice(2, 7)), median(heaps.slice(-5))];
    const figures: Figures = {
      stored: (await full.firestore.collection('ptk-retries').count().get()).data().count,
      heapEarlyMb,
      heapLateMb,
      heapGrowthMb: heapLateMb - heapEarlyMb,
      rateWithWaiting: median(rates.full),
      rateWithout: median(rates.empty),
      rateRatio: medianRatio(rates.full, rates.empty),
    };
    return await measureParts<undefined>({ all: async () => figures }, ['all'], undefined);
  } finally {
    await Promise.all([full.close(), empty.close()]);
    await emulator.stop();
  }
};
