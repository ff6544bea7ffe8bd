import type { CoordinationStore } from '../../shared/core/coordination.ts';
import { shortName } from '../../shared/core/names.ts';
import { firstRev, isReadable, settledPut } from '../../shared/core/records.ts';
import { forEachConcurrently } from '../../shared/core/time.ts';
import { importIdOf } from '../../shared/failures/dead-letters/copies.ts';
import { closed, storedDetail } from '../../shared/failures/dead-letters/decide.ts';
import { bodyIdOf } from '../../shared/failures/dead-letters/decide-body.ts';
import { hasHandledMessage } from '../../shared/failures/dead-letters/handled.ts';
import { removeUnattached, storeMessage } from '../../shared/failures/dead-letters/messages.ts';
import type { DeadLetterParts } from '../../shared/failures/dead-letters/parts.ts';
import { runsOf } from '../../shared/failures/dead-letters/record.ts';
import type { DeadLetterRecord } from '../../shared/failures/dead-letters/store.ts';
import {
  asDelivered,
  type DeadLetterInfo,
  isSubscription,
  parseDeadLetter,
} from '../../shared/failures/redrive/parse.ts';
import type {
  AckHandle,
  DeadLetterMessage,
  DeadLetterSubscription,
} from '../../shared/failures/redrive/subscription.ts';
import { batchesOf } from '../redrive/scan.ts';
import { updateDeadLetter } from './changes.ts';
import { createErasureCheck, type IsErased } from './erased.ts';
import { findRecord, findUnmarked } from './redriven.ts';

export type ImportCounts = {
  readonly imported: number;
  /** Copies of dead letters that are already stored, retried, discarded, erased or handled. They are only acked. */
  readonly known: number;
  /** They stay on the subscription. */
  readonly left: number;
};

type ImportRequest = {
  readonly deadLetters: DeadLetterSubscription;
  /** The full name of the subscription's topic. */
  readonly topic: string;
  /** On any other topic, a message without a reason is not a dead letter, and stops the import. */
  readonly isDeadLetterTopic: boolean;
  /** The consumer of a source subscription; empty if it is not known. */
  readonly consumerOf: (source: string) => string;
  /** By default, every consumer deduplicates. */
  readonly runsDuplicates?: (consumer: string) => boolean;
  readonly keepMs: number;
  /** The records in which `erase` has left its marks. */
  readonly marks: CoordinationStore;
  readonly onProgress?: ((counts: ImportCounts) => void) | undefined;
};

const batchSize = 500;
const writesAtOnce = 20;

/**
 * Moves a subscription's dead letters into the store. Each is acked only after its record is
 * written, and record ids are deterministic, so an import can be interrupted, repeated or run
 * concurrently.
 * @returns `hasLiveMessages` if it stopped at a batch containing an ordinary message; nothing from
 * that batch is imported
 * @throws STORE_UNAVAILABLE, or an error of the subscription; messages that were not stored are
 * nacked
 */
export async function importDeadLetters(
  parts: DeadLetterParts,
  request: ImportRequest,
): Promise<ImportCounts & { hasLiveMessages: boolean }> {
  const { deadLetters, isDeadLetterTopic, onProgress } = request;
  const counts = { imported: 0, known: 0, left: 0 };
  const isErased = createErasureCheck(parts, request.marks);
  const unacked = new Map<string, AckHandle>();
  try {
    for await (const batch of batchesOf(deadLetters, unacked, batchSize)) {
      const infos = batch.map(parseDeadLetter);
      if (
        !isDeadLetterTopic &&
        infos.some(({ reason, source }) => reason === 'unknown' && source === '')
      )
        return { ...counts, left: unacked.size, hasLiveMessages: true };
      const stored: DeadLetterMessage[] = [];
      const one = async (info: DeadLetterInfo) => {
        const result = await importOne(parts, request, info, isErased);
        counts[result] += 1;
        if (result !== 'left') stored.push(info.deadLetter);
      };
      await forEachConcurrently(writesAtOnce, infos, one);
      await deadLetters.ack(...stored);
      for (const { messageId } of stored) unacked.delete(messageId);
      onProgress?.({ ...counts });
    }
    return { ...counts, hasLiveMessages: false };
  } finally {
    // If the nack fails, Pub/Sub redelivers after the ack deadline.
    await deadLetters.release([...unacked.values()]).catch(() => {});
  }
}

