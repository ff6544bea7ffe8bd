import { takesProductionPaths } from '../../runtime/config/emulation.ts';
import { invalid, ToolkitError } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { fullSubscriptionName } from '../../shared/core/message.ts';
import { shortName } from '../../shared/core/names.ts';
import { forEachConcurrently, withStoreTimeouts } from '../../shared/core/time.ts';
import { type Directive, effectiveWithinMs } from '../../shared/fifo/directives/decide.ts';
import { changeDirective } from '../../shared/fifo/directives/store.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import { registrationsOf } from '../names/decide-consumers.ts';
import { maxListed, unknownNameText } from '../names/known-names.ts';
import { checkProject, pubsubNameOf } from './projects.ts';
import { type WakingRuntime, wakeSubscription } from './wake-subscription.ts';

/** `warnings` name the workers that cannot follow the command, and the fix. */
export type SubscriptionChange = {
  readonly subscription: string;
  /** False for a repeated pause or resume, and for a dry run. */
  readonly isChanged: boolean;
  readonly warnings: readonly string[];
};

export type DryRun = { readonly dryRun?: boolean | undefined };

/** The steps that the commands for a whole subscription share. */
export type SubscriptionSteps = ReturnType<typeof createSubscriptionSteps>;

const storeTimeoutMs = fifoOptions.storeTimeoutMs.default;
/** An operator's clock may be this far ahead. */
const clockMarginMs = 5_000;
const streamsAtOnce = 50;

export function createSubscriptionSteps(context: WakingRuntime) {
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

  return { find, storeNowMs, checkPast, change, wake, sweepWaiting };
}
