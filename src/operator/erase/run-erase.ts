import type { PubSub } from '@google-cloud/pubsub';
import { textOf } from '../../shared/core/errors.ts';
import { isNotFound } from '../../shared/core/not-found.ts';
import { withTimeout } from '../../shared/core/time.ts';
import { type WakingRuntime, wakeSubscription } from '../subscriptions/wake-subscription.ts';
import { type EraseParts, eraseMessages } from './erase.ts';
import { type ConsumerRemovalParts, removeConsumer } from './remove-consumer.ts';

type Parts = WakingRuntime & { pubsub(): Promise<Pick<PubSub, 'topic'>> };

/** The steps of one command that deletes data. With `isPreview` they only count. */
export type Removals = Awaited<ReturnType<typeof openRemovals>>;

const lookUpMs = 30_000;

/** @throws STORE_UNAVAILABLE */
export async function openRemovals(runtime: Parts, onProgress?: EraseParts['onProgress']) {
  const parts = { ...(await removalPartsOf(runtime)), onProgress };
  return {
    /** Erases the data of the messages with a key, or of a stream. */
    messages: eraseMessages.bind(undefined, parts),
    /** Deletes the records of a consumer. Without `force`, it refuses one that may be in use. */
    consumer: removeConsumer.bind(undefined, parts),
  };
}

/** The dependencies of `eraseMessages` and `removeConsumer`. @throws STORE_UNAVAILABLE */
export async function removalPartsOf(runtime: Parts): Promise<EraseParts & ConsumerRemovalParts> {
  const { system, log, broker, publisher, resources, config } = runtime;
  const startedAtMs = system.clock.monotonicMs();
  const [store, registry] = await Promise.all([runtime.store(), runtime.registry()]);

  const readFilters = async (topic: string): Promise<string[]> => {
    const [subscriptions] = await (await runtime.pubsub()).topic(topic).getSubscriptions();
    const filters: string[] = [];
    for (const { name } of subscriptions)
      filters.push((await broker.subscription(name).getMetadata())[0].filter ?? '');
    return filters;
  };

  return {
    store,
    system,
    log,
    publisher,
    startedAtMs,
    registered: registry.subscriptions,
    projectId: config.projectId,
    isDeleted: resources.isDeleted,
    wake: (owner) => wakeSubscription(runtime, runtime.delays, runtime.subscriptions, owner),
    filtersOf: (topic) =>
      withTimeout(
        system.clock,
        lookUpMs,
        'Pub/Sub',
        readFilters(topic),
        'SERVICE_UNAVAILABLE',
      ).catch((error: unknown) => {
        if (isNotFound(error)) return [];
        log.warn(
          { topic, reason: textOf(error) },
          "could not read the filters of the topic's subscriptions, so tombstones keep the attributes of their messages; to avoid that, grant roles/pubsub.viewer",
        );
        return undefined;
      }),
  };
}
