import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { deployed } from '../../../src/cli/plan/bill.ts';
import { type MonthPlan, planMonth } from '../../../src/cli/plan/decide.ts';
import { needOf } from '../../../src/cli/plan/input.ts';
import { listPrices } from '../../../src/cli/plan/prices.ts';
import { recorded } from '../../../src/cli/plan/recorded.ts';
import { usageOf } from '../../../src/cli/plan/usage.ts';
import {
  type CountedWay,
  type Counts,
  countedIn,
  measures,
  total,
} from '../../../src/cli/plan/ways.ts';
import { runCli } from '../../../src/cli/program.ts';
import { invocationOf } from '../../support/data/invocation.ts';

const need = (...args: string[]) =>
  needOf(
    invocationOf('plan', args.includes('--rate') ? args : ['--rate', '1', ...args]).flags,
    recorded,
  );

function plan(line: string, table = recorded): MonthPlan {
  const { way, load } = need(...line.split(' '));
  return planMonth(table, way, load, listPrices);
}

async function run(...args: string[]) {
  const lines: string[] = [];
  return {
    code: await runCli(['plan', ...args], {}, (line) => lines.push(line)),
    text: lines.join('\n'),
  };
}

const amountOf = (line: string, name: string) =>
  plan(line).items.find(({ item }) => item === name)?.amount ?? 0;

describe('flags', () => {
  test.each([
    [
      '--rate',
      'perSecond',
      1_500,
      ['1500', ' 1500 ', '1500/s', '1.5k', '1.5K', '1.5e3', '90k/min', '5.4 million / hour'],
    ],
    ['--rate', 'perSecond', 0.125, ['0.125', '.125', '10800/Day']],
    ['--size', 'bytes', 2_048, ['2048', '2048 bytes', '2KiB', '2 Ki']],
    ['--size', 'bytes', 500_000, ['500k', '500 KB', '0.5MB']],
    ['--delay', 'delayMs', 5_400_000, ['90m', '90 Minutes', '1.5h', '1h30m', '5400s']],
    ['--duplicates', 'duplicates', 0.05, ['5%', '5 %', '0.05']],
  ] as const)('%s accepts common spellings of %s = %d', (flag, name, value, texts) => {
    for (const text of texts) expect(need(flag, text).load[name], text).toBeCloseTo(value, 6);
  });

  test.each([
    ['--rate', ['0', '-5', 'many', '1.500', '2M', '5/fortnight', '5/s/s', '5/0s', '5/M', '0x10']],
    ['--rate', ['1500rps', '600 per minute', '100/5min', '5/']],
    ['--size', ['11MB', '1GB', 'kB']],
    ['--delay', ['60', '1M', '1h30', '2mo', 'soon']],
    ['--duplicates', ['5', '1', '101%']],
    ['--streams', ['0', '2.5']],
    ['--workers', ['0', '2.5']],
    ['--keep', ['1s', '365d']],
    ['--store', ['postgres']],
    ['--order', ['strict']],
  ])('%s rejects ambiguous and out-of-range values', (flag, texts) => {
    for (const text of texts) expect(() => need(flag, text)).toThrow(`${flag} is "${text}"`);
  });

  test.each([
    ['--rate', ['1,000', '1.000', '1 000', '1_000/s', "1'000", '1,5k', '5.400.000/h']],
    ['--size', ['2,048 bytes']],
    ['--delay', ['1,5h']],
    ['--duplicates', ['0,05', '0,5%']],
  ])('%s rejects separators, and shows the accepted form', (flag, texts) => {
    for (const text of texts) expect(() => need(flag, text), text).toThrow('such as 1500 or 1.5');
  });

  test.each([
    ['--order --delay', { order: 'outbox', delay: 'ledger' }],
    ['--order=no --delay 0', {}],
    ['--order YES --store Two_Tier', { order: 'outbox', store: 'two-tier' }],
    ['--streams 5 --queues 2', { order: 'outbox', delay: 'ledger' }],
    ['--delay handler-less', { via: 'functions', delay: 'handler-less' }],
  ])('%s selects the matching setup', (line, way) => {
    expect(need(...line.split(' ')).way).toEqual({ via: 'connect', store: 'firestore', ...way });
  });

  test.each([
    ['--order direct', '--order is "direct"; it must be one of outbox, compact'],
    ['--delay handler-less --via connect', 'it needs --via functions'],
    ['--queues 0 --via functions', 'needs at least 1 queue'],
    ['--workers 2 --via functions', 'applies only to connect'],
    ['--order no --streams 4', '--streams has no effect'],
    ['--early 60% --together 60%', 'at most 100%'],
    ['--order compact --delay', 'plan it with --order outbox'],
    ['--order --via functions --store redis', 'firestore, inbox'],
  ])('the combination %s is rejected', (line, why) => {
    expect(() => plan(line)).toThrow(why);
  });

  test.each([
    [1, 1],
    [400, 1],
    [401, 2],
    [800, 2],
    [801, 3],
    [4_000, 10],
    [4_001, 11],
  ])('%i delayed messages a second need %i queues', (rate, queues) => {
    expect(plan(`--rate ${rate} --delay --queues 4`).limits).toContainEqual(
      expect.objectContaining({
        used: rate / 4,
        most: 500,
        remedy: `use ${queues} queues (--queues)`,
      }),
    );
  });

  test('--rate is required', async () => {
    await expect(run('--order')).rejects.toThrow('--rate is required');
  });
});

