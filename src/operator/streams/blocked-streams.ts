import type { RunningSubscription } from '../../runtime/consume/subscription.ts';
import { noSweep } from '../../runtime/consume/sweeps.ts';
import type { RuntimeContext } from '../../runtime/context/context.ts';
import { textOf } from '../../shared/core/errors.ts';
import { memoized } from '../../shared/core/lazy.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import type { Message } from '../../shared/core/message.ts';
import type { DeadLetters, Log } from '../../shared/core/ports.ts';
import type { BlockedSelection } from '../diagnosis/decide-blocked.ts';
import { listBlocked } from '../diagnosis/read-blocked.ts';
import { type BulkCounts, type BulkOptions, createStreamChanges, runBulk } from './bulk.ts';
import type { FifoCommandParts } from './context.ts';
import { type BulkPlan, type BulkVerb, planBulk } from './decide-bulk.ts';

type Parts = Pick<RuntimeContext, 'store' | 'system' | 'log'> & {
  /** Wakes the push services of a consumer, or of all consumers. It never rejects. */
  readonly wakePushServices: (consumer: string | undefined) => Promise<unknown>;
  readonly deadLettersOf: (consumer: string) => DeadLetters;
  /** Each run has its own, which looks up a subscription's topic once. */
  readonly newRedeliver: () => (message: Message) => Promise<void>;
};

export type RunOptions = BulkOptions & {
  /** The subscription of this process that runs the messages. Without it they are redelivered. */
  readonly own?: Pick<RunningSubscription, 'sweep' | 'wakeNow' | 'fifoOptions'> | undefined;
  readonly log?: Log;
};

/** `notWoken`: changed streams whose next message could not be redelivered, and the last error. */
export type BulkOutcome = BulkCounts & {
  readonly notWoken?: { readonly count: number; readonly why: string };
};

/** After this many failed redeliveries in a row, the remaining streams are left to the sweeps. */
const mostNotWoken = 64;

export const notWokenText = ({ count, why }: NonNullable<BulkOutcome['notWoken']>): string =>
  `${count} of the streams could not be woken (${why}). They continue with the next sweep: within about a minute in a pull worker, and at the next wake-up or tick in a push service.`;

/** Resumes or skips many blocked streams, for `connect`, the CLI and the console. */
export function createBulkCommands(parts: Parts) {
  const { store, system, log, deadLettersOf, newRedeliver } = parts;
  function sweepOf({ own }: RunOptions): Pick<FifoCommandParts, 'sweep'> {
    const sweep = own?.sweep;
    if (!sweep) return {};
    // A push service has CPU only during the caller's request.
    if (own.wakeNow) return { sweep };
    return {
      // A pull runs the stream in one of its slots, so slow handlers do not hold up the command.
      async sweep(stream) {
        sweep(stream).catch(logFailure(log, 'error', 'stream not swept', { stream }));
        return noSweep;
      },
    };
  }

  return {
    /**
     * Lists the streams that a command would change. Those that block later are not in the plan.
     * @throws INVALID_SETTINGS, STORE_UNAVAILABLE
     */
    async plan(
      verb: BulkVerb,
      selection: BlockedSelection,
      onListed?: (count: number) => void,
    ): Promise<BulkPlan> {
      const listed = await listBlocked((await store()).inspect.begin(), onListed);
      return planBulk(verb, listed, selection);
    },

    /** A stream's failure is counted, and does not reject the call. */
    async run(plan: BulkPlan, options: RunOptions = {}): Promise<BulkOutcome> {
      const { cursors } = await store();
      const redeliver = newRedeliver();
      const notWoken = { count: 0, why: '' };
      let failedInARow = 0;
      const bring = async (message: Message): Promise<void> => {
        if (failedInARow >= mostNotWoken) return void notWoken.count++;
        try {
          await redeliver(message);
          failedInARow = 0;
        } catch (error) {
          failedInARow += 1;
          notWoken.count += 1;
          notWoken.why = textOf(error);
        }
      };
      const changesOf = memoized((consumer: string) =>
        createStreamChanges({
          consumer,
          system,
          bring,
          log: options.log ?? log,
          store: cursors,
          deadLetters: deadLettersOf(consumer),
          options: options.own?.fifoOptions ?? {},
          ...sweepOf(options),
        }),
      );
      const counts = await runBulk({ clock: system.clock, changesOf }, plan, options);
      // An interrupted run may have unblocked a stream without waking it, and this run cannot tell.
      if (!options.dryRun) await parts.wakePushServices(plan.consumer);
      return { ...counts, ...(notWoken.count > 0 && { notWoken }) };
    },
  };
}
