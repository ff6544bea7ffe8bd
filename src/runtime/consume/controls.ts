import type { Batches } from '../../shared/batch/batches.ts';
import { shortName } from '../../shared/core/names.ts';
import { waitAtMost } from '../../shared/core/time.ts';
import { createAdmission } from '../../shared/execution/admission.ts';
import { captureScope } from '../../shared/execution/executor.ts';
import type { SharedPull } from '../../shared/transports/pull.ts';
import type { RuntimeContext } from '../context/context.ts';
import {
  type ShadowCounts,
  type SlotLimits,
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

/** The rate, pause and health of one subscription. Call it in the async context of `subscribe`. */
export function createControls(
  { system, log, isolation }: Pick<RuntimeContext, 'system' | 'log' | 'isolation'>,
  name: string,
  perSecond: number | undefined,
) {
  const admission = createAdmission(system.clock, perSecond, isolation);
  const { rate, calls } = admission;
  const subscription = shortName(name);
  const batches = new Set<Batches>();
  const onPause = new Set<(none: undefined) => void>();
  let isPaused = false;
  let isClosing = false;
  let closeByMs = Number.POSITIVE_INFINITY;

  return {
    subscription,
    admission,
    batches,
    scope: captureScope(),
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
    of: (
      transport: Pick<SharedPull, 'pause' | 'resume' | 'fault'>,
      limits: SlotLimits,
      shadow: () => ShadowCounts | undefined,
    ): Controls => ({
      pause() {
        if (isPaused || isClosing) return;
        isPaused = true;
        admission.setPaused(true);
        transport.pause();
        for (const { withdraw } of batches) withdraw();
        for (const resolve of onPause) resolve(undefined);
        log.info({ subscription }, 'paused');
      },
      resume() {
        if (!isPaused || isClosing) return;
        isPaused = false;
        admission.setPaused(false);
        transport.resume();
        log.info({ subscription }, 'resumed');
      },
      health() {
        if (isClosing) return undefined;
        const [fault, counts] = [transport.fault(), shadow()];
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
    }),
  };
}