describe('the monthly estimate', () => {
  test('is the operation counts multiplied by the prices', () => {
    const single = {
      'writes a': 2,
      'writes b': 1,
      'deletes a': 1,
      'ttlDeletes a': 2,
      'storedBytes ptk-dedup': 1_024,
      publishes: 1,
      deliveries: 1,
    };
    const table: CountedWay[] = [
      {
        way: { via: 'connect', store: 'firestore' },
        arrivals: { single, redelivered: { 'reads a': 2, 'refused a': 1, deliveries: 1 } },
      },
    ];
    const { items, cost } = plan(
      '--rate 100M/month --size 10 --duplicates 10% --keep 1460h',
      table,
    );
    expect(Object.fromEntries(items.map((item) => [item.item, item.cost.toFixed(2)]))).toEqual({
      'Pub/Sub throughput': '7.64',
      'Firestore reads': '6.00',
      'Firestore writes': '270.00',
      'Firestore refused writes': '9.00',
      'Firestore deletes': '10.00',
      'Firestore TTL deletes': '20.00',
      'Firestore storage': '28.61',
    });
    expect(cost).toBeCloseTo(351.25);
  });

  test.each([
    ['--delay 1h', 2],
    ['--delay 40d', 6],
    ['--delay 40d --queues 0', 0],
    ['--delay 1h --size 30kB', 4],
    ['--delay 1h --size 500kB', 2],
    ['--delay 25d --delay-mode handler-less --size 500kB', 42],
  ])('%s takes %d operations of Cloud Tasks a message', (line, operations) => {
    expect(amountOf(`--rate 1/month ${line}`, 'Cloud Tasks')).toBeCloseTo(operations);
  });

  test('has a write for each chunk of a large delayed message', () => {
    const writes = (size: string) =>
      amountOf(`--rate 1/month --delay --size ${size}`, 'Firestore writes');
    expect(writes('2.5MB') - writes('1kB')).toBeCloseTo(3);
  });

  test('for compact streams adds a write when a stream goes idle, and saves writes in bursts', () => {
    const writes = (line: string) =>
      amountOf(`--rate 100M/month --order compact ${line}`, 'Firestore writes') / 1e8;
    expect(writes('--streams 1M') - writes('--streams 1')).toBeCloseTo(1);
    expect(writes('--together 100%')).toBeLessThan(writes('--streams 1') - 1);
  });

  test('of functions bills their requests, and instances only while they are busy', () => {
    expect(amountOf('--rate 1M/month --via functions --delay', 'Function requests')).toBeCloseTo(
      2e6,
    );
    expect(amountOf('--rate 1000 --via functions', 'Function time')).toBeCloseTo(5 * 730);
    expect(
      amountOf('--rate 36k/month --via functions --handling 20ms', 'Function time'),
    ).toBeCloseTo(1);
    expect(amountOf('--rate 1 --delay', 'App Engine release')).toBeCloseTo(730);
    expect(amountOf('--delay handler-less', 'App Engine release')).toBe(0);
  });

  test('chooses a larger Redis instance if that is cheaper', () => {
    const table: CountedWay[] = [
      {
        way: { via: 'connect', store: 'redis' },
        arrivals: { single: { redisBytes: 0.8 * 2 ** 30 }, redelivered: {} },
      },
    ];
    const sizes = [0.1, 1.5, 3.5, 20.5].map(
      (gib) => plan(`--store redis --keep 1d --rate ${gib}/day`, table).items[0]?.amount,
    );
    expect(sizes).toEqual([1, 2, 5, 21]);
  });

  test('summed over the functions matches the measured counts of the whole pipeline', () => {
    const { way, load } = need('--rate', '100', '--via', 'functions', '--order', '--delay');
    const operations = (counts: Counts = {}) =>
      measures.filter((name) => !name.endsWith('Bytes')).map((name) => total(counts, name));
    expect(operations(usageOf(recorded, way, load).counts)).toEqual(
      operations(countedIn(recorded, way)?.arrivals.single),
    );
  });

  test('uses Terraform’s defaults', () => {
    const inputs = readFileSync('terraform/README.md', 'utf8');
    const defaults = {
      'functions.concurrency': deployed.concurrency,
      'functions.max_instances': deployed.instances,
      'app_engine.max_instances': deployed.releaseInstances,
    };
    for (const [name, value] of Object.entries(defaults))
      expect(inputs).toContain(`| \`${name}\` | \`number\` | \`${value}\` |`);
  });
});

