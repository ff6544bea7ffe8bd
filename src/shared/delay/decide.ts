import { dueOf } from '../core/due.ts';
import type { SourcedSequence } from '../core/forwarded-messages.ts';
import {
  attribute,
  checkedKey,
  dataFingerprintOf,
  fittingKey,
  hash,
  instantMsOf,
  type Message,
  type OutgoingMessage,
  shardOf,
} from '../core/message.ts';
import { withOccurrenceTime } from '../core/occurrence.ts';
import type { Calendar, Recurrence, Stored } from '../core/ports.ts';
import { isLeased } from '../core/records.ts';
import { withAttributes } from '../outbox/decide.ts';
import { contentOf } from './attributes.ts';
import { type KeyedEntry, refuseOtherTopic } from './decide-ids.ts';
import { isLater, withMessageCopy, withRescheduling } from './decide-repeats.ts';
import {
  type DelayRecord,
  type Instruction,
  type PendingTombstone,
  type RequestedEntry,
  readable,
  tombstonesOf,
} from './ledger.ts';
import { type LedgerRef, taskQueueOf } from './tasks.ts';

export type DelayPlan =
  | { readonly kind: 'now' }
  /** The message is due too soon for a task, and waits in the function. */
  | { readonly kind: 'hold'; readonly forMs: number }
  | { readonly kind: 'task'; readonly dueAtMs: number; readonly instruction: string };

export type PlanRules = {
  /** The delay for a message without a due time, from its publish time; 0 means no delay. */
  readonly defaultMs: number;
  /** A message that is due within this time of its publish time waits in the function. */
  readonly holdMs: number;
  /** A message with a delay id always gets a task, however soon the message is due. */
  readonly isLedgered: boolean;
};

/**
 * Decides how to delay a message. If it is due by its publish time, which Pub/Sub sets, it is
 * published now. Otherwise it gets a task, timed by the queue's clock, or waits in the function for
 * the full delay. A worker's clock therefore cannot release a message early.
 * @param receivedAtMs stands in for a missing publish time
 */
export function planDelay(
  message: Pick<Message, 'attributes' | 'publishTimeMs'>,
  receivedAtMs: number,
  { defaultMs, holdMs, isLedgered }: PlanRules,
): DelayPlan {
  const { publishTimeMs } = message;
  const fromMs = publishTimeMs ?? receivedAtMs;
  const due =
    dueOf(message, defaultMs) ?? (isLedgered ? { dueAtMs: fromMs, instruction: 'now' } : undefined);
  if (!due) return { kind: 'now' };
  if (!isLedgered && publishTimeMs !== undefined) {
    const forMs = due.dueAtMs - publishTimeMs;
    if (forMs <= 0) return { kind: 'now' };
    if (forMs <= holdMs) return { kind: 'hold', forMs };
  }
  return { kind: 'task', ...due };
}

/**
 * Like the task id, this is the same for a redelivery, a publisher's retry and a correction, but
 * differs for a second delay.
 */
export const instructionKey = (key: string, instruction: string, delayCount: string): string =>
  hash(JSON.stringify([key, instruction, delayCount]));

/** Keeps an entry in its queue while that queue is configured, and otherwise picks another. */
export const queueFor = (
  { id, queue }: Pick<DelayRecord, 'id' | 'queue'>,
  queues: readonly string[],
): string => (queues.includes(queue) ? queue : taskQueueOf(id, queues));

export type ScheduleDecision = {
  /** `same`: a redelivery or a publisher's retry. `superseded`: a later instruction came first. */
  readonly kind: 'write' | 'same' | 'superseded';
  readonly record: DelayRecord;
};

/** The number of earlier instructions that a ledger entry remembers. */
export const maxSeen = 16;

/**
 * Applies an instruction to the entry with its id. The later instruction wins, regardless of
 * processing order.
 * @param calendar needed if `wanted` has a recurrence
 * @throws KEY_CONFLICT if the id belongs to a message that waits for another topic
 */