async function importOne(
  parts: DeadLetterParts,
  request: ImportRequest,
  info: DeadLetterInfo,
  isErased: IsErased,
): Promise<keyof ImportCounts> {
  const { topic } = request;
  const mayBeCopy = info.reason !== 'deliveries' && info.reason !== 'unknown';
  const found =
    (await findRecord(parts, info.deadLetter)) ??
    (mayBeCopy ? await findUnmarked(parts, info) : undefined);
  if (!found) {
    const { record, put } = await storeImported(parts, request, info, isErased);
    if (put.kind !== 'applied') return put.current ? 'known' : 'left';
    return record.state === 'dead' ? 'imported' : 'known';
  }
  if (!isReadable(found.record)) return 'left';
  if (found.record.state === 'closed' || found.record.topic === topic) return 'known';
  // Once the copy is acked, `redrive` can find the dead letter only by its topic.
  return (await updateDeadLetter(parts, found, ({ record }) => ({ ...record, topic })))
    ? 'known'
    : 'left';
}

type RecordRules = Pick<ImportRequest, 'topic' | 'keepMs' | 'consumerOf' | 'runsDuplicates'>;

/** Creates the record of a dead letter from a topic: closed if its message is handled or erased. */
export async function storeImported(
  parts: DeadLetterParts,
  rules: RecordRules,
  info: DeadLetterInfo,
  isErased: IsErased,
) {
  const id = importIdOf(info.deadLetter);
  const open = await recordOf(parts, rules, id, info);
  const isHandled =
    !rules.runsDuplicates?.(open.consumer) && (await hasHandledMessage(parts, open));
  const how = isHandled ? 'handled' : (await isErased(open)) && 'erased';
  const record = how ? closed(open, how) : open;
  const put = await settledPut(parts, id, record, 'absent', record.keepMs);
  if (put.kind !== 'applied')
    await removeUnattached(parts.payloads, open.message, put.current?.record);
  return { record, put };
}

/** No subscription has a longer name. */
const longestName = 255;

/** The fields of an imported record that say whose dead letter it is, and why. */
export const originOf = (
  { source, reason, detail, evidence, sequenceRef }: DeadLetterInfo,
  consumerOf: ImportRequest['consumerOf'],
) => ({
  consumer: evidence?.consumer ?? consumerOf(source),
  subscription: isSubscription(source)
    ? shortName(source).slice(0, longestName).toWellFormed()
    : '',
  stream: sequenceRef?.stream ?? '',
  reason,
  detail: storedDetail(detail),
  imported: true,
});

async function recordOf(
  parts: DeadLetterParts,
  request: RecordRules,
  id: string,
  info: DeadLetterInfo,
): Promise<DeadLetterRecord> {
  const { topic, keepMs } = request;
  const { deadLetter, source, evidence, sequenceRef } = info;
  const origin = originOf(info, request.consumerOf);
  const { epoch = 0, sequence: seq = 0 } = sequenceRef ?? {};
  const nowMs = parts.system.clock.nowMs();
  const deadAtMs = deadLetter.publishTimeMs ?? nowMs;
  const keyed = {
    consumer: origin.consumer,
    key: info.key || info.originId,
    round: evidence?.round ?? 0,
  };
  const runs = keyed.consumer === '' ? undefined : await runsOf(parts, keyed);
  const message = {
    ...asDelivered(deadLetter, source, deadLetter.messageId),
    publishTimeMs: deadAtMs,
  };
  const opId = parts.system.randomId();
  return {
    v: 1,
    rev: firstRev(nowMs),
    runId: '',
    opId,
    leaseMs: 0,
    state: 'dead',
    ...origin,
    ...keyed,
    epoch,
    seq,
    attempts: info.attempts ?? runs?.attempts ?? 0,
    failure: runs?.failure ?? null,
    firstDeadAtMs: deadAtMs,
    deadAtMs,
    retries: 0,
    starts: 0,
    dueAtMs: 0,
    keepMs,
    topic,
    batch: '',
    message: await storeMessage(parts.payloads, bodyIdOf('dead', id, opId), message),
  };
}