describe('limits', () => {
  test.each([
    ['--rate 10 --streams 5', 'writes a second of one document', 'over'],
    ['--rate 10 --streams 100', 'writes a second of one document', 'ok'],
    ['--rate 2000 --early 50% --via functions', 'writes a second of parked messages', 'over'],
    ['--rate 450 --early 50%', 'writes a second of parked messages', 'near'],
    ['--rate 2000 --order', 'writes a second of parked messages', undefined],
    ['--rate 1000 --retries 30%', 'writes a second of waiting retries', 'over'],
    ['--rate 1000', 'writes a second of waiting retries', undefined],
    ['--rate 1000 --delay --via functions', 'writes a second of the ledger of delays', 'ok'],
    ['--rate 5000 --delay --via functions', 'writes a second of the ledger of delays', 'over'],
    ['--rate 300 --queues 0', 'releases a second', undefined],
    ['--rate 450 --delay', 'dispatches a second of one queue', 'near'],
    ['--rate 450 --queues 2', 'dispatches a second of one queue', 'ok'],
    ['--rate 450 --delay 20d', 'dispatches a second of one queue', 'over'],
    ['--rate 500 --via functions --handling 1s', 'pushes under way of one subscription', 'over'],
    ['--rate 500 --handling 1s', 'pushes under way of one subscription', undefined],
    ['--rate 1000 --store redis', 'GiB of the cache', 'over'],
    ['--rate 1000 --store redis --keep 1d', 'GiB of the cache', 'ok'],
  ])('%s: %s is %s', (line, name, state) => {
    expect(plan(line).limits.find(({ limit }) => limit === name)?.state).toBe(state);
  });

  test('--retries adds writes, and is rejected for a setup without stored retries', () => {
    expect(amountOf('--retries 50%', 'Firestore writes')).toBeCloseTo(
      2 * amountOf('--retries 0%', 'Firestore writes'),
    );
    for (const line of ['--retries 1% --order', '--retries 1% --via functions'])
      expect(() => plan(line)).toThrow('--retries is for connect');
  });

  test('only a hard limit exits with code 1; hard and soft limits print a remedy', async () => {
    expect(await run('--rate', '1', '--order', '--size', '2MB')).toEqual({
      code: 1,
      text: expect.stringContaining('store the body elsewhere'),
    });
    expect(await run('--rate', '2000', '--delay')).toEqual({
      code: 0,
      text: expect.stringContaining('use 5 queues'),
    });
  });
});

