import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { startRedisServer } from '../../test/support/servers/redis-server.ts';
import { load } from './function/load.ts';
import { printLoadProfile, printStartProfile } from './function/profile.ts';
import { type Side, sidesOf } from './function/sides.ts';
import { type Benchmark, type Figures, measureParts, median } from './measure/figures.ts';
import { inTurn, type Measure, ratioWithSpread } from './measure/rounds.ts';
import { type Server, startOnce, startServer } from './start/processes.ts';
import { onEmulator } from './start/services.ts';

const warmUpMs = 2_000;
const roundMs = 1_500;

type Asked = { readonly sides: readonly (readonly [string, Side])[]; readonly repeats: number };

/**
 * Each side's median, and the median and spread of its ratios to the bare function of the same
 * round.
 */
const comparedWithBare = (
  measured: Readonly<Record<string, readonly number[]>>,
  figure: string,
  ratio: string,
): Figures =>
  Object.fromEntries(
    Object.entries(measured).flatMap(([name, values]) => [
      [name + figure, median(values)],
      ...(name === 'bare'
        ? []
        : Object.entries(ratioWithSpread(name + ratio, values, measured.bare ?? []))),
    ]),
  );

const parts: Readonly<Record<string, (asked: Asked) => Promise<Figures>>> = {
  async start({ sides, repeats }) {
    const starts = sides.map(
      ([name, side]) => [name, async () => (await startOnce(side, side.lane()())).ms] as const,
    );
    return comparedWithBare(
      await inTurn('ms to the first answer', repeats, Object.fromEntries(starts)),
      'StartMs',
      'StartRatio',
    );
  },

  async throughput({ sides, repeats }) {
    const servers: Server[] = [];
    const rates: Record<string, Measure> = {};
    const cpuMs = new Map<string, number[]>(sides.map(([name]) => [name, []]));
    try {
      for (const [name, side] of sides) {
        const server = await startServer(side, side.lane()());
        servers.push(server);
        await load(server, side, warmUpMs);
        rates[name] = async () => {
          const round = await load(server, side, roundMs);
          cpuMs.get(name)?.push(round.cpuMs);
          return round.perSecond;
        };
      }
      return {
        ...comparedWithBare(
          await inTurn('messages a second', repeats, rates),
          'PerSecond',
          'RateRatio',
        ),
        ...Object.fromEntries(
          [...cpuMs].map(([name, rounds]) => [`${name}CpuMs`, median(rounds.slice(-repeats))]),
        ),
      };
    } finally {
      await Promise.all(servers.map((server) => server.stop()));
    }
  },
};

const profiles = { start: printStartProfile, throughput: printLoadProfile };

/** @throws for an unknown name */
const named = <T>(what: string, all: Readonly<Record<string, T>>, names: readonly string[]) =>
  [...new Set(names)].map((name) => {
    const one = all[name];
    if (!one)
      throw new Error(`there is no ${what} "${name}"; there are: ${Object.keys(all).join(', ')}`);
    return [name, one] as const;
  });

/**
 * Start time, throughput and CPU time of each deployable on each store, compared with a bare
 * function on the same framework.
 */
export const benchmark: Benchmark = async (args) => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', multiple: true, default: Object.keys(parts) },
      side: { type: 'string', multiple: true },
      repeats: { type: 'string', default: '5' },
      profile: { type: 'boolean', default: false },
      built: { type: 'string', default: join(import.meta.dirname, '../../dist/deploy') },
    },
  });
  if (!/^[1-9]\d*$/.test(values.repeats))
    throw new Error(`--repeats is "${values.repeats}"; it must be a whole number from 1`);
  const redis = await startRedisServer();
  return onEmulator(async (services) => {
    const all = sidesOf(resolve(values.built), { ...services, REDIS_URL: redis.url });
    if (!values.profile) {
      const sides = named('side', all, ['bare', ...(values.side ?? Object.keys(all))]);
      return measureParts(parts, values.only, { sides, repeats: Number(values.repeats) });
    }
    for (const [, print] of named('part', profiles, values.only))
      for (const side of named('side', all, values.side ?? ['dedupRedis', 'dedupFirestore']))
        await print(...side);
    return undefined;
  }).finally(redis.kill);
};
