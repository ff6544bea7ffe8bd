import { type Base, connectBase, pushingSubscription } from '../src/runtime/clients.ts';
import { connectDelay } from '../src/runtime/delay-parts.ts';
import { askFirestore } from '../src/runtime/readiness.ts';
import { textOf } from '../src/shared/core/errors.ts';
import type { Environment } from '../src/shared/core/options.ts';
import { system } from '../src/shared/core/time.ts';
import { createDelay } from '../src/shared/delay/on-message.ts';
import { firestoreRecordStore } from '../src/shared/firestore/records.ts';
import { type HttpFunction, handlerFunction } from './http.ts';

/** Turns messages with a due time into tasks. */
export async function startDelay(environment: Environment): Promise<HttpFunction> {
  const base = connectBase('delay', environment);
  const { COLLECTION_PREFIX, DELAY_LEDGER, DELAY_MODE } = base.settings;
  const parts = await connectDelay(base.settings, environment);
  const topicOf = topicsOf(base, parts.finalTopic);
  // Asked for what it tells in the log. Where the settings name no subscription, a message will.
  void topicOf(pushingSubscription(base)?.name ?? '');
  const handle = createDelay({
    ...base,
    ...parts,
    ledgerAll: DELAY_LEDGER === 'all',
    handlerless: DELAY_MODE === 'handler-less',
    // Without Firestore in its way, a message that waits here may come twice.
    ...(DELAY_MODE !== 'handler-less' && { store: firestoreRecordStore(parts.db, system.clock, `${COLLECTION_PREFIX}ptk-dedup`) }),
    topicOf,
    system,
  });
  return handlerFunction(base, handle, [askFirestore(parts.db, base.settings)]);
}

const permissionDenied = 7;

/** No error: with a filter such a topic works. */
const isFinalToo =
  'FINAL_TOPIC is the topic of SUBSCRIPTION, which pushes here: without a filter its consumers get a delayed message at once, and drop it when it is due';

/** The topic of a subscription, asked once for each; one that may not be read has none. */
function topicsOf({ pubsub, log }: Base, finalTopic: string): (subscription: string) => Promise<string | undefined> {
  const known = new Map<string, Promise<string | undefined>>();
  const read = async (subscription: string) => {
    try {
      const [{ topic }] = await (await pubsub()).subscription(subscription).getMetadata();
      if (topic === finalTopic) log.warn({ subscription, topic }, isFinalToo);
      return topic ?? undefined;
    } catch (error) {
      const reason = textOf(error);
      log.warn({ subscription, reason }, 'subscription not read, so whether a message is already where it is to go is not known');
      if ((error as { code?: unknown }).code !== permissionDenied) known.delete(subscription);
      return undefined;
    }
  };
  return async (subscription) => {
    if (subscription === '') return undefined;
    const topic = known.get(subscription) ?? read(subscription);
    known.set(subscription, topic);
    return topic;
  };
}
