import { dueTimestampOf, type When } from '../core/due.ts';
import { rethrowUnless, textOf } from '../core/errors.ts';
import { publishTombstone, sourcedSequenceOf, tombstoneFor } from '../core/forwarded-messages.ts';
import { logFailure } from '../core/log-failure.ts';
import { type OutgoingMessage, shardOf } from '../core/message.ts';
import { type Options, readOptions } from '../core/options.ts';
import type {
  Calendar,
  Log,
  PayloadStore,
  Publisher,
  RecordStore,
  Scheduler,
  Stored,
  System,
  Task,
  Version,
} from '../core/ports.ts';
import {
  type ConditionalWriteResult,
  settledGet,
  settledPut,
  versionOrAbsent,
} from '../core/records.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import { contentOf } from './attributes.ts';
import {
  decideSchedule,
  dropsOccurrence,
  fired,
  occurrenceEntryOf,
  queueFor,
  rearmed,
} from './decide.ts';
import {
  attributesOf,
  type DelayLedger,
  type DelayRecord,
  entryRetentionMs,
  hasTask,
  ledgerKeyOf,
  type PendingTombstone,
  packedOf,
  type RequestedEntry,
} from './ledger.ts';
import { delayOptions } from './options.ts';
import { keepMsUntil, pack, timedPayloads, unpack } from './payloads.ts';
import {
  createDelayTask,
  hopsOf,
  isTaskId,
  ledgerTaskId,
  nextHop,
  releaseRecordOf,
  type TaskBody,
  taskQueueOf,
} from './tasks.ts';

/** The dependencies shared by all components that use the delay ledger. */
export type DelayServices = {
  readonly ledger: DelayLedger;
  /** Stores messages that are too large for a task or a ledger entry. */
  readonly payloads: PayloadStore;
  readonly scheduler: Scheduler;
  /** Full queue names. A given message always maps to the same queue. */
  readonly queues: readonly string[];
  /** Also publishes the tombstones of cancelled and replaced messages. */
  readonly publisher: Publisher;
  readonly system: System;
  readonly log: Log;
  readonly options?: Partial<Options<typeof delayOptions>>;
};

/** Resolves the options, and gives the payload store its timeouts. */
export function resolveDelayParts<
  Given extends Partial<Pick<DelayServices, 'payloads' | 'options'>> & { system: System },
>(given: Given): Given & Options<typeof delayOptions> {
  const options = readOptions(delayOptions, given.options);
  const payloads =
    given.payloads && timedPayloads(given.payloads, given.system, options.storeTimeoutMs);
  return { ...given, ...options, payloads };
}

/** For a tool that works on the entries of several services. */
export type QueueChoice = {
  /**
   * Chooses the queue for an entry's new task; by default its current queue if that is in `queues`.
   * Throw to abort before any write.
   */
  readonly queueOf?: (entry: Pick<DelayRecord, 'id' | 'queue'>) => string;
};

export type EntryParts = Omit<DelayServices, 'payloads' | 'scheduler' | 'options'> & {
  readonly payloads?: PayloadStore | undefined;
  readonly scheduler: Pick<Scheduler, 'schedule' | 'remove'>;
  readonly storeTimeoutMs: number;
  /** Records which messages were released without a ledger entry. */
  readonly store?: RecordStore<DedupRecord>;
  /** Set if entries can have a recurrence. */
  readonly calendar?: Calendar;
};
type StoreParts = Pick<EntryParts, 'ledger' | 'system' | 'storeTimeoutMs'>;

/** @throws STORE_UNAVAILABLE */
export const getEntry = (parts: StoreParts, id: string): Promise<Stored<DelayRecord> | undefined> =>
  settledGet({ ...parts, store: parts.ledger }, ledgerKeyOf(id));

/**
 * Writes an entry if it has the expected version, with the retention for its state.
 * @throws STORE_UNAVAILABLE
 */
