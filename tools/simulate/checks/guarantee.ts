/** How often a run tested a guarantee, and the violations that it found. */
export type Checked = { readonly tests: number; readonly broken: readonly string[] };

/**
 * A guarantee in `docs/internals/verification.md`, identified by the first words of its table row.
 */
export type SimulatedPromise<Outcome> = {
  readonly row: string;
  readonly check: (outcome: Outcome) => Checked;
};

/** Counts each item as one test. `fault` describes the item's violation, or returns false. */
export const each = <T>(all: readonly T[], fault: (one: T) => string | false): Checked => ({
  tests: all.length,
  broken: all.flatMap((one) => fault(one) || []),
});

export const together = (...parts: readonly Checked[]): Checked => ({
  tests: parts.reduce((sum, { tests }) => sum + tests, 0),
  broken: parts.flatMap(({ broken }) => broken),
});

/** Each pair of consecutive items. */
export const pairsOf = <T>(all: readonly T[]): (readonly [T, T])[] =>
  all.slice(1).map((one, index) => [all[index] as T, one]);