export function decideSchedule(
  current: Stored<DelayRecord> | undefined,
  wanted: RequestedEntry,
  calendar?: Calendar,
): ScheduleDecision {
  if (!current) return { kind: 'write', record: created(wanted) };
  const record = readable(current);
  const { instr, dueAtMs } = wanted;
  const same = { kind: 'same', record } as const;
  const replace = (by: RequestedEntry) =>
    ({ kind: 'write', record: replaced(record, by) }) as const;
  if (instr.messageId === '') {
    // The entry already records this call, so the response to its write was lost.
    if (instr.key === record.instr.key) return same;
    if (record.seen.includes(instr.key)) return { kind: 'superseded', record };
    refuseOtherTopic(record, wanted);
    if (isRepeatedCall(record, wanted)) return same;
    // A call has read the entry that it replaces, so it is later even within the same millisecond.
    const publishTimeMs = Math.max(instr.publishTimeMs, record.instr.publishTimeMs);
    const later = { ...wanted, instr: { ...instr, publishTimeMs } };
    if (isRetry(record, publishTimeMs, dueAtMs, isSameCall(record, wanted))) return same;
    if (!goesOn(record, wanted)) return replace(later);
    // Writing creates a new task, in case the existing task was purged.
    if (record.state === 'pending') return replace({ ...later, dueAtMs: record.dueAtMs });
    // This occurrence is being released, and its retries may take a long time.
    const isUnchanged = record.target === wanted.target && record.instr.content === instr.content;
    if (isUnchanged) return same;
    const afterMs = Math.max(record.dueAtMs, publishTimeMs);
    const nextMs = record.recurrence && calendar?.next(record.recurrence, afterMs, record.dueAtMs);
    return replace({ ...later, dueAtMs: nextMs ?? dueAtMs });
  }
  // Not for the redelivery of a message that had the id before.
  if (isLater(instr, record.instr) || !hasSeen(record, instr)) refuseOtherTopic(record, wanted);
  if (!isLater(instr, record.instr))
    return { kind: isSame(instr, record.instr) ? 'same' : 'superseded', record };
  return isRetry(record, instr.publishTimeMs, dueAtMs, isSame(instr, record.instr))
    ? same
    : replace(wanted);
}

/**
 * Whether replacing an entry would drop the occurrence that is being released. A cancellation has
 * removed the recurrence of its last occurrence, so there only the replacement has one.
 */
export const dropsOccurrence = (before: DelayRecord, next: DelayRecord): boolean =>
  before.state === 'releasing' &&
  before.seqRef === null &&
  (before.recurrence !== null || (next.recurrence !== null && next.key !== before.key));

/**
 * The entry in which that occurrence is finished. Every call derives the same id and instruction, and
 * the message keeps its key, because it may already be published.
 */
export function occurrenceEntryOf(record: DelayRecord, nowMs: number) {
  const { id, incarnation, dueAtMs, target } = record;
  return {
    id: fittingKey(withOccurrenceTime(id, dueAtMs)),
    key: keyAtRelease(record),
    dueAtMs,
    target,
    recurrence: null,
    instr: {
      publishTimeMs: nowMs,
      messageId: '',
      key: hash(`${incarnation} ${keyAtRelease(record)}`),
    },
  };
}

/** Whether a delayed message has yet to be published. */
export const isActive = (entry: Pick<DelayRecord, 'state'> | undefined): boolean =>
  entry?.state === 'pending' || entry?.state === 'releasing';

/** A cancellation that came before its message has an entry, but no topic. */
export const wasScheduled = <Entry extends Pick<DelayRecord, 'target'>>(
  entry: Entry | undefined,
): entry is Entry => entry !== undefined && entry.target !== '';

const timesOf = (recurrence: Recurrence): string =>
  'everyMs' in recurrence
    ? String(recurrence.everyMs)
    : `${recurrence.cron} in ${recurrence.timeZone}`;