export const putEntry = (
  parts: StoreParts,
  record: DelayRecord,
  expected: Version | 'absent',
): Promise<ConditionalWriteResult<DelayRecord>> =>
  settledPut(
    { ...parts, store: parts.ledger },
    ledgerKeyOf(record.id),
    record,
    expected,
    entryRetentionMs(record),
  );

/** A request to schedule a delayed message, from a message's attributes or from an API call. */
export type DelayRequest = Pick<
  RequestedEntry,
  'id' | 'dueAtMs' | 'beginsAtMs' | 'target' | 'key' | 'recurrence' | 'instr'
> & {
  readonly message: OutgoingMessage;
};

/** A single message that a call delays. */
export type CallRequest = Omit<DelayRequest, 'instr' | 'recurrence'> & { readonly when: When };

/** What a call asked for, whenever it was made: its delay or its due time. */
export const delayOfCall = (when: When): number => dueTimestampOf(when, 0);

export function requestOfCall(
  { randomId }: System,
  { when, ...request }: CallRequest,
  nowMs: number,
): DelayRequest {
  const instr = {
    publishTimeMs: nowMs,
    messageId: '',
    key: randomId(),
    content: contentOf(request.message),
    delay: delayOfCall(when),
  };
  return { ...request, instr, recurrence: null };
}

export type Scheduled = { readonly record: DelayRecord } & (
  | {
      readonly kind: 'written';
      readonly version: Version;
      readonly before: DelayRecord | undefined;
    }
  | { readonly kind: 'same' | 'superseded'; readonly stored: Stored<DelayRecord> }
);

/**
 * Writes the entry, unless it already holds the same or a later instruction. `createScheduledTask`
 * then creates its task.
 * @param current the stored entry, if already read
 * @param check sees each entry before it is replaced, and may throw
 * @throws MESSAGE_TOO_LARGE, KEY_CONFLICT, STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function scheduleEntry(
  parts: EntryParts,
  request: DelayRequest,
  nowMs: number,
  current?: Stored<DelayRecord>,
  check?: (stored: Stored<DelayRecord>) => void,
): Promise<Scheduled> {
  const wanted = await requestedEntryOf(parts, request, nowMs);
  for (let stored = current; ;) {
    const { kind, record: decided } = decideSchedule(stored, wanted, parts.calendar);
    if (stored && kind !== 'write') {
      const { packed, instr } = wanted;
      // Each call stores its body under an id of its own.
      if (
        kind === 'same' &&
        instr.messageId === '' &&
        instr.key !== decided.instr.key &&
        'payload' in packed
      )
        await parts.payloads?.remove(packed.payload);
      return { kind, record: decided, stored };
    }
    if (stored) check?.(stored);
    const before = stored?.record;
    if (before && dropsOccurrence(before, decided)) await finishOccurrence(parts, before, nowMs);
    const record = await flushOlderTombstones(parts, decided, before);
    const put = await putEntry(parts, record, versionOrAbsent(stored));
    if (put.kind === 'applied') {
      warnIfScheduleEnds(parts.log, before, record);
      return { kind: 'written', record, version: put.version, before };
    }
    stored = put.current;
  }
}

/** Gives an occurrence that is being released an entry of its own, before its schedule is replaced. */
async function finishOccurrence(parts: EntryParts, record: DelayRecord, nowMs: number) {
  const message = await unpack(parts.payloads, packedOf(record)).catch((error: unknown) =>
    // The release has ended, or can only end as a dead letter.
    rethrowUnless(error, 'PAYLOAD_MISSING'),
  );
  if (!message) return;
  const request = { ...occurrenceEntryOf(record, nowMs), message };
  await createScheduledTask(parts, await scheduleEntry(parts, request, nowMs));
}

export function warnIfScheduleEnds(
  log: Log,
  before: DelayRecord | undefined,
  record: DelayRecord,
): void {
  if (before?.recurrence && before.state === 'pending' && !record.recurrence)
    log.warn(
      { delayId: record.id },
      'a delayed message replaces the schedule with the same id; to keep both, give each an id',
    );
}

