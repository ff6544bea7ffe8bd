import { parseArgs } from 'node:util';

/** The results of a run. A figure is null if the program that it compares with is not installed. */
export type Figures = Readonly<Record<string, number | null>>;

/**
 * A benchmark prints its measurements while it runs. It returns no figures if it was asked for
 * other output, such as a profile.
 */
export type Benchmark = (args: readonly string[]) => Promise<Figures | undefined>;

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = Math.floor(sorted.length / 2);
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? upper) + upper) / 2;
}

/** The nearest-rank quantile. `part` is between 0 and 1. */
export function quantile(values: readonly number[], part: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.ceil(sorted.length * part) - 1] ?? Number.NaN;
}

/** Rounds to three decimals below 1, to two decimals below 100, and otherwise to an integer. */
function rounded(value: number): number {
  if (Math.abs(value) < 1) return Math.round(value * 1_000) / 1_000;
  return value < 100 ? Math.round(value * 100) / 100 : Math.round(value);
}

/**
 * Runs the named parts in sequence, and prints their results.
 * @throws for an unknown name
 */
export async function measureParts<Asked>(
  parts: Readonly<Record<string, (asked: Asked) => Promise<Figures>>>,
  names: readonly string[],
  asked: Asked,
): Promise<Figures> {
  const figures: Record<string, number | null> = {};
  for (const name of names) {
    const part = parts[name];
    if (!part)
      throw new Error(`there is no part "${name}"; there are: ${Object.keys(parts).join(', ')}`);
    Object.assign(figures, await part(asked));
  }
  const measured = Object.fromEntries(
    Object.entries(figures).map(([name, value]) => [name, value === null ? null : rounded(value)]),
  );
  printTable([
    ['figure', 'measured'],
    ...Object.entries(measured).map(([name, value]) => [name, String(value ?? 'not run')]),
  ]);
  return measured;
}

/** A benchmark with the options `--only PART` and `--repeats N`. */
export function benchmarkOf(
  parts: Readonly<Record<string, (repeats: number) => Promise<Figures>>>,
): Benchmark {
  return async (args) => {
    const { values } = parseArgs({
      args: [...args],
      options: {
        only: { type: 'string', multiple: true, default: Object.keys(parts) },
        repeats: { type: 'string', default: '5' },
      },
    });
    return measureParts(parts, values.only, Number(values.repeats));
  };
}

export function printTable(rows: readonly (readonly string[])[]): void {
  const widths = (rows[0] ?? []).map((_, column) =>
    Math.max(...rows.map((row) => row[column]?.length ?? 0)),
  );
  for (const row of rows)
    console.log(
      row
        .map((cell, column) => cell.padEnd(widths[column] ?? 0))
        .join('  ')
        .trimEnd(),
    );
}
