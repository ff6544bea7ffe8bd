import type { Firestore, Transaction } from '@google-cloud/firestore';
import { type Base, connectBase, connectFirestore, pushingSubscription } from '../src/runtime/clients.ts';
import { openDedupStore } from '../src/runtime/dedup-store.ts';
import { type Ask, askFirestore } from '../src/runtime/readiness.ts';
import { doubtAbout, withoutSecret } from '../src/runtime/settings.ts';
import { type Context, type Handler, type VerdictHandler, verdictOf, verdictOfError } from '../src/shared/core/delivery.ts';
import { invalid } from '../src/shared/core/errors.ts';
import { type Environment, readOptions } from '../src/shared/core/options.ts';
import { system } from '../src/shared/core/time.ts';
import { createDedup, type DedupParts } from '../src/shared/dedup/dedup.ts';
import { storedDuplicates } from '../src/shared/dedup/duplicates.ts';
import { createInbox, type InboxContext } from '../src/shared/dedup/inbox.ts';
import { dedupOptions } from '../src/shared/dedup/options.ts';
import { duplicatesInFirestore } from '../src/shared/firestore/duplicates.ts';
import { firestoreStreamStore } from '../src/shared/firestore/streams.ts';
import { firestoreInbox } from '../src/shared/firestore/transactions.ts';
import { readingOfSettings } from '../src/shared/keys/keys.ts';
import { otelMeter } from '../src/shared/otel.ts';
import { createOutbox } from '../src/shared/outbox/outbox.ts';
import { isLean } from '../src/shared/packages.ts';
import { checkedSubscription } from '../src/shared/transports/subscription.ts';
import { type HttpFunction, handlerFunction } from './http.ts';
import { createSink, sinkReconcile } from './sink.ts';

/** Runs the sink once per message. For a fifo consumer behind a topic, a number whose message ends here goes on as a tombstone. */
export async function startDedup(environment: Environment, folder: string): Promise<HttpFunction> {
  const base = connectBase('dedup', environment);
  const topic = /^topic:(.+)$/s.exec(base.settings.SINK)?.[1];
  const tombstones: DedupParts['tombstones'] =
    topic === undefined ? undefined : async (message) => void (await base.publisher.publish(topic, [message]));
  const handle = await dedupedSink(base, folder, tombstones);
  return handlerFunction(base, handle, handle.asks);
}

/** The platform lets no request take longer; a handler that goes on after that has lost its request. */
const longestRequestMs = 3_600_000;

/** What every way of dedup reads from the settings. */
async function dedupSettings(base: Base) {
  const { settings, environment, log } = base;
  const options = readOptions(dedupOptions, {}, { DEDUP_MAX_RUN_MS: String(longestRequestMs), ...environment });
  const reading = readingOfSettings(settings);
  const doubt = doubtAbout(settings);
  if (doubt) log.warn({ consumer: settings.CONSUMER }, doubt);
  const subscription = pushingSubscription(base);
  if (subscription && settings.DEDUP_MODE !== 'off') await checkedSubscription(subscription, { options, log });
  return { parts: { consumer: settings.CONSUMER, system, log, meter: otelMeter(), ...reading }, options };
}

/** A module sink whose writes join a transaction, and what it needs for that. */
export async function inboxSink(base: Base, folder: string, db: Firestore) {
  const { settings, publisher } = base;
  const { parts, options } = await dedupSettings(base);
  if (!settings.SINK.startsWith('module:'))
    throw invalid(`SINK is "${withoutSecret(settings.SINK)}"; DEDUP_MODE=inbox needs a module, whose writes join the transaction`);
  const prefix = settings.COLLECTION_PREFIX;
  const outbox = createOutbox({ streams: firestoreStreamStore(db, system.clock, prefix), system });
  const inbox = firestoreInbox(db, system.clock, `${prefix}ptk-dedup`);
  return {
    parts: { ...parts, meter: storedDuplicates({ ...parts, keep: duplicatesInFirestore(() => db, prefix) }) },
    options,
    inbox,
    outbox,
    sink: await createSink<InboxContext<Transaction>>(settings.SINK, publisher, folder),
  };
}

/** A handler, and what asks its stores. */
export type DedupedSink = VerdictHandler & { readonly asks: readonly Ask[] };

/** The sink under the dedup mode of the settings. */
export async function dedupedSink(base: Base, folder: string, tombstones?: DedupParts['tombstones']): Promise<DedupedSink> {
  const { settings, log, publisher } = base;
  if (settings.DEDUP_MODE === 'inbox') {
    const db = await connectFirestore(settings, { isInbox: true });
    const { parts, options, inbox, outbox, sink } = await inboxSink(base, folder, db);
    return Object.assign(createInbox({ ...parts, options, store: inbox, outbox })(sink), { asks: [askFirestore(db, settings)] });
  }
  const { parts, options } = await dedupSettings(base);
  const sink = await createSink<Context>(settings.SINK, publisher, folder, settings.SINK_IDEMPOTENCY_KEY);
  // Every message will need it, and the first one would wait for it under its lease.
  if (settings.SINK.startsWith('topic:') && !base.rest.pubsub) await base.pubsub();
  if (settings.DEDUP_MODE === 'off') return Object.assign(alone(sink), { asks: [] });
  const reconcile = await sinkReconcile(settings.SINK, folder);
  // The sink may have started OpenTelemetry.
  const { store, keepDuplicates } = await openDedupStore(settings, log, isLean() ? base.rest.firestore : undefined);
  const handle = createDedup({
    ...parts,
    meter: storedDuplicates({ ...parts, keep: keepDuplicates }),
    options,
    store,
    shadow: settings.DEDUP_MODE === 'shadow',
    onMissingKey: settings.DEDUP_MISSING_KEY === 'run' ? 'run' : 'deadLetter',
    onOutage: settings.DEDUP_ON_OUTAGE === 'open' ? 'open' : 'closed',
    effects: settings.DEDUP_EFFECTS === 'external' ? 'external' : 'internal',
    ...(reconcile && { reconcile }),
    ...(tombstones && { tombstones }),
  })(sink);
  return Object.assign(handle, { asks: [() => store.get('ready')] });
}

/** A module of plain JavaScript may return anything, or throw at once. */
const alone =
  (sink: Handler): VerdictHandler =>
  async (message, context) => {
    try {
      return verdictOf(await sink(message, context));
    } catch (error) {
      return verdictOfError(error);
    }
  };
