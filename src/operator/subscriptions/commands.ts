import { takesProductionPaths } from '../../runtime/config/emulation.ts';
import { invalid, ToolkitError } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { forEachConcurrently, withStoreTimeouts } from '../../shared/core/time.ts';
import {
  type Directive,
  effectiveWithinMs,
  paused,
  resumed,
} from '../../shared/fifo/directives/decide.ts';
import { changeDirective } from '../../shared/fifo/directives/store.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import { registrationsOf } from '../names/decide-consumers.ts';
import { maxListed, refuseEmptyDatabase, unknownNameText } from '../names/known-names.ts';
import { functionKindOf, kindOfName } from './decide-function.ts';
import { pauseRefusalOf } from './decide-pause-refusal.ts';
import { checkProject, pubsubNameOf } from './projects.ts';
import { createReplayCommands } from './replay-commands.ts';
import type { DryRun, SubscriptionChange } from './steps.ts';
import { type WakingRuntime, wakeSubscription } from './wake-subscription.ts';

export type PauseChange = SubscriptionChange & {
  /**
   * Which workers the pause stops. `unconfirmed`: the subscription is named like a function that
   * ignores pauses. `later`: no worker has registered yet.
   */
  readonly reach: 'all' | 'unconfirmed' | 'later';
};

export type SkipLostRequest = DryRun & { readonly beforeMs?: number | undefined };

export type SkipLostChange = SubscriptionChange & {
  readonly beforeMs: number;
  /** The number of streams with parked messages, which are checked now. */
  readonly waiting: number;
};

const storeTimeoutMs = fifoOptions.storeTimeoutMs.default;
/** An operator's clock may be this far ahead. */
const clockMarginMs = 5_000;
/** Longer than any postponement of a stream that waits for a missing message. */
const postponedMs = 3_600_000;
const streamsAtOnce = 50;

/** The commands for a whole subscription, used by `connect`, the CLI and the console. */
export function createSubscriptionCommands(context: WakingRuntime) {
  const { delays, subscriptions: running, resources, system, log } = context;
  const { clock } = system;

  /**
   * Takes all consumers of a subscription. A mistyped name must not look like a pause.
   * @throws NOT_FOUND, INVALID_SETTINGS
   */
  const find = async (given: string, mayBeGone = false) => {
    const name = shortName(given);
    const registry = await context.registry();
    const { subscriptions } = registry;
    const registered = registrationsOf(name, subscriptions);
    const here = [...running].filter((one) => shortName(one.name) === name);
    const consumers = [...new Set([...here, ...registered].map(({ consumer }) => consumer))];
    const { warning, consumer: amongSeveral } = await checkProject(context, running, given);
    const warnings = warning ? [warning] : [];
    if (consumers.length === 0 && !mayBeGone) {
      const known = [...new Set(subscriptions.map((one) => one.name || one.consumer))];
      if (await resources.isDeleted(given))
        throw new ToolkitError(
          'NOT_FOUND',
          `subscription ${JSON.stringify(given)} does not exist${known.length > 0 ? `; this database knows ${JSON.stringify(known.slice(0, maxListed))}` : ''}`,
        );
      warnings.push(
        `no worker of ${name} has registered in this database, and only workers that use this database follow the command; check the database with pubsub-toolkit status (${unknownNameText({ kind: 'subscription', name, known })})`,
      );
    }
    if (registered.some((worker) => worker.name === ''))
      warnings.push(
        `the function of ${name} does not know its subscription, so it only rejects pushes during a pause, which a dead-letter policy counts, and skips no lost message; set SUBSCRIPTION`,
      );
    const consumedName = async (): Promise<string> => {
      const named = registered.filter((one) => one.name === name);
      const names = [
        ...here.map((one) => one.name),
        ...(await Promise.all(named.map((one) => pubsubNameOf(context, one)))),
      ];
      return names.includes(name) ? name : (names[0] ?? name);
    };
    // Directives go by the short name, so they cannot address only a namesake of that subscription.
    if (amongSeveral !== undefined) {
      const consumed = fullSubscriptionName(await consumedName(), context.config.projectId);
      if (consumed !== given)
        throw invalid(
          `a command for ${given} would also affect ${consumed}, because this database knows both as ${name}; pass ${name} to address all workers of that name`,
        );
    }
    const pubsubName = async () => (given === name ? consumedName() : given);
    return { name, consumers, warnings, pubsubName, registry };
  };

  const storeNowMs = async (): Promise<number> => {
    const streams = withStoreTimeouts((await context.store()).streams, clock, storeTimeoutMs);
    return streams.readClock();
  };

  /** @returns whether anything has changed; the subscriptions of this process then know of it */
  const change = async (name: string, next: (directive: Directive) => Directive) => {
    const parts = { store: (await context.store()).relayLeases, system, storeTimeoutMs };
    const changed = await changeDirective(parts, name, next);
    await context.directives.read();
    return changed !== undefined;
  };

  /** @returns whether every worker runs its stored work at once */
  const wake = async (subscription: string, consumers: readonly string[]): Promise<boolean> => {
    const woken = consumers.map((consumer) =>
      wakeSubscription(context, delays, running, { consumer, subscription }).catch(
        logFailure(log, 'debug', 'wake-up not created', { subscription }),
      ),
    );
    return (await Promise.all(woken)).every(Boolean);
  };

  /** @throws INVALID_SETTINGS */
  const checkPast = (what: string, atMs: number, nowMs: number): void => {
    if (atMs > Math.max(nowMs, clock.nowMs()) + clockMarginMs)
      throw invalid(
        `${what} is ${new Date(atMs).toISOString()}, which is in the future; the database's time is ${new Date(nowMs).toISOString()}`,
      );
  };

  /**
   * Lets a sweep check the streams with parked messages once all workers know of a change.
   * @param aheadMs streams that are postponed for longer are left out
   * @returns the number of those streams
   */
  const sweepWaiting = async (
    consumers: readonly string[],
    nowMs: number,
    aheadMs: number,
    dryRun = false,
  ) => {
    const cursors = withStoreTimeouts((await context.store()).cursors, clock, storeTimeoutMs);
    let waiting = 0;
    const waitMs = takesProductionPaths(context) ? effectiveWithinMs : 0;
    const dueAtMs = Math.floor(Math.min(nowMs, clock.nowMs())) + waitMs;
    for (const consumer of consumers)
      await forEachConcurrently(
        streamsAtOnce,
        cursors.due(consumer, Math.max(nowMs, clock.nowMs()) + aheadMs),
        async (lowest) => {
          waiting += 1;
          if (!dryRun && lowest.dueAtMs > dueAtMs) await cursors.postpone(lowest, dueAtMs);
        },
      );
    return waiting;
  };

  return {
    /** The consumers of a subscription; none if this database does not know the subscription. */
    consumersOf: async (subscription: string) => (await find(subscription, true)).consumers,

    /** @throws NOT_FOUND, INVALID_SETTINGS, STORE_UNAVAILABLE */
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

    /** @throws NOT_FOUND, INVALID_SETTINGS, STORE_UNAVAILABLE */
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
     * @throws NOT_FOUND, INVALID_SETTINGS, STORE_UNAVAILABLE
     */
    async skipLost(
      subscription: string,
      { beforeMs, dryRun }: SkipLostRequest,
    ): Promise<SkipLostChange> {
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

    ...createReplayCommands(context, { find, storeNowMs, checkPast, change, wake, sweepWaiting }),
  };
}
