import { textOf } from '../../shared/core/errors.ts';
import { UsageError } from '../command-line/failure.ts';
import type { Invocation } from '../command-line/invocation.ts';
import { readJsonArgument } from '../command-line/json-argument.ts';
import { planMonth } from './decide.ts';
import { needOf } from './input.ts';
import { linesOf } from './lines.ts';
import { listPrices, type Prices, pricesOf } from './prices.ts';
import { recorded } from './recorded.ts';

/**
 * Prints the monthly cost, the limits that are near, and the cheapest setup.
 * @returns the exit code: 1 if the setup exceeds a hard limit
 */
export async function runPlan(
  { flags }: Invocation<'plan'>,
  print: (line: string) => void,
): Promise<number> {
  const prices = flags.prices === undefined ? listPrices : await pricesIn(flags.prices);
  if (flags['show-prices']) {
    print(JSON.stringify(prices, undefined, flags.json ? 0 : 2));
    return 0;
  }
  const { way, load } = needOf(flags, recorded);
  const plan = planMonth(recorded, way, load, prices);
  for (const line of flags.json ? [JSON.stringify({ plan })] : linesOf(plan, flags.prices))
    print(line);
  return plan.exceeds.length > 0 ? 1 : 0;
}

async function pricesIn(file: string): Promise<Prices> {
  const saved = await readJsonArgument('--prices', file);
  try {
    return pricesOf(saved);
  } catch (error) {
    throw new UsageError(
      `--prices "${file}" cannot be read as a JSON file of prices: ${textOf(error)}`,
    );
  }
}