/** @param hasKey a call with a key replaced the schedule of that key, even one with other times */
export function schedulesLike(
  entries: readonly KeyedEntry[],
  target: string,
  wanted: Recurrence | undefined,
  hasKey: boolean,
): KeyedEntry[] {
  const schedules = entries.filter(
    (one) => one.recurrence && one.target === target && isActive(one),
  );
  const same = schedules.filter(
    ({ recurrence }) => recurrence && wanted && timesOf(recurrence) === timesOf(wanted),
  );
  return hasKey && same.length === 0 ? schedules : same;
}

/**
 * Whether a call requests the existing recurrence, which then keeps its timing. Otherwise a service
 * that schedules it at startup would postpone the next occurrence with every restart.
 */
function goesOn(
  { state, recurrence, dueAtMs }: DelayRecord,
  { recurrence: wanted, beginsAtMs, instr }: RequestedEntry,
): boolean {
  if (!isActive({ state }) || !recurrence || !wanted || timesOf(recurrence) !== timesOf(wanted))
    return false;
  if (beginsAtMs === undefined || !('everyMs' in wanted)) return true;
  return (
    beginsAtMs === dueAtMs ||
    (beginsAtMs <= instr.publishTimeMs && (dueAtMs - beginsAtMs) % wanted.everyMs === 0)
  );
}

const isSame = (a: Instruction, b: Instruction): boolean =>
  a.key === b.key &&
  (a.content === b.content || a.content === undefined || b.content === undefined);

/**
 * Detects the retry of a call that got no response. A message without an explicit key gets a new
 * key on each call.
 */
const isSameCall = ({ key, target, instr }: DelayRecord, wanted: RequestedEntry): boolean =>
  key === wanted.key &&
  target === wanted.target &&
  instr.content !== undefined &&
  instr.content === wanted.instr.content;

/** A repeat with the same key, body and delay leaves a waiting message as it is, even a rescheduled one. */
const isRepeatedCall = (record: DelayRecord, wanted: RequestedEntry): boolean =>
  isActive(record) &&
  !record.recurrence &&
  isSameCall(record, wanted) &&
  record.instr.delay !== undefined &&
  record.instr.delay === wanted.instr.delay;

/** Whether the message became a dead letter instead of being published. */
export const becameDeadLetter = ({
  state,
  messageId,
}: Pick<DelayRecord, 'state' | 'messageId'>): boolean => state === 'fired' && messageId === '';

/**
 * How long a Pub/Sub client retries a publish that gets no response (`docs/internals/facts.md`
 * A.2).
 */
const retriedMs = 600_000;

/**
 * Whether a later message is a publisher's retry of one that was already released. The same due
 * time, now past, can only be a retry. A relative delay restarts with each publish, so the time
 * between the two decides.
 */
function isRetry(
  record: DelayRecord,
  publishTimeMs: number,
  dueAtMs: number,
  isSameMessage: boolean,
): boolean {
  const { state, instr, armedAtMs, recurrence } = record;
  if (
    !isSameMessage ||
    recurrence ||
    (state !== 'releasing' && state !== 'fired') ||
    becameDeadLetter(record)
  )
    return false;
  // A cancellation that came too late has moved the time of the instruction.
  const sentAtMs = Math.min(instr.publishTimeMs, armedAtMs);
  return dueAtMs < publishTimeMs || publishTimeMs < sentAtMs + retriedMs;
}

/** A delayed message of a stream that has no sequence number yet. */
export type Repeated = Pick<DelayRecord, 'key' | 'target' | 'dueAtMs'> & {
  readonly stream: string;
  readonly message: OutgoingMessage;
};

/**
 * The sequence number that a publisher's retry keeps, and when it was given. A new one would put
 * the message behind those that were published after it.
 * @returns `undefined` unless the entry holds the same key and data for the same stream, and still
 * waits or has only just been released
 */
