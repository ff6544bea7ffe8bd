import { UsageError } from '../command-line/failure.ts';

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

/**
 * The list prices, overridden by the prices of a file.
 * @throws UsageError that names the invalid entry
 */
export function pricesOf(saved: unknown): Prices {
  if (typeof saved !== 'object' || saved === null || Array.isArray(saved))
    throw new UsageError('it must be a JSON object, as --show-prices prints it');
  for (const [name, value] of Object.entries(saved)) checkEntry(name, value);
  const prices = { ...listPrices, ...saved };
  const missing = Object.keys(amounts).filter((name) => !(name in saved));
  if (prices.currency.toUpperCase() !== listPrices.currency && missing.length > 0)
    throw new UsageError(
      `currency is "${prices.currency}" and the list is in ${listPrices.currency}, so it needs every price; it lacks ${missing.join(', ')}`,
    );
  return prices;
}

function checkEntry(name: string, value: unknown): void {
  if (!Object.hasOwn(listPrices, name))
    throw new UsageError(
      `"${name}" is not a known price; the valid names are ${Object.keys(listPrices).join(', ')}`,
    );
  const [isValid, wanted] =
    name in amounts
      ? [
          Number.isFinite(value) && Number(value) >= 0,
          'a number from 0, without quotes, such as 0.09',
        ]
      : [
          typeof value === 'string' && /^\S(.*\S)?$/.test(value),
          'a string without white space around it',
        ];
  if (!isValid) throw new UsageError(`${name} is ${JSON.stringify(value)}; it must be ${wanted}`);
}
