import { type Context as HandlerContext, nack } from '../../shared/core/delivery.ts';
import { textOf } from '../../shared/core/errors.ts';
import { attribute, type Message } from '../../shared/core/message.ts';
import type { SweepPlaces } from '../../shared/core/ports.ts';
import type { SharedPull } from '../../shared/transports/pull.ts';
import type { Context } from '../context/context.ts';
import { shortName } from '../context/resources.ts';
import type { Batches } from './batches.ts';
import { type ShadowCounts, type SubscriptionHealth, subscriptionHealthOf } from './health.ts';
import type { Consumer } from './layers.ts';
import { createRate } from './rate.ts';

export type Controls = {
  pause(): void;
  resume(): void;
  /** `undefined` once the subscription is closing. */
  health(): SubscriptionHealth | undefined;
};

/** After a short pause the interrupted run may still hold its stream. It has released it after this time. */
const releaseMs = 2_000;

/** The controls of a subscription that never started pulling. */
export const noControls: Controls = { pause() {}, resume() {}, health: () => undefined };

/**
 * The rate, pause and health of one subscription. The pull begins no work that would have to wait, but work that has begun, such as a stream, may reach
 * the handler at any time. So `guard` makes the final check.
 */
export function createControls({ system, log }: Pick<Context, 'system' | 'log'>, name: string, perSecond: number | undefined) {
  const rate = perSecond === undefined ? undefined : createRate(system.clock, perSecond);
  const subscription = shortName(name);
  let isPaused = false;
  let isClosing = false;
  /** Streams that a pause has stopped. If their next message is parked, no delivery may come to restart them. */
  const interrupted = new Set<string>();
  const timers = new Set<() => void>();
  const onPause = new Set<(none: undefined) => void>();

  /** This is not a failure: it uses no attempt, and frees the key and the stream for other workers. */
  const refuse = (given: Message | Message[]) => {
    for (const { attributes } of [given].flat()) {
      const stream = attributes[attribute.stream];
      if (stream !== undefined && isPaused) interrupted.add(stream);
    }
    return nack('inProgress');
  };

  return {
    pace: rate?.pace,
    /** Directly wraps the user's handler, of one message or of a batch. */
    guard:
      <Given extends Message | Message[]>(handle: (message: Given, context: HandlerContext) => unknown) =>
      (message: Given, context: HandlerContext): unknown => {
        // Protection: a pause also stops messages that were already received.
        if (isPaused || (rate && isClosing)) return refuse(message);
        // With a slow store, a message may arrive here after the close timeout, or even after `close` has resolved.
        if (isClosing && context.signal.aborted) return refuse(message);
        if (!rate) return handle(message, context);
        return rate.run(
          async () => handle(message, context),
          context.signal,
          () => refuse(message),
        );
      },
    /** Resolves to the result of work that needs a concurrency slot, or to `undefined` on a pause, during which no slot is granted. */
    unlessPaused<T>(work: Promise<T>): Promise<T | undefined> {
      const { promise, resolve, reject } = Promise.withResolvers<T | undefined>();
      if (isPaused) resolve(undefined);
      onPause.add(resolve);
      work.then(resolve, reject);
      return promise.finally(() => onPause.delete(resolve));
    },
    /** Call this when the subscription begins to close. */
    close(): void {
      isClosing = true;
      for (const cancel of timers) cancel();
      rate?.refuseAll();
    },
    /** @param restarts runs the streams that a pause has stopped; without it a later sweep does */
    of(
      pull: Pick<SharedPull, 'pause' | 'resume' | 'fault'>,
      restarts: { readonly sweep: NonNullable<Consumer['sweep']>; readonly places: SweepPlaces } | undefined,
      shadow: () => ShadowCounts | undefined,
      batches?: Pick<Batches, 'setPaused'>,
    ): Controls {
      const restart = (stream: string, isLastTry: boolean) => {
        const work = async () => {
          const found = await restarts?.sweep(stream, restarts.places);
          if (found?.run !== 0 || isLastTry || isClosing) return;
          const cancel = system.clock.after(releaseMs, () => {
            timers.delete(cancel);
            restart(stream, true);
          });
          timers.add(cancel);
        };
        restarts?.places
          .inPlace(work)
          .catch((error: unknown) => log.warn({ stream, reason: textOf(error) }, 'stream not restarted; the next sweep will restart it'));
      };
      return {
        pause() {
          if (isPaused || isClosing) return;
          isPaused = true;
          pull.pause();
          rate?.refuseAll();
          batches?.setPaused(true);
          for (const resolve of onPause) resolve(undefined);
          log.info({ subscription }, 'paused');
        },
        resume() {
          if (!isPaused || isClosing) return;
          isPaused = false;
          batches?.setPaused(false);
          pull.resume();
          for (const stream of interrupted) restart(stream, false);
          interrupted.clear();
          log.info({ subscription }, 'resumed');
        },
        health: () => (isClosing ? undefined : subscriptionHealthOf(subscription, isPaused, pull.fault(), shadow())),
      };
    },
  };
}
