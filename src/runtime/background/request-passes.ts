import type { PushSlots } from '../../shared/backends/transports/push-slots.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { type ExtraWakeUp, restOfRoundMs } from '../../shared/delay/decide-fan-out.ts';
import {
  checkTimeOf,
  isEarly,
  isFullPassDue,
  nextPassOf,
  type WakeUp,
} from '../../shared/delay/decide-wake-ups.ts';
import type { DueSource } from '../../shared/execution/scheduling/due-source.ts';
import {
  allEnded,
  type Pass,
  runSources,
} from '../../shared/execution/scheduling/request-driver.ts';
import type { SubscriptionConsumer } from '../consume/subscription.ts';
import type { RuntimeContext } from '../context/context.ts';
import { startSubscriptionSources } from './subscription-sources.ts';
import type { WakeUps } from './wake-ups.ts';

/** The sources that belong to no subscription. */
export type SharedWork = () => Promise<readonly DueSource[]>;

export type PassParts = {
  readonly slots: PushSlots;
  readonly wakes: WakeUps;
  readonly shared: SharedWork;
};

/**
 * The stored work of a receiver: retries, retried dead letters and parked messages. It runs only
 * within requests.
 */
export function createRequestPasses(
  context: RuntimeContext,
  consuming: SubscriptionConsumer,
  { slots, wakes, shared }: PassParts,
) {
  const { config, storeSetup, log } = context;
  const { list, stop } = startSubscriptionSources(context, consuming, {
    inRequest: slots.inPass,
    wake: (dueAtMs) => wakes.orNextTick(wakes.at(dueAtMs)),
    listenerOf: ({ run, source }) => ({
      // Protection: a stored retry gets a wake-up.
      // Protection: a delivery is acked only after its retry has a wake-up.
      expect: wakes.at,
      // Protection: a message that is queued behind a retry gets a wake-up.
      async offer(id, heldMs) {
        await slots.inRequest((scope) => run(id, scope), heldMs);
        const dueAtMs = await source.nextDueAtMs();
        if (dueAtMs !== undefined) await wakes.at(dueAtMs);
      },
    }),
  });
  let fullPassAtMs: number | undefined;

  /** Creates extra wake-ups while due work waits for a slot. */
  const runOwn = async (
    sources: readonly DueSource[],
    extra: ExtraWakeUp | undefined,
    nowMs: number,
  ): Promise<Pass> => {
    const slotsForMs = extra && restOfRoundMs(extra, nowMs);
    if (slotsForMs !== undefined && slotsForMs <= 0) return [];
    let creating: Promise<void> | undefined;
    return runSources(sources, {
      isExtra: extra !== undefined,
      inRequest: (run) => slots.inPass((scope) => run(scope).finally(() => creating), slotsForMs),
      onWaiting(count) {
        creating ??= wakes.fanOut(extra, count).finally(() => (creating = undefined));
      },
    });
  };

  /**
   * Runs what is due, and schedules a wake-up for the next pass. `tick` runs the shared work
   * itself.
   */
  const pass = async (cause: 'tick' | 'wake', wakeUp?: WakeUp): Promise<Pass> => {
    if (!config.hasDatabase && !(await storeSetup.exists())) return [];
    const startedAtMs = await wakes.nowMs();
    const extra = wakeUp?.extra ? { atMs: wakeUp.atMs, extra: wakeUp.extra } : undefined;
    const isFull = cause === 'tick' || (!extra && isFullPassDue(fullPassAtMs, startedAtMs));
    if (isFull) fullPassAtMs = startedAtMs;
    const own = (await list()).filter(({ counts }) => isFull || counts === 'retries');
    const others = isFull ? await shared() : [];
    // Protection: a wake-up runs the relay.
    const relaying = runSources(cause === 'wake' ? others : []).catch(
      logFailure(log, 'warn', 'relay pass failed'),
    );
    const done = (
      await allEnded([runOwn(own, extra, startedAtMs), relaying.then(() => [])])
    ).flat();
    await slots.inRequest(async () => {
      // Protection: a pass schedules a wake-up for the next retry.
      const dueAtMs = await Promise.all(
        [...own, ...others].map((source) => source.nextDueAtMs?.()),
      );
      // Protection: a partial pass schedules a wake-up for a full one.
      if (!isFull) dueAtMs.push(checkTimeOf(startedAtMs));
      const atMs = nextPassOf({
        dueAtMs,
        startedAtMs,
        nowMs: await wakes.nowMs(),
        isCutShort: done.some(({ more }) => more),
      });
      const waking =
        atMs === undefined
          ? Promise.resolve()
          : wakes.next(atMs, wakeUp !== undefined && isEarly(wakeUp, startedAtMs));
      // A wake-up that fails is retried by its queue.
      // Protection: a wake-up fails if it cannot create the next one.
      await (cause === 'tick' ? wakes.orNextTick(waking) : waking);
    });
    return done;
  };

  return {
    tick: () => pass('tick'),
    wake: (wakeUp: WakeUp | undefined) => pass('wake', wakeUp),
    /** For `settled`: it schedules no further pass. */
    runDue: () => list().then(runSources),
    stop,
  };
}
