/** Every run is checked for this, in addition to the guarantees of its scenario. */
export const endsRow = 'A run ends';

/** Far above the number of events in the longest correct run. */
export const mostSteps = 1_000_000;

const lastLines = 200;

/** Stops a run that exceeds `mostSteps`. The count is deterministic, so a seed repeats it. */
export class EndlessRun extends Error {
  /** The end of the timeline, which shows what repeats. */
  readonly story: readonly string[];

  constructor(sinceMs: number, story: readonly string[]) {
    super(`it is still running after ${mostSteps} steps, at ${sinceMs / 1_000} s`);
    this.story = story.slice(-lastLines);
  }
}
