import { checkedParts } from '../shared/core/guards.ts';
import {
  createRuntimeRelay,
  type RelayPass,
  type RunningRelay,
  startRuntimeRelay,
} from '../shared/outbox/relay.ts';
import type { RelayParts } from '../shared/outbox/relay-turns.ts';

/**
 * Creates a relay, which publishes the outbox entries left by transactions and crashed publishers.
 * A pass processes several streams concurrently, each in sequence order (protocol 3.6), until
 * nothing is due. Any number of relays may run.
 *
 * @returns a function that runs one pass. When its signal aborts, or after 30 seconds without a
 * signal, it finishes in-flight work and stops. It throws STORE_UNAVAILABLE if the due entries
 * cannot be read
 * @example
 * const leases = firestoreRecordStore<RelayLease>(db, system.clock, 'ptk-relays');
 * const relay = createRelay({ streams: firestoreStreamStore(db, system.clock), leases, publisher: pubsubPublisher(pubsub), system, log });
 * const { published, failed } = await relay();
 */
export function createRelay(
  parts: RelayParts,
): (how?: { readonly signal?: AbortSignal }) => Promise<RelayPass> {
  return createRuntimeRelay(checkedRelayParts(parts));
}

/**
 * Starts a relay that runs until it is stopped. When there is nothing to publish, it sleeps until
 * the store reports a due entry (`StreamStore.watch`), or for at most `relayPollMs`. Entries for
 * topics that it has no permission to publish to are left to other relays.
 *
 * @param parts `onPass` is called after each pass that did any work.
 * @example
 * const relay = startRelay({ streams, leases, publisher: pubsubPublisher(pubsub), system, log });
 * process.once('SIGTERM', () => void relay.stop());
 */
export function startRelay(
  parts: RelayParts & { readonly onPass?: (pass: RelayPass) => void },
): RunningRelay {
  return { stop: startRuntimeRelay(checkedRelayParts(parts)).stop };
}

const checkedRelayParts = <Parts extends RelayParts>(parts: Parts) =>
  checkedParts('a relay', parts, { streams: 'streams', leases: 'records', publisher: 'publisher' });
