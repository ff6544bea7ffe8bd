import type { ScenarioName } from '../runner/scenario-seeds.ts';
import type { Mutation } from './mutations.ts';

/**
 * The code that follows the comment `// Protection: NAME.` in `src/`, and the change that disables
 * it.
 */
export type Site = { readonly name: string; readonly bug: Mutation };

/** Code that a guarantee depends on. `--without` takes its name. */
export type Protection = Site & {
  /** Other code that would hide the bug, and is disabled too. */
  readonly also?: Site;
  /** The scenario that detects the bug. The default is `basic`. */
  readonly scenario?: ScenarioName;
};

export const sitesOf = (protection: Protection): readonly Site[] =>
  protection.also ? [protection, protection.also] : [protection];
