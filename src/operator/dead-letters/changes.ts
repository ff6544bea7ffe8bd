import type { Stored } from '../../shared/core/ports.ts';
import {
  type ConditionalWriteResult,
  isLeased,
  settledGet,
  settledPut,
} from '../../shared/core/records.ts';
import {
  closed,
  isAvailable,
  queueNameOf,
  withoutRetryLease,
} from '../../shared/failures/dead-letters/decide.ts';
import type { LetterStoreParts } from '../../shared/failures/dead-letters/parts.ts';
import type {
  Closing,
  DeadLetterRecord,
  ListedDeadLetter,
} from '../../shared/failures/dead-letters/store.ts';

/** The reason reported when another command or a retry claimed the dead letter first. */
export const alreadyClaimedReason =
  'another command or a retry is working on it, or has finished it';

const behindReason =
  'another command holds an earlier dead letter of its stream or ordering key; if that command has ended, run this one again in two minutes';

/**
 * Keeps one command from overtaking a dead letter that another command holds, and may still publish.
 * @param onTaken gets the record that a claim has lost
 * @returns a function that runs a claim, or says why the dead letter is left
 */
export function claimingInOrder(
  parts: LetterStoreParts,
  { isOrdered = true, onTaken = (_id: string, _record: DeadLetterRecord): void => {} } = {},
) {
  const heldQueues = new Set<string>();
  return async <T extends object>(
    { id, record }: ListedDeadLetter,
    claim: () => Promise<T | undefined>,
  ): Promise<T | string> => {
    const name = isOrdered ? queueNameOf(record) : '';
    const queue = `${record.subscription} ${name}`;
    if (heldQueues.has(queue)) return behindReason;
    const claimed = await claim();
    if (claimed) return claimed;
    const current = await settledGet(parts, id);
    if (current) onTaken(id, current.record);
    if (name !== '' && current?.record.state === 'dead' && isLeased(current)) heldQueues.add(queue);
    return alreadyClaimedReason;
  };
}

/**
 * Changes a record unless another command or a run came first.
 * @returns the record as written or as it is since, if the change was made
 */
export async function updateDeadLetter(
  parts: LetterStoreParts,
  seen: ListedDeadLetter,
  next: (current: Stored<DeadLetterRecord>) => DeadLetterRecord,
) {
  const opId = parts.system.randomId();
  for (
    let current: Stored<DeadLetterRecord> | undefined = seen;
    current && isAvailable(current, seen.record);
  ) {
    const record: DeadLetterRecord = { ...next(current), rev: current.record.rev + 1, opId };
    const put: ConditionalWriteResult<DeadLetterRecord> = await settledPut(
      parts,
      seen.id,
      record,
      current.version,
      record.keepMs,
    );
    if (put.kind === 'applied') return { record, version: put.version };
    ({ current } = put);
    // The response was lost, and the consumer has already taken the retry.
    if (current?.record.opId === opId) return current;
  }
  return undefined;
}

/**
 * Longer than a publish may take. If the caller dies, the dead letter can be retried or discarded
 * after this time.
 */
const holdMs = 120_000;

/**
 * Closes the record if the dead letter is resolved, and otherwise unlocks it. Does nothing if the
 * message was dead-lettered again.
 */
export type EndHold = (isResolved: boolean) => Promise<void>;

/**
 * Keeps other commands away from a dead letter while the caller publishes it. It stays `dead`, so
 * it is still listed if the caller dies. Publishing it twice is deduplicated by its key.
 * @param how what resolving it means
 * @returns `undefined` if another command or a run came first
 */
export async function lockDeadLetter(
  parts: LetterStoreParts,
  seen: ListedDeadLetter,
  batch = '',
  how: Closing = 'redriven',
): Promise<EndHold | undefined> {
  const lease = { runId: parts.system.randomId(), leaseMs: holdMs, batch };
  const held = await updateDeadLetter(parts, seen, ({ record }) => ({
    ...record,
    ...lease,
    state: 'dead',
    retries: record.retries + 1,
  }));
  if (!held) return undefined;
  return async (isResolved) => {
    const next = { ...held.record, rev: held.record.rev + 1 };
    const last = isResolved ? closed(next, how) : withoutRetryLease(next);
    await settledPut(parts, seen.id, last, held.version, last.keepMs);
  };
}
