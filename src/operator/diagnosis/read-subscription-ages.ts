import { shortName } from '../../shared/core/names.ts';
import type { SubscriptionAge } from './facts.ts';
import type { Reading } from './reading.ts';

/**
 * When the registered subscriptions of a topic began, at one read for each.
 * @returns `undefined` if that takes more reads, or if a subscription's topic is not known
 * @throws STORE_UNAVAILABLE
 */
export async function readSubscriptionAges(
  reading: Reading,
  topic: string,
  reads: number,
): Promise<readonly SubscriptionAge[] | undefined> {
  const all = await reading.sources.registered?.();
  if (!all || all.some((one) => one.topic === '')) return undefined;
  const ofTopic = all.filter((one) => shortName(one.topic) === shortName(topic));
  if (ofTopic.length > reads) return undefined;
  return Promise.all(
    ofTopic.map(async ({ consumer, name, history }) => {
      const recorded = (await reading.recordOf(consumer))?.subscriptions ?? [];
      const own = recorded.find((one) => shortName(one.name) === name);
      const registeredMs = history?.sinceMs ?? 0;
      return {
        name,
        absentMs: own?.absentMs ?? 0,
        existedMs: Math.min(own?.existedMs ?? registeredMs, registeredMs),
      };
    }),
  );
}
