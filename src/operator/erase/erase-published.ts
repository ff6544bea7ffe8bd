import type { StoredEntry } from '../../shared/backends/store/rows.ts';
import { rethrowUnless, textOf } from '../../shared/core/errors.ts';
import { tombstoneFor } from '../../shared/core/forwarded-messages.ts';
import { tryParseJson } from '../../shared/core/json.ts';
import { memoized } from '../../shared/core/lazy.ts';
import { attribute, type Message, type OutgoingMessage } from '../../shared/core/message.ts';
import { isNotFound } from '../../shared/core/not-found.ts';
import type { Publisher } from '../../shared/core/ports.ts';
import { isLeased } from '../../shared/core/records.ts';
import { endOfTimeMs, withTimeout } from '../../shared/core/time.ts';
import { isActive } from '../../shared/delay/decide.ts';
import { getEntry, putEntry } from '../../shared/delay/entries.ts';
import { type DelayRecord, type PendingTombstone, packedOf } from '../../shared/delay/ledger.ts';
import { unpack } from '../../shared/delay/payloads.ts';
import { readTask } from '../../shared/delay/tasks.ts';
import { loadMessage } from '../../shared/failures/dead-letters/messages.ts';
import { bareTombstoneOf, erasedReason } from '../../shared/failures/removed/decide.ts';
import type { RetryRecord } from '../../shared/failures/retries/store.ts';
import type { Listed } from '../../shared/fifo/retention/stream-records.ts';
import { carriedBy } from '../../shared/outbox/decide.ts';
import { outboxOptions } from '../../shared/outbox/options.ts';
import { isPermanentPublishError } from '../../shared/outbox/publishing.ts';
import { delayedKeepMs, relayLeaseOf } from '../../shared/outbox/store.ts';
import { entryHoldsData, erasedDelay, erasedEntry, routingAttributesOf } from './decide.ts';
import type { Selection } from './decide-selection.ts';
import {
  callTimeoutMs,
  inUse,
  type Pass,
  type Plan,
  partsFor,
  type RemovalParts,
  timed,
} from './pass.ts';

export type PublisherParts = RemovalParts & {
  readonly publisher: Publisher;
  /** The filters of a topic's subscriptions; `undefined` if they cannot be read. */
  filtersOf(topic: string): Promise<readonly string[] | undefined>;
};

type Attributes = Message['attributes'];

const publishTimeoutMs = 20_000;

/**
 * Erases what a publisher has stored. A subscriber with its own database learns only from a
 * tombstone that a sequence number will not come, so that is published before the message is
 * removed.
 */
