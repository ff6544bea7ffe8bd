import type { ScenarioName } from './seeds.ts';

/** A line of the toolkit that keeps a promise, and what stands there without it. */
export type Protection = {
  /** What `--without` takes. */
  readonly name: string;
  /** Under `src/`. */
  readonly file: string;
  /** Once in the file. */
  readonly line: string;
  readonly without: string;
  /** Whose runs miss it; by default the shop's. */
  readonly scenario?: ScenarioName;
};