export function keptSequenceOf(
  current: Stored<DelayRecord> | undefined,
  { key, target, stream, message, dueAtMs }: Repeated,
  nowMs: number,
): (SourcedSequence & { readonly originMs: number }) | undefined {
  const record = current && readable(current);
  if (record?.seqRef?.stream !== stream || record.key !== key || record.target !== target)
    return undefined;
  const { seqRef, state, instr, message: stored } = record;
  const place = {
    [attribute.stream]: stream,
    [attribute.epoch]: String(seqRef.epoch),
    [attribute.sequence]: String(seqRef.sequence),
  };
  const isSameContent = instr.content === contentOf(withAttributes(message, place));
  const isKept =
    state === 'pending'
      ? isSameContent ||
        (stored !== null && dataFingerprintOf(stored) === dataFingerprintOf(message))
      : isRetry(record, nowMs, dueAtMs, isSameContent) || (state === 'releasing' && isSameContent);
  const originMs = instantMsOf(stored?.attributes[attribute.originTime]) ?? instr.publishTimeMs;
  return isKept ? { ...seqRef, originMs } : undefined;
}

/** The initial fields of every entry. */
const begun = {
  v: 1,
  rev: 1,
  generation: 1,
  message: null,
  payload: null,
  messageId: null,
  seen: [],
  owed: [],
  runId: '',
  leaseMs: 0,
} as const;

export const created = ({ packed, beginsAtMs: _, ...wanted }: RequestedEntry): DelayRecord => ({
  ...begun,
  ...wanted,
  ...packed,
  state: 'pending',
  armedAtMs: wanted.instr.publishTimeMs,
});

function revised(record: DelayRecord, changes: Partial<DelayRecord>): DelayRecord {
  // `null`, because an update in Firestore keeps a field that it does not name.
  const isFailureOver =
    record.failure &&
    (record.state !== 'releasing' || (changes.state ?? record.state) !== 'releasing');
  return { ...record, ...(isFailureOver && { failure: null }), ...changes, rev: record.rev + 1 };
}

/** Replaces the record's instruction with a newer one. */
export const replaced = (record: DelayRecord, wanted: RequestedEntry): DelayRecord =>
  revised(record, {
    ...created(wanted),
    incarnation: record.incarnation,
    generation: record.generation + 1,
    ...(record.state !== 'cancelled' && withMessageCopy(record, record.instr)),
    seen: seenBy(record),
    owed: owedBy(record, 'replaced').filter((number) => numberOf(number) !== numberOf(wanted)),
    messageId: record.messageId,
  });

const seenBy = ({ seen, instr }: DelayRecord): readonly string[] => {
  const own = instr.messageId === '' ? instr.key : (instr.content ?? instr.key);
  return [...seen.filter((one) => one !== own), own].slice(-maxSeen);
};

/**
 * Whether the entry held this message before, so its sequence number was published or is owed.
 * A stored entry may list only the key.
 */
export const hasSeen = ({ seen }: DelayRecord, { key, content = key }: Instruction): boolean =>
  seen.includes(content) || seen.includes(key);

/** A message that will no longer be published owes its stream a tombstone. */
const owedBy = (record: DelayRecord, reason: string): readonly PendingTombstone[] =>
  isActive(record)
    ? [...record.owed, ...tombstonesOf(record, reason, record.message)]
    : record.owed;

/**
 * Identifies a sequence number in its topic. A replacement with the same number needs no tombstone,
 * which would make consumers drop it.
 */
export const numberOf = ({ target, seqRef }: Pick<DelayRecord, 'target' | 'seqRef'>): string =>
  JSON.stringify([target, seqRef?.stream, seqRef?.epoch, seqRef?.sequence]);

export type CallDecision =
  | { readonly kind: 'write'; readonly record: DelayRecord }
  | { readonly kind: CancelOutcome; readonly record: DelayRecord };

/**
 * `tooLate`: the message was or will be published. This includes a crashed release, which may have
 * published it. A repeated cancellation also drops messages published since the first. A recurrence
 * ends with the occurrence that is being released, without interrupting that release.
 */
