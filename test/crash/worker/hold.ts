import { heldStep } from '../case.ts';
import type { Journal } from '../journal.ts';
import type { ApplicationDatabase } from './databases.ts';
import type { Steps } from './steps.ts';

type Parts = {
  readonly database: ApplicationDatabase;
  readonly journal: Journal;
  readonly steps: Steps;
  readonly worker: string;
};

type Run = { readonly transaction: unknown; readonly call: string };

/** Keeps the transaction of one unit open, so that the test can inject a fault into it. */
export type Hold = {
  begin(): void;
  /**
   * Lets the paused handler continue to just before its COMMIT, or stops waiting for a handler to
   * pause.
   */
  release(): void;
  /** A handler in a unit calls this just before it succeeds. The call may pause the handler. */
  pass(run: Run): Promise<void>;
};

export function createHold({ database, journal, steps, worker }: Parts): Hold {
  let isWanted = false;
  let release = () => {};
  return {
    begin(): void {
      isWanted = true;
    },
    release(): void {
      isWanted = false;
      release();
    },
    async pass({ transaction, call }) {
      if (!isWanted) return;
      isWanted = false;
      journal.write({ is: 'held', worker, call });
      await new Promise<void>((resolve) => (release = resolve));
      await steps.pass(heldStep, (how) => database.cut?.(transaction, how));
    },
  };
}
