import { checkedKey, fittingKey, hash, type Message, senderOf } from '../core/message.ts';
import type { Stored } from '../core/ports.ts';
import {
  type ReadingParts,
  type StoreParts,
  settledGet,
  settledPut,
  versionOrAbsent,
} from '../core/records.ts';
import { type DedupRecord, decideSender } from './decide.ts';
import { type DedupClaim, dedupIdOf, type KeyedWork } from './run.ts';

// All consumers of one message derive the same keys for what they send (protocol 1.10). At each
// subscriber, the first sender owns such a key, and the messages of other senders are deduplicated
// under `SENDER/KEY`.

/** The key of a handler's message, by the number of messages that the run has sent before it. */
export const sentKeyOf = (idempotencyKey: string, sentBefore: number): string =>
  checkedKey(`${idempotencyKey}>${sentBefore}`, 'the key of a sent message');

/**
 * The value of `ptk-sender` (**wire**). It names the project, because default consumer names are
 * unique only within a project.
 */
export function senderNameOf(
  consumer: string,
  { subscription }: Pick<Message, 'subscription'>,
): string {
  const [, project] = /^projects\/([^/]+)\//.exec(subscription) ?? [];
  return project === undefined ? consumer : `${consumer}@${project}`;
}

/** The key of a message whose derived key belongs to another sender (**wire**). */
export const keyUnderSender = (sender: string, key: string): string =>
  fittingKey(`${sender}/${key}`);

const ownerKeyOf = (key: string): string => `ptk-sender:${key}`;

const keyGiven = (owner: DedupRecord | undefined, sender: string, key: string): string =>
  !owner || owner.fingerprint === hash(sender) ? key : keyUnderSender(sender, key);

/**
 * The key under which a consumer has deduplicated a message. Writes nothing.
 * @throws STORE_UNAVAILABLE
 */
export async function readKeyOf(
  parts: ReadingParts<DedupRecord>,
  consumer: string,
  message: Message,
  key: string,
): Promise<string> {
  const sender = senderOf(message, key);
  if (sender === undefined) return key;
  const owner = await settledGet(parts, dedupIdOf({ consumer, key: ownerKeyOf(key) }));
  return keyGiven(owner?.record, sender, key);
}

/** The ids of all records that can make a message a duplicate. */
export function recordIdsOf(
  consumer: string,
  message: Message,
  key: string,
  round?: number,
): string[] {
  const sender = senderOf(message, key);
  const own = dedupIdOf({ consumer, key, round });
  if (sender === undefined) return [own];
  return [
    own,
    dedupIdOf({ consumer, key: keyUnderSender(sender, key), round }),
    dedupIdOf({ consumer, key: ownerKeyOf(key) }),
  ];
}

/** The dedup records of an open transaction. */
type OpenRecords = {
  marker(documentId: string): Promise<Stored<DedupRecord> | undefined>;
  mark(documentId: string, record: DedupRecord, keepMs: number): Promise<unknown>;
};

/**
 * Finds the key of a sent message. The owner is stored before any handler runs, so that every
 * attempt gets the same idempotency key.
 */
export function createSenderKeys(
  parts: StoreParts<DedupRecord>,
  claimOf: (work: KeyedWork) => DedupClaim,
) {
  const ownerClaimOf = (sender: string, key: string) =>
    claimOf({ key: ownerKeyOf(key), fingerprint: hash(sender) });
  return {
    /** @throws STORE_UNAVAILABLE, RECORD_UNREADABLE */
    async resolve(message: Message, work: KeyedWork): Promise<KeyedWork> {
      const sender = senderOf(message, work.key);
      if (sender === undefined) return work;
      const { documentId, claim } = ownerClaimOf(sender, work.key);
      for (let current: Stored<DedupRecord> | undefined; ;) {
        const write = decideSender(current, claim);
        const put =
          write &&
          (await settledPut(parts, documentId, write, versionOrAbsent(current), write.ttlMs));
        if (put?.kind !== 'outdated')
          return { ...work, key: keyGiven(current?.record, sender, work.key) };
        ({ current } = put);
      }
    },
    /**
     * The same inside a stream's transaction, which must not wait for a second connection. It
     * writes only after a long time parked.
     */
    async resolveIn(records: OpenRecords, message: Message, work: KeyedWork): Promise<KeyedWork> {
      const sender = senderOf(message, work.key);
      if (sender === undefined) return work;
      const { documentId, claim } = ownerClaimOf(sender, work.key);
      const current = await records.marker(documentId);
      const write = decideSender(current, claim);
      if (write) await records.mark(documentId, write, write.ttlMs);
      return { ...work, key: keyGiven(current?.record, sender, work.key) };
    },
  };
}