export function decideCancel(current: Stored<DelayRecord>, opId: string): CallDecision {
  const record = readable(current);
  const { state, recurrence } = record;
  // Protection: a message cannot be cancelled during its release.
  if (state === 'pending' || state === 'cancelled')
    return { kind: 'write', record: cancelled(record, current.nowMs, opId) };
  return state === 'releasing' && recurrence
    ? {
        kind: 'write',
        record: revised(record, { key: keyAtRelease(record), recurrence: null, opId }),
      }
    : { kind: 'tooLate', record };
}

export const cancelled = (record: DelayRecord, nowMs: number, opId: string): DelayRecord =>
  revised(record, {
    ...calledAt(record, nowMs),
    state: 'cancelled',
    message: null,
    payload: null,
    owed: owedBy(record, 'cancelled'),
    opId,
  });

/** Each occurrence of a recurrence has its own key, which is stable across retries. */
export const keyAtRelease = ({ recurrence, key, dueAtMs }: DelayRecord): string =>
  recurrence ? checkedKey(withOccurrenceTime(key, dueAtMs), 'the key of an occurrence') : key;

/** Records a cancellation that arrived before its message. */
export function neverScheduled(
  id: string,
  nowMs: number,
  opId: string,
  incarnation: string,
): DelayRecord {
  const instr = { publishTimeMs: nowMs, messageId: '', key: opId };
  const nothing = { target: '', key: '', queue: '', seqRef: null, recurrence: null };
  return {
    ...begun,
    ...nothing,
    id,
    shard: shardOf(id),
    state: 'cancelled',
    dueAtMs: nowMs,
    armedAtMs: nowMs,
    instr,
    opId,
    incarnation,
  };
}

/**
 * Decides a cancellation inside a transaction, where the entry cannot change before the commit.
 * @returns the answer, and the entry to write, if any
 */
export function decideCancelWithin(
  id: string,
  { stored, nowMs }: { readonly stored: Stored<DelayRecord> | undefined; readonly nowMs: number },
  { opId, incarnation }: Pick<DelayRecord, 'opId' | 'incarnation'>,
): { readonly outcome: CancelOutcome; readonly write?: DelayRecord } {
  if (!stored) return { outcome: 'unknown', write: neverScheduled(id, nowMs, opId, incarnation) };
  const { kind, record } = decideCancel(stored, opId);
  if (kind !== 'write') return { outcome: 'tooLate' };
  return { outcome: outcomeOfCancel(record), write: record };
}

/**
 * `cancelled`: the message was not and will not be published. `tooLate`: it was or will be
 * published; for a recurrence, that occurrence is the last. `unknown`: no message has had the id.
 */
export type CancelOutcome = 'cancelled' | 'tooLate' | 'unknown';

/** @param record the entry after the cancellation */
export const outcomeOfCancel = ({ state, target }: DelayRecord): CancelOutcome =>
  state !== 'cancelled' ? 'tooLate' : wasScheduled({ target }) ? 'cancelled' : 'unknown';

/**
 * Abandons a failed schedule call. No tombstone is published, because the caller may retry with the
 * same sequence number.
 */
export const decideAbandon = (current: Stored<DelayRecord>, opId: string): CallDecision =>
  decideCancel({ ...current, record: { ...current.record, seqRef: null } }, opId);

export function decideReschedule(
  current: Stored<DelayRecord>,
  dueAtMs: number,
  opId: string,
): CallDecision {
  const record = readable(current);
  if (record.state === 'cancelled')
    return { kind: wasScheduled({ target: record.target }) ? 'cancelled' : 'unknown', record };
  return record.state === 'pending'
    ? { kind: 'write', record: rescheduled(record, dueAtMs, current.nowMs, opId) }
    : { kind: 'tooLate', record };
}

