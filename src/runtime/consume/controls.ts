import type { SharedPull } from '../../shared/backends/transports/pull.ts';
import { shortName } from '../../shared/core/names.ts';
import { waitAtMost } from '../../shared/core/time.ts';
import { createAdmission } from '../../shared/execution/admission.ts';
import { type AsyncScope, captureScope } from '../../shared/execution/executor.ts';
import type { SharedRate } from '../../shared/execution/shared-rate.ts';
import type { Batches } from '../../shared/fifo/batch/batches.ts';
import { createWorkerActivity } from '../../shared/registry/activity.ts';
import type { RuntimeContext } from '../context/context.ts';
import {
  type HealthLimits,
  type ShadowCounts,
  type SubscriptionHealth,
  slotStateOf,
} from './health.ts';

export type Controls = {
  pause(): void;
  resume(): void;
  /** `undefined` once the subscription is closing. */
  health(): SubscriptionHealth | undefined;
};

/** The controls of a subscription that never started pulling. */
export const noControls: Controls = { pause() {}, resume() {}, health: () => undefined };

/**
 * Half of the time that a transport gives a handler after aborting its signal. The rest is for
 * recording the attempt.
 */
const stopMs = 500;

type Subject = {
  /** Empty for a function without `SUBSCRIPTION`, which goes by the name of its consumer. */
  readonly name: string;
  readonly consumer: { readonly name: string };
  readonly perSecond?: number | undefined;
  readonly scope?: AsyncScope;
};

type Transport = Pick<SharedPull, 'pause' | 'resume' | 'fault'>;

/** The rate, pause and health of one subscription. Call it in the async context of `subscribe`. */
export function createControls(
  context: Pick<RuntimeContext, 'system' | 'log' | 'isolation' | 'directives'>,
  { name, consumer, perSecond, scope = captureScope() }: Subject,
  sharedRate?: SharedRate,
) {
  const { system, log, isolation, directives } = context;
  const admission = createAdmission(system.clock, perSecond, isolation, sharedRate);
  const { rate, calls } = admission;
  const subscription = shortName(name);
  const batches = new Set<Batches>();
  const onDirectives = new Set<() => void>();
  const onPause = new Set<(none: undefined) => void>();
  let isPaused = false;
  let isClosing = false;
  let closeByMs = Number.POSITIVE_INFINITY;
  let transport: Transport | undefined;
  let stopFollowing = () => {};
  const activity = createWorkerActivity(system.clock);
  const directiveName = subscription || consumer.name;
  const directive = () => directives.of(directiveName);
  let unpausedAtMs = system.clock.nowMs();
  const isPausedForAll = () => directive().pausedMs !== undefined;

  /** The worker runs only if neither its program nor an operator has paused it. */
  const applyPause = (): void => {
    const mustPause = activity.isPaused() || isPausedForAll();
    if (mustPause === isPaused || isClosing) return;
    isPaused = mustPause;
    admission.setPaused(isPaused);
    if (!isPaused) {
      unpausedAtMs = system.clock.nowMs();
      transport?.resume();
      log.info({ subscription }, 'resumed');
      return;
    }
    transport?.pause();
    for (const { withdraw } of batches) withdraw();
    for (const resolve of onPause) resolve(undefined);
    log.info({ subscription }, isPausedForAll() ? 'paused for all workers' : 'paused');
  };

  return {
    subscription,
    admission,
    batches,
    scope,
    activity,
    /** What operators have ordered, as far as this process knows. */
    directive,
    directiveName,
    /** Each is called after a change of the directives, until `close`. */
    onDirectives,
    /** The time since the start, or since the end of the latest pause. */
    unpausedMs: () => system.clock.nowMs() - unpausedAtMs,
    isPausedForAll,
    /**
     * Follows the stored pause from now on, until `close`.
     * @param isWatching by a listener, instead of the reads of requests
     */
    follow(isWatching: boolean): void {
      stopFollowing = directives.onChange(() => {
        for (const apply of [applyPause, ...onDirectives]) scope.runInAsyncScope(apply);
      }, isWatching);
      applyPause();
    },
    isClosing: () => isClosing,
    isPaused: () => isPaused,
    pace: rate && { ...rate, running: () => calls.running.size },
    /**
     * Resolves to the result of work that needs a concurrency slot, or to `undefined` on a pause,
     * during which no slot is granted.
     */
    unlessPaused<T>(work: Promise<T>): Promise<T | undefined> {
      const { promise, resolve, reject } = Promise.withResolvers<T | undefined>();
      if (isPaused) resolve(undefined);
      onPause.add(resolve);
      work.then(resolve, reject);
      return promise.finally(() => onPause.delete(resolve));
    },
    /**
     * Call this when the subscription begins to close.
     * @param timeoutMs when the transport aborts the signals
     */
    close(timeoutMs: number): void {
      isClosing = true;
      stopFollowing();
      closeByMs = Math.min(closeByMs, system.clock.monotonicMs() + timeoutMs);
      admission.close(timeoutMs + stopMs, () => {
        for (const { flush } of batches) flush();
      });
      for (const { withdraw } of batches) withdraw();
    },
    /**
     * Call this after the transport has closed. It waits for the records of handlers that finished
     * in an outage, for what is left of the timeout of `close`.
     */
    async recorded(): Promise<void> {
      const leftMs = closeByMs - system.clock.monotonicMs();
      if (leftMs > 0 && admission.lateWrites.size > 0)
        await waitAtMost(system.clock, leftMs, Promise.all(admission.lateWrites));
    },
    of(own: Transport, limits: HealthLimits, shadow: () => ShadowCounts | undefined): Controls {
      transport = own;
      if (isPaused) own.pause();
      const setPaused = (value: boolean) => {
        if (!isClosing) activity.setPaused(value);
        applyPause();
      };
      return {
        pause: () => setPaused(true),
        resume() {
          setPaused(false);
          if (isPausedForAll())
            log.warn(
              { subscription },
              'the subscription stays paused for all workers; ptk.subscriptions.resume ends that pause',
            );
        },
        health() {
          if (isClosing) return undefined;
          const [fault, counts] = [own.fault(), shadow()];
          const state = isPaused
            ? ({ ok: true, state: 'paused' } as const)
            : slotStateOf(calls, limits, system.clock.monotonicMs());
          return {
            name: subscription,
            ...state,
            paused: isPaused,
            ...(fault && { ...fault, ok: false }),
            ...(counts && { shadow: counts }),
          };
        },
      };
    },
  };
}
