import { errorCodeOf, textOf } from '../../shared/core/errors.ts';
import type { SubscriptionConfig } from '../consume/subscription.ts';
import type { RuntimeContext } from '../context/context.ts';
import { lookUpPauseMs } from '../context/decide-look-ups.ts';
import type { KnownSubscription } from '../context/resources.ts';

type Outcomes = {
  adopt(known: KnownSubscription): Promise<void>;
  /** This account may not read the subscription, so its settings stay unknown. */
  onDenied(): void;
  /** `subscribe` would have rejected these settings. */
  onIncompatible(reason: string): void;
};

/**
 * Repeats the look-up of a pulled subscription that failed at its start, until its settings are
 * adopted.
 * @returns a function that ends this, and waits for an adoption that has begun
 */
export function watchLateSettings(
  { resources, system, log }: Pick<RuntimeContext, 'resources' | 'system' | 'log'>,
  { name, topic }: Pick<SubscriptionConfig, 'name' | 'topic'>,
  { adopt, onDenied, onIncompatible }: Outcomes,
): () => Promise<void> {
  let isStopped = false;
  let adopting: Promise<void> | undefined;
  let cancel: () => void;

  const lookUp = async (): Promise<void> => {
    try {
      const found = await resources.subscription(name, topic);
      if (isStopped) return;
      // During a longer pause this makes no call.
      if (found === 'unavailable') return lookUpIn(lookUpPauseMs.shortest);
      if (!found) return onDenied();
      adopting = adopt(found);
      await adopting;
    } catch (error) {
      if (isStopped) return;
      if (errorCodeOf(error) === 'INVALID_SETTINGS') return onIncompatible(textOf(error));
      log.warn({ reason: textOf(error) }, 'the subscription is still used unchecked');
      lookUpIn(lookUpPauseMs.longest);
    }
  };
  const lookUpIn = (ms: number): void => {
    cancel = system.clock.after(ms, () => void lookUp());
  };
  lookUpIn(lookUpPauseMs.shortest);

  return async () => {
    isStopped = true;
    cancel();
    await adopting?.catch(() => {});
  };
}