export const rescheduled = (
  record: DelayRecord,
  dueAtMs: number,
  nowMs: number,
  opId: string,
): DelayRecord =>
  revised(record, {
    ...calledAt(record, nowMs),
    ...withRescheduling(record, calledAt(record, nowMs).instr),
    generation: record.generation + 1,
    dueAtMs,
    armedAtMs: nowMs,
    opId,
  });

/**
 * A call becomes the latest instruction, so it supersedes messages that were published earlier but
 * are processed later.
 */
const calledAt = (record: DelayRecord, nowMs: number): Pick<DelayRecord, 'instr' | 'seen'> => ({
  instr: { ...record.instr, publishTimeMs: Math.max(nowMs, record.instr.publishTimeMs) },
  seen: seenBy(record),
});

export type Dispatched = LedgerRef & {
  readonly hasMoreHops: boolean;
  readonly runId: string;
  readonly leaseMs: number;
};

export type ReleaseDecision =
  /** The entry was deleted, so it is not known whether its message was to be published. */
  | { readonly kind: 'missing' }
  | { readonly kind: 'ended' | 'rearm' | 'hop' | 'claim'; readonly record: DelayRecord }
  | { readonly kind: 'busy'; readonly retryAfterMs: number };

/** Decides what a dispatched task does, based on its ledger entry (protocol 5.4). */
export function decideRelease(
  current: Stored<DelayRecord> | undefined,
  task: Dispatched,
): ReleaseDecision {
  if (!current || readable(current).incarnation !== task.incarnation) return { kind: 'missing' };
  const { record, nowMs, writtenAtMs } = current;
  // Protection: a cancelled message is not released.
  if (
    record.state === 'fired' ||
    record.state === 'cancelled' ||
    record.generation < task.generation
  )
    return { kind: 'ended', record };
  // The writer of the newer generation may have crashed before creating its task.
  // Protection: a task of an older generation publishes nothing.
  if (record.generation > task.generation) return { kind: 'rearm', record };
  if (task.hasMoreHops) return { kind: 'hop', record };
  // A back-off does not bind a task, whose queue has its own.
  if (isLeased(current))
    return { kind: 'busy', retryAfterMs: writtenAtMs + record.leaseMs - nowMs };
  return { kind: 'claim', record: claimed(record, task.runId, task.leaseMs) };
}

export const claimed = (record: DelayRecord, runId: string, leaseMs: number): DelayRecord =>
  revised(record, { state: 'releasing', runId, opId: '', leaseMs });

/**
 * Releases the lease. The next dispatch can claim the entry immediately, but it is still too late
 * to cancel.
 */
export const freed = (record: DelayRecord, changes: Partial<DelayRecord> = {}): DelayRecord =>
  revised(record, { runId: '', opId: record.runId, leaseMs: 0, ...changes });

export const fired = (record: DelayRecord, messageId: string): DelayRecord =>
  freed(record, { state: 'fired', message: null, payload: null, owed: [], messageId });

/** Makes the next occurrence of a recurrence pending. */
export const recurring = (record: DelayRecord, messageId: string, dueAtMs: number): DelayRecord =>
  freed(record, {
    state: 'pending',
    generation: record.generation + 1,
    armedAtMs: record.dueAtMs,
    dueAtMs,
    owed: [],
    messageId,
  });

/**
 * Starts a new generation, so that the task gets an unused name. An entry that is `releasing` stays
 * in that state.
 */
export const rearmed = (
  record: DelayRecord,
  queue: string,
  nowMs: number,
  opId: string,
): DelayRecord =>
  freed(record, { generation: record.generation + 1, armedAtMs: nowMs, queue, opId });

/**
 * Whether a repair may recreate an entry's task: it is pending or its release lease has expired,
 * and it is unchanged for `graceMs`.
 */
export const awaitsTask = (stored: Stored<DelayRecord>, graceMs: number): boolean =>
  stored.nowMs >= stored.writtenAtMs + graceMs && isActive(stored.record) && !isLeased(stored);
