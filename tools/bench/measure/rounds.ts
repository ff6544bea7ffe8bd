import { type Figures, median } from './figures.ts';

/**
 * Repeats `once` in concurrent lanes until the time is over. Returns the completed calls per
 * second.
 */
export async function ratePerSecond(
  lanes: number,
  durationMs: number,
  once: () => Promise<void>,
): Promise<number> {
  const startMs = performance.now();
  let done = 0;
  const lane = async () => {
    while (performance.now() - startMs < durationMs) {
      await once();
      done += 1;
    }
  };
  await Promise.all(Array.from({ length: lanes }, lane));
  return (done * 1_000) / (performance.now() - startMs);
}

export type Measure = () => Promise<number>;

/**
 * Measures the sides in alternation, so that noise affects them equally. A warm-up round, which is
 * discarded, precedes the repeats.
 *
 * @returns each side's result in each repeat
 */
export async function inTurn<Side extends string>(
  name: string,
  repeats: number,
  sides: Readonly<Record<Side, Measure>>,
): Promise<Readonly<Record<Side, readonly number[]>>> {
  const entries = Object.entries<Measure>(sides);
  const measured = Object.fromEntries(entries.map(([side]) => [side, [] as number[]]));
  for (const [, measure] of entries) await measure();
  for (let repeat = 1; repeat <= repeats; repeat++) {
    const shown: string[] = [];
    for (const [side, measure] of entries) {
      const value = await measure();
      measured[side]?.push(value);
      shown.push(`${side} ${value.toFixed(1)}`);
    }
    console.log(`${name} ${repeat}/${repeats}: ${shown.join(', ')}`);
  }
  return measured as Record<Side, number[]>;
}

/** The median of the repeats' ratios. */
export const medianRatio = (values: readonly number[], others: readonly number[]): number =>
  median(values.map((value, repeat) => value / (others[repeat] ?? Number.NaN)));

/**
 * The median, the lowest and the highest of the repeats' ratios, as the figures `name`, `nameMin`
 * and `nameMax`.
 */
export function ratioWithSpread(
  name: string,
  values: readonly number[],
  others: readonly number[],
): Figures {
  const ratios = values.map((value, repeat) => value / (others[repeat] ?? Number.NaN));
  return {
    [name]: median(ratios),
    [`${name}Min`]: Math.min(...ratios),
    [`${name}Max`]: Math.max(...ratios),
  };
}

export type Sides = { readonly ours: Measure; readonly official?: Measure | undefined };
export type Compared = { readonly ours: number; readonly ratio: number | null };

/** @returns the median of this project's side, and the median of the repeats' ratios */
export async function sideBySide(
  name: string,
  repeats: number,
  { ours, official }: Sides,
): Promise<Compared> {
  if (!official) return { ours: median((await inTurn(name, repeats, { ours })).ours), ratio: null };
  const measured = await inTurn(name, repeats, { ours, official });
  return { ours: median(measured.ours), ratio: medianRatio(measured.ours, measured.official) };
}