export function createPublisherErasure(parts: PublisherParts, selection: Selection) {
  const { store, system, publisher, log } = parts;
  const ledger = { system, storeTimeoutMs: callTimeoutMs, ledger: store.delays };
  const payloads = timed(parts, store.payloads);
  const filtersOf = memoized(parts.filtersOf);

  /** `refused`: no repetition would help. */
  const announce = async (topic: string, tombstone: OutgoingMessage, ofMessage: Attributes) => {
    const routing = routingAttributesOf(ofMessage, await filtersOf(topic));
    const message = { ...tombstone, attributes: { ...routing, ...tombstone.attributes } };
    const publishing = publisher.publish(topic, [message]);
    try {
      await withTimeout(
        system.clock,
        publishTimeoutMs,
        'publish',
        publishing,
        'SERVICE_UNAVAILABLE',
      );
      return 'published';
    } catch (error) {
      const { [attribute.stream]: stream, [attribute.sequence]: seq } = tombstone.attributes;
      log.warn(
        { topic, stream, seq, reason: textOf(error) },
        'tombstone not published; a subscriber with another database may have to skip this sequence number',
      );
      const isFinal = isPermanentPublishError(error) || isNotFound(error);
      return isFinal ? 'refused' : 'failed';
    }
  };
  const notAnnounced = { left: 'its tombstone could not be published' };
  const announceOwed = ({ target, key, seqRef, reason }: PendingTombstone, of: Attributes = {}) =>
    announce(target, tombstoneFor(key, seqRef, reason), of);

  const hasEntry = ({ key, stream, epoch, seq: sequence, message }: StoredEntry) =>
    selection.has({
      key,
      attributes: message?.attributes,
      orderingKey: message?.orderingKey,
      seqRef: stream === '' ? undefined : { stream, epoch, sequence },
    });

  /** A relay would write the attributes again when it marks the entry. */
  const isBeingRelayed = async ({ state, stream }: StoredEntry): Promise<boolean> => {
    if (state !== 'pending' || stream === '') return false;
    const lease = await relayLeaseOf(stream).settledGet(partsFor(system, store.relayLeases));
    return lease !== undefined && isLeased(lease);
  };

  const planOfEntry = async ({
    id,
    record,
    version,
    nowMs,
  }: Listed<StoredEntry>): Promise<Plan> => {
    if (!hasEntry(record) || !entryHoldsData(record)) return undefined;
    if (await isBeingRelayed(record)) return inUse;
    const outbox = timed(parts, store.scans.outbox);
    return async () => {
      const attributes = record.message?.attributes ?? {};
      if (record.state === 'pending' && attribute.sequence in attributes) {
        const message = bareTombstoneOf(attributes);
        // A relay publishes the tombstone later, or finds that the topic rejects it.
        if ((await announce(record.topic, message, attributes)) !== 'published')
          return outbox.replace(id, { ...record, message }, version, 'forever');
      }
      const keepMs =
        record.dueAtMs === undefined
          ? outboxOptions.stubTtlSeconds.default * 1_000
          : delayedKeepMs(record.dueAtMs, nowMs);
      return outbox.replace(
        id,
        erasedEntry(record),
        version,
        record.state === 'dead' ? 'forever' : keepMs,
      );
    };
  };

  /** Turns the selected messages that compact counters carry into pending entries. */
  const unloadCounters = async (pass: Pass): Promise<void> => {
    const streams = timed(parts, store.streams);
    for await (const stream of streams.dueCounters?.(endOfTimeMs) ?? []) {
      const { entries = [] } = carriedBy((await streams.look(stream, [])).state) ?? {};
      const selected = entries.filter(hasEntry);
      if (pass.isPreview) await pass.page('outbox', selected, async () => async () => true);
      else if (selected.length > 0) await streams.unload?.(stream, Number.POSITIVE_INFINITY);
    }
  };

  const attributesOfDelayed = (record: DelayRecord): Promise<Attributes> =>
    unpack(payloads, packedOf(record)).then(
      ({ attributes }) => attributes,
      (error: unknown) => {
        rethrowUnless(error, 'PAYLOAD_MISSING');
        return {};
      },
    );

  const orderingKeyOf = async ({ message, payload }: DelayRecord): Promise<string | undefined> => {
    const head = payload && (await timed(parts, store.scans.payloads).firstLine(payload.id));
    return Object(head ? tryParseJson(head) : message).orderingKey;
  };

  const planOfDelay = async (listed: Listed<DelayRecord>): Promise<Plan> => {
    const { record, version } = listed;
    const orderingKey = isActive(record) ? await orderingKeyOf(record) : undefined;
    const isSelected = ({ key, seqRef }: Pick<DelayRecord, 'key' | 'seqRef'>) =>
      selection.has({ key, seqRef, orderingKey });
    const erased = erasedDelay(listed, isSelected, system.randomId());
    if (!erased) return undefined;
    if (isLeased(listed)) return inUse;
    return async () => {
      const { target, key, seqRef } = record;
      if (seqRef && erased.state !== record.state) {
        const owed = { target, key, seqRef, reason: erasedReason };
        if ((await announceOwed(owed, await attributesOfDelayed(record))) === 'failed')
          return notAnnounced;
      }
      return (await putEntry(ledger, erased, version)).kind === 'applied';
    };
  };

  return {
    async outbox(pass: Pass): Promise<void> {
      await unloadCounters(pass);
      await pass.each('outbox', store.scans.outbox, planOfEntry);
    },

    delays: (pass: Pass) => pass.each('delays', store.scans.delays, planOfDelay),

    /**
     * Without Cloud Tasks, releases up to 0.7.0 stored a delayed message's task among the retries.
     * @param remove deletes the task
     */
    async planOfTask(
      { message }: RetryRecord,
      pass: Pass,
      remove: () => Promise<boolean>,
    ): Promise<Plan> {
      if (!message) return undefined;
      const loaded = await loadMessage(payloads, message);
      const { body } = readTask(Buffer.from(loaded.message.data).toString());
      const { attributes, orderingKey } = body && 'message' in body ? body.message : {};
      if (!body || !selection.has({ key: body.key, attributes, orderingKey })) return undefined;
      const entry = body.ledger && (await getEntry(ledger, body.ledger.id))?.record;
      const isNeeded = entry && isActive(entry) && entry.generation === body.ledger?.generation;
      if (isNeeded && !pass.isPreview) return inUse;
      return async () => {
        // The task would have published them, in case the cancelling process died.
        for (const owed of entry?.owed ?? [])
          if ((await announceOwed(owed, attributes)) === 'failed') return notAnnounced;
        return remove();
      };
    },
  };
}
