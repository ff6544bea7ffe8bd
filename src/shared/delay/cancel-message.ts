import { ack, type Verdict } from '../core/delivery.ts';
import type { Stored } from '../core/ports.ts';
import { versionOrAbsent } from '../core/records.ts';
import {
  type ArrivedCopy,
  type Cancellation,
  type CancellationDecision,
  decideAfterCopy,
  decideCancellation,
} from './decide-cancel-message.ts';
import { isEndedByRepeat, isLater } from './decide-repeats.ts';
import {
  deleteReplaced,
  type EntryParts,
  getEntry,
  publishPendingTombstones,
  putEntry,
  type Scheduled,
} from './entries.ts';
import type { DelayRecord } from './ledger.ts';

const warnings: Partial<Record<CancellationDecision['outcome'], string>> = {
  unmatched:
    'cancellation matched no delayed message. It is remembered, in case its message is still on its way. Otherwise the id is wrong: ptk-cancel takes the ptk-delay-id of the message',
  tooLate: 'cancellation too late: the delayed message is already published, or is being published',
  spared:
    'cancellation ignored as a retry, because an earlier cancellation of this id had the same key; give each new cancellation its own ptk-key',
};

type Entry = Stored<DelayRecord> | undefined;

/** A redelivery repeats the steps after the write. */
async function applyToEntry(
  parts: EntryParts,
  first: Entry,
  decide: (current: Entry) => CancellationDecision,
): Promise<{ readonly outcome: CancellationDecision['outcome']; readonly isCancelled: boolean }> {
  for (let current = first; ;) {
    const { outcome, write } = decide(current);
    const put = write && (await putEntry(parts, write, versionOrAbsent(current)));
    if (put?.kind === 'outdated') {
      ({ current } = put);
      continue;
    }
    const record = write ?? current?.record;
    if (record?.state !== 'cancelled') return { outcome, isCancelled: false };
    // The tombstone goes first: if that fails, the remaining task will publish it.
    // Protection: a cancelled message leaves a tombstone in its stream.
    await publishPendingTombstones(parts, record.owed);
    if (current) await deleteReplaced(parts, record, current.record);
    return { outcome, isCancelled: true };
  }
}

/**
 * Cancels the delayed message that `ptk-cancel` names.
 * @throws MALFORMED_MESSAGE, RECORD_UNREADABLE, STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
 */
export async function cancelByMessage(
  parts: EntryParts,
  cancellation: Cancellation,
): Promise<Verdict> {
  const { id, instr } = cancellation;
  const incarnation = parts.system.randomId();
  const { outcome } = await applyToEntry(parts, await getEntry(parts, id), (current) =>
    decideCancellation(current, cancellation, incarnation),
  );
  const warning = warnings[outcome];
  if (warning) parts.log.warn({ delayId: id, messageId: instr.messageId }, warning);
  return ack(outcome === 'superseded' || outcome === 'spared' ? 'superseded' : 'processed');
}

/**
 * Applies the repeated cancellations that arrived before a copy of a message.
 * @returns whether the entry is cancelled
 * @throws RECORD_UNREADABLE, STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
 */
export async function cancelIfRepeated(
  parts: EntryParts,
  scheduled: Scheduled,
  copy: ArrivedCopy,
): Promise<boolean> {
  const { record } = scheduled;
  const isWritten = scheduled.kind === 'written';
  if (isWritten && !isEndedByRepeat(record)) return false;
  const entry = isWritten ? await getEntry(parts, record.id) : scheduled.stored;
  // A call moves the time of the entry's own copy.
  const isOwn = record.instr.messageId === copy.instr.messageId && record.state === 'pending';
  const earlier = !isOwn && isLater(record.instr, copy.instr) ? copy : undefined;
  const opId = parts.system.randomId();
  const { isCancelled } = await applyToEntry(parts, entry, (current) =>
    decideAfterCopy(current, earlier, opId),
  );
  // The message that this copy has replaced still has its task.
  if (isCancelled && isWritten && scheduled.before)
    await deleteReplaced(parts, record, scheduled.before);
  return isCancelled;
}
