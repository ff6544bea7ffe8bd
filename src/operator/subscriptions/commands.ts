import { invalid } from '../../shared/core/errors.ts';
import { shortName } from '../../shared/core/names.ts';
import { paused, resumed } from '../../shared/fifo/directives/decide.ts';
import { refuseEmptyDatabase } from '../names/known-names.ts';
import { functionKindOf, kindOfName } from './decide-function.ts';
import { pauseRefusalOf } from './decide-pause-refusal.ts';
import { createReplayCommands } from './replay-commands.ts';
import { createSubscriptionSteps, type DryRun, type SubscriptionChange } from './steps.ts';
import type { WakingRuntime } from './wake-subscription.ts';

type PauseChange = SubscriptionChange & {
  /**
   * Which workers the pause stops. `unconfirmed`: the subscription is named like a function that
   * ignores pauses. `later`: no worker has registered yet.
   */
  readonly reach: 'all' | 'unconfirmed' | 'later';
};

type SkipLostRequest = DryRun & { readonly beforeMs?: number | undefined };

/** Longer than any postponement of a stream that waits for a missing message. */
const postponedMs = 3_600_000;

/** The commands for a whole subscription, used by `connect`, the CLI and the console. */
export function createSubscriptionCommands(context: WakingRuntime) {
  const { resources, log } = context;
  const steps = createSubscriptionSteps(context);
  const { find, storeNowMs, checkPast, change, wake, sweepWaiting } = steps;

  return {
    /** The consumers of a subscription; none if this database does not know the subscription. */
    consumersOf: async (subscription: string) => (await find(subscription, true)).consumers,

    /**
     * Stops delivery in every worker.
     * @throws NOT_FOUND, INVALID_SETTINGS, STORE_UNAVAILABLE
     */
    async pause(subscription: string): Promise<PauseChange> {
      const [found, nowMs] = await Promise.all([find(subscription), storeNowMs()]);
      const { name, consumers, warnings, registry } = found;
      const push = consumers.length === 0 ? await resources.pushConfig(subscription) : undefined;
      const refusal =
        push && pauseRefusalOf(functionKindOf(name, push.token?.account ?? '', registry));
      if (refusal) throw invalid(`${name} cannot be paused: ${refusal}`);
      const mayRefuse = push !== undefined && pauseRefusalOf(kindOfName(name)) !== undefined;
      const reach = mayRefuse ? 'unconfirmed' : consumers.length > 0 ? 'all' : 'later';
      const isChanged = await change(name, (directive) => paused(directive, Math.floor(nowMs)));
      if (isChanged) log.info({ subscription: name }, 'subscription paused by an operator');
      return { subscription: name, isChanged, warnings, reach };
    },

    /**
     * Ends a pause, and wakes the workers.
     * @throws NOT_FOUND, INVALID_SETTINGS, STORE_UNAVAILABLE
     */
    async resume(subscription: string): Promise<SubscriptionChange> {
      const [nowMs] = await Promise.all([storeNowMs(), context.directives.read()]);
      const isPaused = context.directives.of(shortName(subscription)).pausedMs !== undefined;
      const { name, consumers, warnings } = await find(subscription, isPaused);
      const isChanged = await change(name, (directive) => resumed(directive, Math.floor(nowMs)));
      if (isChanged) log.info({ subscription: name }, 'subscription resumed by an operator');
      if (!(await wake(name, consumers)) && isChanged)
        warnings.push(
          `the push service of ${name} could not be woken; what it has stored runs within a minute if it has a queue, and otherwise with its next push, tick or POST /sweep`,
        );
      return { subscription: name, isChanged, warnings };
    },

    /**
     * Lets every stream continue past messages that were published before a time and never arrive.
     * @returns in `waiting`, the number of streams with parked messages, which are checked now
     * @throws NOT_FOUND, INVALID_SETTINGS, STORE_UNAVAILABLE
     */
    async skipLost(subscription: string, { beforeMs, dryRun }: SkipLostRequest) {
      const [{ name, consumers, warnings }, nowMs] = await Promise.all([
        find(subscription),
        storeNowMs(),
      ]);
      const lostBeforeMs = beforeMs ?? Math.ceil(nowMs);
      checkPast('before', lostBeforeMs, nowMs);
      if (consumers.length === 0) await refuseEmptyDatabase(context);
      const isChanged =
        !dryRun && (await change(name, (directive) => ({ ...directive, lostBeforeMs })));
      const waiting = await sweepWaiting(consumers, nowMs, postponedMs, dryRun);
      if (!dryRun) {
        log.info({ subscription: name, lostBeforeMs }, 'lost messages skipped by an operator');
        await wake(name, consumers);
      }
      return { subscription: name, isChanged, warnings, beforeMs: lostBeforeMs, waiting };
    },

    ...createReplayCommands(context, steps),
  };
}
