import { UsageError } from '../command-line/failure.ts';
import { decimalOf } from './quantities.ts';

const amounts = {
  pubsubPerTib: 40,
  readsPer100k: 0.03,
  writesPer100k: 0.09,
  deletesPer100k: 0.01,
  refusedWritesPer100k: 0.09,
  storagePerGibMonth: 0.15,
  tasksPerMillion: 0.4,
  requestsPerMillion: 0.4,
  cpuPerSecond: 0.000024,
  memoryPerGibSecond: 0.0000025,
  appEnginePerHour: 0.05,
  redisM1PerGibHour: 0.049,
  redisM2PerGibHour: 0.027,
  redisM3PerGibHour: 0.023,
  redisM4PerGibHour: 0.019,
  redisM5PerGibHour: 0.016,
};

/**
 * Google Cloud's list prices. The table was compiled on `date`, from older copies and quotations of
 * Google's price lists, which docs/internals/cost-model.md names.
 */
export const listPrices = {
  date: '2026-12-25',
  region: 'us-central1',
  currency: 'USD',
  ...amounts,
};
export type Prices = Readonly<typeof listPrices>;

const names = Object.keys(listPrices);
const bare = (name: string) => name.toLowerCase().replace(/[\s_-]/g, '');

/**
 * The list prices, overridden by the prices of a file.
 * @throws UsageError that names the invalid entry
 */
export function pricesOf(saved: unknown): Prices {
  if (typeof saved !== 'object' || saved === null || Array.isArray(saved))
    throw new UsageError('it must be a JSON object, as --show-prices prints it');
  const own: Record<string, string | number> = {};
  for (const [given, value] of Object.entries(saved)) {
    const name = names.find((known) => bare(known) === bare(given));
    if (name === undefined)
      throw new UsageError(
        `"${given}" is not a known price; the valid names are ${names.join(', ')}`,
      );
    if (name in own) throw new UsageError(`${name} is given twice`);
    own[name] = name in amounts ? amountOf(name, value) : labelOf(name, value);
  }
  const prices = { ...listPrices, ...own };
  const missing = Object.keys(amounts).filter((name) => !(name in own));
  if (prices.currency.toUpperCase() !== listPrices.currency && missing.length > 0)
    throw new UsageError(
      `currency is "${prices.currency}" and the list is in ${listPrices.currency}, so it needs every price; it lacks ${missing.join(', ')}`,
    );
  return prices;
}

function amountOf(name: string, value: unknown): number {
  // Reject text such as `1,200`, which could mean 1200 or 1.2.
  const isText = typeof value === 'string' && !/^\D*[1-9]\d{0,2},\d{3}\D*$/.test(value);
  const amount = isText ? decimalOf(value.replace(/^\s*\$|\$\s*$/, '').trim()) : value;
  if (typeof amount === 'number' && amount >= 0 && Number.isFinite(amount)) return amount;
  throw new UsageError(
    `${name} is ${JSON.stringify(value)}; it must be a non-negative number, such as 0.09`,
  );
}

function labelOf(name: string, value: unknown): string {
  if (typeof value === 'string' && value.trim() !== '') return value.trim();
  throw new UsageError(`${name} is ${JSON.stringify(value)}; it must be a string`);
}
