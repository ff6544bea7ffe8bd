export type CrashFigures = {
  readonly cases: number;
  /** How many faults of each kind have happened. */
  readonly faults: Readonly<Record<string, number>>;
  /** The number of handled messages or confirmed operations that were checked. */
  readonly effects: number;
  /** On Postgres, the messages of handler calls in units, and how many of those have committed. */
  readonly inUnits?: { readonly messages: number; readonly committed: number };
  /** The number of violated guarantees. Every violation other than a repeat counts as a loss. */
  readonly lost: number;
  /** Repeats that the guarantees do not allow. */
  readonly undocumentedRepeats: number;
  /** Runs with a deliberate defect in which the violation was found. */
  readonly controlsCaught: number;
};

/**
 * A crash test passes if nothing was lost or repeated, and every deliberate defect was detected.
 */
export type CrashTest = (
  args: readonly string[],
) => Promise<{ readonly figures: CrashFigures; readonly controls: number }>;
