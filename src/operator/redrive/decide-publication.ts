import { attribute, dataFingerprintOf, type FirstPublication } from '../../shared/core/message.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import type { DeadLetterInfo } from '../../shared/failures/redrive/parse.ts';

/** How far a worker's clock may be behind Pub/Sub's. */
const clockSkewMs = 60_000;

/** Whether the default key of the message does not depend on its id. */
export const hasOwnKey = ({ key, source, originId }: DeadLetterInfo): boolean =>
  key !== `${source}/${originId}`;

/**
 * How a dead letter's message was published, if exactly one record of a failed run can be its own.
 * @param records of the consumer that gave the message up
 */
export function publicationInRecords(
  info: DeadLetterInfo,
  records: readonly DedupRecord[],
): FirstPublication | undefined {
  const { deadLetter, key, sequenceRef, firstPublishedMs = 0 } = info;
  const fingerprint = dataFingerprintOf(deadLetter.message);
  const [record, other] = records.filter(
    (one) =>
      one.fingerprint === fingerprint &&
      one.firstSeenAtMs >= firstPublishedMs - clockSkewMs &&
      one.seqRef?.stream === sequenceRef?.stream &&
      one.seqRef?.sequence === sequenceRef?.sequence &&
      (!hasOwnKey(info) || one.key === key),
  );
  return record?.originId && !other
    ? { messageId: record.originId, hasKey: attribute.key in deadLetter.message.attributes }
    : undefined;
}
