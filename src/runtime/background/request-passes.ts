import { textOf } from '../../shared/core/errors.ts';
import { nextDeadLetterRetryAtMs, runDueDeadLetterRetries } from '../../shared/dead-letters/retries.ts';
import { createRequestRetries, type RequestRetries } from '../../shared/retries/in-request.ts';
import type { PushPlaces, RequestScope } from '../../shared/transports/push-places.ts';
import { checkTimeOf, isEarly, isFullPassDue, nextPassOf, recheckTimeOf, type WakeUp } from '../../shared/wake/decide.ts';
import type { Consuming, SubscriptionPass } from '../consume/subscription.ts';
import type { Context } from '../context/context.ts';
import type { Wakes } from './wake-ups.ts';

/** The outbox and the delayed messages without a task, which belong to no subscription. */
export type SharedWork = { run(): Promise<unknown>; nextDueAtMs(): Promise<number | undefined> };

type PassParts = { readonly consuming: Consuming; readonly places: PushPlaces; readonly wakes: Wakes; readonly shared: SharedWork };

/** Longer than any wait. */
const horizonMs = 400 * 86_400_000;
/** If more streams than this have parked messages, the next sweep is scheduled soon without reading each stream. */
const mostStreamsRead = 50;

/** The stored work of a receiver: retries, retried dead letters and parked messages. It runs only within requests. */
export function createRequestPasses<Transaction>(context: Context<Transaction>, { consuming, places, wakes, shared }: PassParts) {
  const { config, storeSetup, system, log } = context;
  const { described, waits, sweep } = consuming;
  const runners: RequestRetries[] = [];

  waits.start(consuming.storedRetries, (parts) => {
    const runner = createRequestRetries({ ...parts, wake: (dueAtMs) => wakes.orNextTick(wakes.at(dueAtMs)) });
    runners.push(runner);
    return {
      // Protection: a stored retry gets a wake-up.
      // Protection: a delivery is acked only after its retry has a wake-up.
      expect: wakes.at,
      // Protection: a message that is queued behind a retry gets a wake-up.
      async offer(id) {
        await places.inRequest((scope) => runner.run(id, scope));
        const dueAtMs = await runner.nextDueAtMs();
        if (dueAtMs !== undefined) await wakes.at(dueAtMs);
      },
      stop: async () => runner.close(),
    };
  });

  const hasDatabase = async () => config.hasDatabase || storeSetup.exists();

  const nextSweepAtMs = async (): Promise<number | undefined> => {
    const nowMs = system.clock.nowMs();
    const times: number[] = [];
    for await (const { dueAtMs } of (await context.store()).cursors.due(described.consumer, nowMs + horizonMs))
      if (times.push(dueAtMs) > mostStreamsRead) return recheckTimeOf(nowMs);
    return times.length === 0 ? undefined : Math.min(...times);
  };

  const run = async (scope: RequestScope, sweeps = true): Promise<SubscriptionPass> => {
    await waits.open();
    const letters = consuming.deadLetterRetries(scope);
    // Protection: a pass runs retried dead letters.
    const retrying = [...runners.map((runner) => runner.runDue(scope)), letters ? runDueDeadLetterRetries(letters, scope.mayBegin) : 0];
    // Protection: a pass sweeps parked messages.
    const sweeping = sweeps ? sweep?.(undefined, scope) : undefined;
    // A part that fails must not end the request before the others have begun their work.
    // Protection: a pass waits for all of its parts.
    await Promise.allSettled([...retrying, sweeping]);
    const [retries, swept] = await Promise.all([Promise.all(retrying), sweeping]);
    return { retries: retries.reduce((sum, count) => sum + count, 0), parked: swept?.run ?? 0, isCutShort: !scope.mayBegin() };
  };

  const nextPassAtMs = async (scope: RequestScope, startedAtMs: number, isCutShort: boolean, isFull: boolean) => {
    const letters = consuming.deadLetterRetries(scope);
    const dueAtMs = await Promise.all([
      // Protection: a pass schedules a wake-up for the next retry.
      ...runners.map((runner) => runner.nextDueAtMs()),
      letters && nextDeadLetterRetryAtMs(letters, horizonMs),
      // Protection: a pass schedules a wake-up for the next sweep.
      // Protection: a partial pass schedules a wake-up for a full one.
      ...(isFull ? [sweep && nextSweepAtMs(), shared.nextDueAtMs()] : [checkTimeOf(startedAtMs)]),
    ]);
    return nextPassOf({ dueAtMs, startedAtMs, nowMs: await wakes.nowMs(), isCutShort });
  };

  let fullPassAtMs: number | undefined;

  /** Runs what is due, and schedules a wake-up for the next pass. `tick` runs the shared work itself. */
  const pass = async (cause: 'tick' | 'wake', wakeUp?: WakeUp): Promise<SubscriptionPass> => {
    if (!(await hasDatabase())) return { retries: 0, parked: 0, isCutShort: false };
    const startedAtMs = await wakes.nowMs();
    const isFull = cause === 'tick' || isFullPassDue(fullPassAtMs, startedAtMs);
    if (isFull) fullPassAtMs = startedAtMs;
    // A sweep may return while a slow handler continues, and only the end of its request waits for that.
    const [done, other] = await Promise.allSettled([
      places.inRequest((scope) => run(scope, isFull)),
      // Protection: a wake-up runs the relay.
      isFull && cause === 'wake' && shared.run(),
    ]);
    if (done.status === 'rejected') throw done.reason;
    if (other.status === 'rejected') log.warn({ reason: textOf(other.reason) }, 'relay pass failed');
    await places.inRequest(async (scope) => {
      const atMs = await nextPassAtMs(scope, startedAtMs, done.value.isCutShort, isFull);
      const waking = atMs === undefined ? Promise.resolve() : wakes.next(atMs, wakeUp !== undefined && isEarly(wakeUp, startedAtMs));
      // A wake-up that fails is retried by its queue.
      // Protection: a wake-up fails if it cannot create the next one.
      await (cause === 'tick' ? wakes.orNextTick(waking) : waking);
    });
    return done.value;
  };

  return {
    tick: () => pass('tick'),
    wake: (wakeUp: WakeUp | undefined) => pass('wake', wakeUp),
    /** For `settled`: it creates no task. */
    runDue: async () => (await hasDatabase()) && places.inRequest(run),
  };
}
