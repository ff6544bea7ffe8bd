import { matching, numeric, objectOf, optional } from '../../emulator/core/schema.ts';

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

const text = optional(matching(/^\S(.*\S)?$/, 'a string without white space around it'));
const amount = optional(
  numeric('a number from 0, without quotes, such as 0.09', (one) => one >= 0 && one < Infinity),
);
const checkPrices = objectOf(
  Object.fromEntries(
    Object.keys(listPrices).map((name) => [name, name in amounts ? amount : text]),
  ),
);

/**
 * The list prices, overridden by the prices of a file.
 * @throws Error that names the invalid entry
 */
export function pricesOf(saved: unknown): Prices {
  checkPrices(saved, 'prices');
  const prices: Prices = { ...listPrices, ...Object(saved) };
  const missing = Object.keys(amounts).filter((name) => !(name in Object(saved)));
  if (prices.currency.toUpperCase() !== listPrices.currency && missing.length > 0)
    throw new Error(
      `currency is "${prices.currency}" and the list is in ${listPrices.currency}, so it needs every price; it lacks ${missing.join(', ')}`,
    );
  return prices;
}
