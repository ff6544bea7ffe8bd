/** A built version with its filled database. */
export type Stage = {
  /** The path of the version's CLI. */
  readonly cli: string;
  readonly environment: NodeJS.ProcessEnv;
  /** When a command or a page is cut off. */
  readonly limitMs: number;
  /** Ends the statements of a command that was cut off. */
  endStatements(): Promise<void>;
};

export type Timing = {
  /** `undefined` if it was cut off. */
  readonly seconds: number | undefined;
  /** When its first progress line appeared. */
  readonly progressSeconds?: number | undefined;
  /** Why it gave no answer. */
  readonly failure?: string | undefined;
  readonly statements?: number;
  readonly cpuSeconds?: number;
};

const goalSeconds = 5;

/** Whether it answered or showed its progress in time. */
export const meetsGoal = ({ seconds, progressSeconds, failure }: Timing): boolean =>
  !failure && Math.min(seconds ?? Infinity, progressSeconds ?? Infinity) <= goalSeconds;