/**
 * The entry fields that a request asks for, regardless of what is stored.
 * @throws MESSAGE_TOO_LARGE, STORE_UNAVAILABLE
 */
export async function requestedEntryOf(
  { system, queues, payloads }: EntryParts,
  { message, ...request }: DelayRequest,
  nowMs: number,
): Promise<RequestedEntry> {
  const { id, dueAtMs, instr } = request;
  const packed = await pack(
    payloads,
    message,
    [id, instr.messageId || instr.key],
    keepMsUntil(dueAtMs, nowMs),
  );
  return {
    ...request,
    seqRef: sourcedSequenceOf(message),
    queue: taskQueueOf(id, queues),
    shard: shardOf(id),
    packed,
    incarnation: system.randomId(),
    opId: system.randomId(),
  };
}

/**
 * Publishes and removes the tombstones that were already owed. Otherwise a repeatedly replaced
 * entry would keep growing.
 */
async function flushOlderTombstones(
  parts: Pick<EntryParts, 'publisher' | 'log'>,
  record: DelayRecord,
  before: DelayRecord | undefined,
): Promise<DelayRecord> {
  const older = record.owed.filter((number) => before?.owed.includes(number));
  await publishPendingTombstones(parts, older);
  return { ...record, owed: record.owed.filter((number) => !older.includes(number)) };
}

/**
 * Creates the task of a scheduled entry, then cleans up what it replaced. Does nothing if the entry
 * is no longer pending. Owed tombstones are published now, because the release may be a year away.
 * @throws SERVICE_UNAVAILABLE
 */
export async function createScheduledTask(parts: EntryParts, scheduled: Scheduled): Promise<void> {
  const { kind, record } = scheduled;
  if (record.state !== 'pending') return;
  // The entry's queue may never have existed.
  if (kind !== 'written' && hasTask(record) && !parts.queues.includes(record.queue)) {
    const stored = (await rearm(parts, scheduled.stored))
      ? undefined
      : await getEntry(parts, record.id);
    // A superseded cancellation changes an entry without giving it a new task.
    if (stored?.record.generation === record.generation)
      return createScheduledTask(parts, { kind, record: stored.record, stored });
  } else await createEntryTask(parts.scheduler, record);
  if (kind === 'written' && scheduled.before) await deleteReplaced(parts, record, scheduled.before);
  await publishPendingTombstones(parts, record.owed);
}

/**
 * Like `createScheduledTask`, for a message without an id. Its first task has the name that it
 * would have without a ledger. If that name is taken, the message (or the one it corrects) was
 * scheduled earlier without an entry, by another version or setting. That task is deleted, unless
 * it has since started publishing.
 */
export async function createUnnamedTask(parts: EntryParts, scheduled: Scheduled): Promise<void> {
  const { store, scheduler, log } = parts;
  const { record } = scheduled;
  const { id, queue, instr } = record;
  if (record.generation > 1) return createScheduledTask(parts, scheduled);
  if (scheduled.kind === 'written') {
    let isTaken = false;
    const onTaken = () => {
      isTaken = true;
    };
    await createEntryTask(scheduler, record, { id, onTaken });
    if (!isTaken) return;
    const run = store && (await settledGet({ ...parts, store }, releaseRecordOf(id)));
    if (run && run.record.firstSeenAtMs >= instr.publishTimeMs) {
      await putEntry(parts, fired(record, id), scheduled.version);
      return;
    }
  }
  await createScheduledTask(parts, scheduled);
  await scheduler
    .remove({ queue, id })
    // A missing permission to delete tasks must not fail the call.
    .catch(
      logFailure(log, 'warn', 'older task not deleted; its message may be published too', {
        task: id,
      }),
    );
}

/** The body of the first task of an entry's generation. */
export function taskBodyOf(record: DelayRecord, ledgerLocation?: string): TaskBody {
  const { id, incarnation, generation, dueAtMs, armedAtMs, target, key } = record;
  return {
    ...packedOf(record),
    v: 1,
    source: '',
    key,
    instruction: '',
    hop: 1,
    dueAtMs,
    scheduledForMs: nextHop(armedAtMs, dueAtMs),
    target,
    ledger: { id, incarnation, generation },
    ...(ledgerLocation && { ledgerLocation }),
  };
}

