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

type Run = {
  readonly transaction: unknown;
  readonly call: string;
  readonly consumer: string;
  readonly key: string;
};

/** Keeps the transaction of one deferred run open, so that the driver can aim a fault at it. */
export type Hold = {
  begin(): void;
  /** Lets the held run continue to `heldStep`, or stops looking for a run. */
  release(): void;
  /** The last call of a handler that is about to succeed. */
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
    async pass({ transaction, call, consumer, key }) {
      const isDeferred = isWanted && (await database.isDeferred?.(transaction, consumer, key));
      // Another run may have been held during the query.
      if (!isDeferred || !isWanted) return;
      isWanted = false;
      journal.write({ is: 'held', worker, call });
      await new Promise<void>((resolve) => (release = resolve));
      await steps.pass(heldStep, (how) => database.cut?.(transaction, how));
    },
  };
}