describe('the cheapest setup', () => {
  test('must support the requested delay', () => {
    expect(plan('--via functions --delay 29d').cheapest).toContain('handler-less');
    expect(plan('--via functions --delay 31d').cheapest).toContain('later (ledger)');
  });

  test('is shown with its trade-offs, next to the cheapest setup without trade-offs', () => {
    const { ways, cheapestWithoutTradeOff } = plan('--rate 50 --order');
    expect(ways[0]).toMatchObject({
      way: { order: 'compact' },
      tradeOffs: ['a key may be used in one stream only'],
    });
    expect(cheapestWithoutTradeOff).toBe('connect: once (firestore), in order (outbox)');
    expect(plan('--rate 50 --keep 1h --store inbox')).toMatchObject({
      cheapest: 'connect: once (redis)',
      cheapestWithoutTradeOff: 'connect: once (inbox)',
    });
  });
});

describe('a file of prices', () => {
  const folder = mkdtempSync(join(tmpdir(), 'ptk-prices-'));
  afterAll(() => rmSync(folder, { recursive: true }));
  const withPrices = async (saved: string | Buffer): Promise<MonthPlan> => {
    const file = join(folder, 'prices.json');
    writeFileSync(file, saved);
    return JSON.parse((await run('--rate', '1', '--json', '--prices', file)).text).plan;
  };

  test('can be the output of --show-prices', async () => {
    expect(await withPrices((await run('--show-prices')).text)).toEqual(plan('--rate 1'));
  });

  test('overrides the listed prices, even with UTF-16 and comments', async () => {
    const own = await withPrices(
      Buffer.from('\ufeff{\r\n// ours\r\n"writesPer100k": 0.18,\r\n}', 'utf16le'),
    );
    expect(own.prices).toEqual({ ...listPrices, writesPer100k: 0.18 });
    expect(own.cost).toBeGreaterThan(plan('--rate 1').cost);
  });

  test.each([
    ['[]', 'prices is an array; it must be an object'],
    ['writes;0.18', 'prices.json'],
    ['{"writes":1}', 'has the unknown field "writes"'],
    ['{"Writes_per_100k":1}', 'expected one of date, region, currency, pubsubPerTib'],
    [
      '{"writesPer100k":"$0,09"}',
      'is the string "$0,09"; it must be a number from 0, without quotes, such as 0.09',
    ],
    ['{"writesPer100k":0,09}', 'prices.json cannot be read as JSON'],
    ['{"writesPer100k":null}', 'writesPer100k is null'],
    [
      '{"currency":" USD"}',
      'currency is the string " USD"; it must be a string without white space',
    ],
    ['{"writesPer100k":-1}', 'writesPer100k is -1'],
    ['{"writesPer100k":""}', 'writesPer100k is the string ""'],
    ['{"pubsubPerTib":"6,000"}', 'pubsubPerTib is the string "6,000"'],
    ['{"currency":"EUR","pubsubPerTib":37}', 'it lacks readsPer100k'],
  ])('%s is refused', async (saved, why) => {
    await expect(withPrices(saved)).rejects.toThrow(why);
  });
});