/** Creates that task, if the entry has a queue. */
export async function createEntryTask(
  scheduler: Pick<Scheduler, 'schedule' | 'ledgerLocation'>,
  record: DelayRecord,
  named?: Partial<Pick<Task, 'id' | 'onTaken'>>,
): Promise<void> {
  if (hasTask(record))
    await createDelayTask(
      scheduler,
      [record.queue],
      taskBodyOf(record, scheduler.ledgerLocation),
      named,
    );
}

export const nextQueueOf = (
  { queues, queueOf }: Pick<EntryParts, 'queues'> & QueueChoice,
  record: DelayRecord,
): string => queueOf?.(record) ?? queueFor(record, queues);

/**
 * Creates a new task for an entry, with an unused name, in a configured queue.
 * @returns false if the entry changed concurrently; a writer that starts a new generation creates its task
 * @throws STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
 */
export async function rearm(
  parts: Omit<EntryParts, 'publisher' | 'log'> & QueueChoice,
  { record, version, nowMs }: Stored<DelayRecord>,
): Promise<boolean> {
  const write = rearmed(record, nextQueueOf(parts, record), nowMs, parts.system.randomId());
  const put = await putEntry(parts, write, version);
  if (put.kind !== 'applied') return false;
  await createEntryTask(parts.scheduler, write);
  return true;
}

/**
 * The most tasks of one long delay that can exist at a time. Each task lives for 31 days, and a
 * task may have been created up to 44 days late.
 */
const maxLiveHops = 4;

/**
 * Every name that a task of the entry's generation may have at `nowMs`. While the entry is armed,
 * one of these tasks is waiting or running.
 * @param nowMs the time by the service's clock
 */
export function taskNamesOf(record: DelayRecord, nowMs: number): { queue: string; id: string }[] {
  if (!hasTask(record)) return [];
  const { armedAtMs, dueAtMs, queue } = record;
  // Include the hop after the current hop, because the queue's clock may be ahead.
  const last = Math.min(hopsOf(armedAtMs, dueAtMs), hopsOf(armedAtMs, nowMs) + 1);
  const first = Math.max(1, last - maxLiveHops + 1);
  const names = Array.from({ length: last - first + 1 }, (_, index) => ({
    queue,
    id: ledgerTaskId(record, first + index),
  }));
  return record.generation === 1 && isTaskId(record.id)
    ? [{ queue, id: record.id }, ...names]
    : names;
}

/**
 * Deletes the task and the payload of the previous generation, once the new generation has its
 * task. A failure is harmless: an old task that still fires finds the new generation in the ledger.
 */
export async function deleteReplaced(
  parts: EntryParts,
  record: DelayRecord,
  before: DelayRecord,
): Promise<void> {
  const { scheduler, payloads, log } = parts;
  // Keep the payload if a release has begun, because that release may still read and publish it.
  if (before.state !== 'pending') return;
  try {
    await Promise.all(
      taskNamesOf(before, record.instr.publishTimeMs).map((name) => scheduler.remove(name)),
    );
    if (before.payload && before.payload.id !== record.payload?.id)
      await payloads?.remove(before.payload);
  } catch (error) {
    log.warn(
      { delayId: record.id, reason: textOf(error) },
      'could not clean up an older generation; its task will find the newer one',
    );
  }
}

/**
 * Publishes tombstones for sequence numbers whose messages will never be published (protocol 0.12).
 * @throws SERVICE_UNAVAILABLE
 */
export async function publishPendingTombstones(
  parts: Pick<EntryParts, 'publisher' | 'log'>,
  owed: readonly PendingTombstone[],
): Promise<void> {
  for (const one of owed) {
    const { target, key, seqRef, reason } = one;
    await publishTombstone(parts, target, tombstoneFor(key, seqRef, reason, attributesOf(one)));
  }
}
