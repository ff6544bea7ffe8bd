/** How often a run put a promise to the test, and where it was broken. */
export type Checked = { readonly tests: number; readonly broken: readonly string[] };

/** A promise of `docs/internals/verification.md`, by the first words of its row. */
export type SimulatedPromise<Outcome> = {
  readonly row: string;
  readonly check: (outcome: Outcome) => Checked;
};

/** Each of them is one test; `fault` says what is wrong with it. */
export const each = <T>(all: readonly T[], fault: (one: T) => string | false): Checked => ({
  tests: all.length,
  broken: all.flatMap((one) => fault(one) || []),
});

export const together = (...parts: readonly Checked[]): Checked => ({
  tests: parts.reduce((sum, { tests }) => sum + tests, 0),
  broken: parts.flatMap(({ broken }) => broken),
});

/** Each item but the first, with the one before it. */
export const pairsOf = <T>(all: readonly T[]): (readonly [T, T])[] =>
  all.slice(1).map((one, index) => [all[index] as T, one]);
