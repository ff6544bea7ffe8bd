import { exponentialBackOff } from '../core/back-off.ts';
import { standardCron } from '../core/cron.ts';
import { dueTimestampOf, type When } from '../core/due.ts';
import { errorCodeOf, type Failure, malformed, ToolkitError, textOf } from '../core/errors.ts';
import { checkedParts } from '../core/guards.ts';
import { refuseIgnored } from '../core/ignored-members.ts';
import { logFailure } from '../core/log-failure.ts';
import { attribute, fittingKey, hash, sequenceRefOf } from '../core/message.ts';
import { checkedText } from '../core/message-limits.ts';
import type { Calendar, Recurrence, Stored, System } from '../core/ports.ts';
import { type Draft, stamped, type WithBody } from '../core/publishing.ts';
import { isReadable } from '../core/records.ts';
import { pause, withStoreTimeouts } from '../core/time.ts';
import { warnOnce } from '../core/warn-once.ts';
import {
  contentOf,
  removedInstructionsOf,
  type Targets,
  targetOf,
  withoutInstructions,
} from './attributes.ts';
import {
  becameDeadLetter,
  type CallDecision,
  type CancelOutcome,
  decideAbandon,
  decideCancel,
  decideReschedule,
  neverScheduled,
  outcomeOfCancel,
  wasScheduled,
} from './decide.ts';
import { missingScheduleId, refuseKeyAsId } from './decide-ids.ts';
import { checkSchedule } from './decide-schedule.ts';
import {
  createEntryTask,
  createScheduledTask,
  type DelayRequest,
  type DelayServices,
  delayOfCall,
  deleteReplaced,
  getEntry,
  nextQueueOf,
  publishPendingTombstones,
  putEntry,
  type QueueChoice,
  resolveDelayParts,
  scheduleEntry,
} from './entries.ts';
import {
  type DelayRecord,
  type DelayState,
  ledgerKeyOf,
  pagesOf,
  readable,
  releaseFailureIn,
} from './ledger.ts';
import { keepLonger, keepMsUntil } from './payloads.ts';

export type DelaysParts = DelayServices & Targets & QueueChoice & { readonly calendar: Calendar };

export type DelayedDraft = Omit<Draft, 'deliverAtMs' | 'delayMs'> & {
  /** The destination topic, which must be an allowed target. Defaults to `finalTopic`. */
  readonly target?: string;
};

/**
 * When to publish a message, and under which delay id. Reusing an id replaces its pending message.
 * A recurrence starts at its next occurrence, or at `at` with `everyMs`. Scheduling an existing
 * recurrence again keeps its timing, so a service can do so at every startup. `timeZone` defaults
 * to UTC. A recurrence needs an id.
 */
export type Schedule = { readonly id?: string } & (
  | When
  | { readonly everyMs: number; readonly at?: number | Date | string }
  | { readonly cron: string; readonly timeZone?: string }
);

/** A delayed message. `messageId` is the id of its most recent publication. */
export type Delayed = Pick<
  DelayRecord,
  'id' | 'state' | 'generation' | 'dueAtMs' | 'target' | 'key' | 'recurrence' | 'messageId'
> & {
  /**
   * Set if the state is `fired` but the message could not be published and became a dead letter.
   */
  readonly isDeadLetter?: true;
  /** Why the last attempt to release it failed, while that is retried. */
  readonly failure?: Failure;
};

export type Cancelled = { readonly outcome: CancelOutcome };
type Rescheduled =
  | { readonly outcome: 'rescheduled'; readonly dueAtMs: number; readonly generation: number }
  | { readonly outcome: 'tooLate' | 'cancelled' | 'unknown' };

/**
 * The generation that the caller has seen. If the message has another one, nothing is done and the
 * outcome is `changed`.
 */
type ExpectedGeneration = { readonly generation: number | undefined };
type Changed = { readonly outcome: 'changed' };

/** Schedules and manages delayed messages by id. */
export type Delays = {
  /**
   * Resolves once the ledger entry and its task exist. After an error, the message may still be
   * scheduled: retrying with the same id replaces it, and a message without an id is cancelled if
   * the ledger is reachable. Retry a stream message with the same sequence number.
   * @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE, KEY_CONFLICT, STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
   */
  schedule(draft: WithBody<DelayedDraft>, schedule: Schedule): Promise<Delayed>;
  /**
   * Cancels a delayed message. The id need not be known yet: a message published under it before
   * the cancellation is dropped on arrival.
   * @throws MALFORMED_MESSAGE if no message has had the id, and a waiting one has it as its key
   */
  cancel(id: string): Promise<Cancelled>;
  reschedule(id: string, at: number | Date | string): Promise<Rescheduled>;
  get(id: string): Promise<Delayed | undefined>;
  /**
   * Lists the delayed messages in a state (default: `pending`), earliest due first, reading one
   * page at a time.
   */
  list(state?: DelayState): AsyncIterable<Delayed>;
};

/** For operators, whose page or command may be older than the message that now has the id. */
export type CheckedDelays = Delays & {
  cancelSeen(id: string, seen: ExpectedGeneration): Promise<Cancelled | Changed>;
  rescheduleSeen(
    id: string,
    at: number | Date | string,
    seen: ExpectedGeneration,
  ): Promise<Rescheduled | Changed>;
};

/**
 * Creates a client for delayed messages, for publishers with direct access to Firestore and Cloud
 * Tasks.
 * @example
 * const delays = createDelays({ ledger, payloads, scheduler, queues: [queue], finalTopic: 'reminders', publisher, calendar, system, log });
 * await delays.schedule({ data: 'call back' }, { id: 'order-17', inMs: 3_600_000 });
 * await delays.cancel('order-17');
 */
export const createDelays = (parts: DelaysParts): CheckedDelays => createDelayClient(parts);

/**
 * @param cancelOwing cancels a message that leaves tombstones, and stores them in the same commit.
 * Without it, only the message's task publishes them after a crash
 */
export function createDelayClient(
  parts: DelaysParts,
  cancelOwing?: (id: string, generation?: number) => Promise<(Cancelled | Changed)['outcome']>,
): CheckedDelays {
  parts = checkedParts('createDelays', parts, {
    ledger: 'ledger',
    scheduler: 'scheduler',
    publisher: 'publisher',
  });
  const resolved = resolveDelayParts(parts);
  const { scheduler, payloads, calendar, system, log, storeTimeoutMs } = resolved;
  const ledger = withStoreTimeouts(parts.ledger, system.clock, storeTimeoutMs);

  /**
   * Applies a decision to an entry, and decides again after a write conflict. Returns `undefined`
   * if the entry was deleted.
   */
  const change = async (
    current: Stored<DelayRecord> | undefined,
    decide: (current: Stored<DelayRecord>) => CallDecision | Promise<CallDecision>,
    generation?: number,
  ) => {
    for (let stored = current; stored;) {
      if (generation !== undefined && readable(stored).generation !== generation)
        return { kind: 'changed' as const };
      const decision = await decide(stored);
      if (decision.kind !== 'write') return decision;
      const put = await putEntry(resolved, decision.record, stored.version);
      if (put.kind === 'applied')
        return { kind: 'written' as const, record: decision.record, before: stored.record };
      stored = put.current;
    }
    return undefined;
  };

  const cancel = async (
    id: string,
    decide = decideCancel,
    generation?: number,
  ): Promise<Cancelled | Changed> => {
    const opId = system.randomId();
    let { nowMs, stored } = await ledger.look(ledgerKeyOf(id));
    if (!wasScheduled(stored?.record) && decide === decideCancel)
      refuseKeyAsId(id, (await ledger.waitingWithKey?.(id)) ?? []);
    if (!stored) {
      if (generation !== undefined) return { outcome: 'unknown' };
      const put = await putEntry(
        resolved,
        neverScheduled(id, nowMs, opId, system.randomId()),
        'absent',
      );
      if (put.kind === 'applied') return { outcome: 'unknown' };
      stored = put.current;
    }
    let isOwing = false;
    const decideAlone = (current: Stored<DelayRecord>): CallDecision => {
      const decision = decide(current, opId);
      const { record } = decision;
      isOwing =
        Boolean(cancelOwing) &&
        decide === decideCancel &&
        current.record.state === 'pending' &&
        record.owed.length > 0;
      return isOwing ? { kind: 'cancelled', record } : decision;
    };
    const end = await change(stored, decideAlone, generation);
    if (cancelOwing && isOwing) {
      const [outcome, payload] = [await cancelOwing(id, generation), stored?.record.payload];
      if (outcome === 'cancelled' && payload)
        await payloads.remove(payload).catch(logFailure(log, 'warn', 'payload not removed'));
      return { outcome };
    }
    if (!end)
      throw new ToolkitError(
        'STORE_UNAVAILABLE',
        `the entry of the delay id ${JSON.stringify(id.slice(0, 100))} was deleted meanwhile`,
      );
    if (end.kind === 'changed') return { outcome: end.kind };
    if (end.kind !== 'written' || end.record.state !== 'cancelled') return { outcome: 'tooLate' };
    // Publish the tombstone first: if that fails, the remaining task will publish it.
    await publishPendingTombstones(parts, end.record.owed);
    await deleteReplaced(resolved, end.record, end.before);
    return { outcome: outcomeOfCancel(end.record) };
  };

  /**
   * Cancels an entry whose generated id the caller never received. On failure, retries in the
   * background for about a minute.
   */
  const abandon = async (id: string, waits = 0): Promise<void> => {
    try {
      await cancel(id, decideAbandon);
    } catch (error) {
      const pauseMs = exponentialBackOff(waits, 500);
      if (pauseMs < 60_000) void pause(system.clock, pauseMs).then(() => abandon(id, waits + 1));
      else
        log.warn(
          { delayId: id, reason: textOf(error) },
          'could not undo a failed schedule call; the message may still be published',
        );
    }
  };

  const reschedule = async (
    id: string,
    at: number | Date | string,
    generation?: number,
  ): Promise<Rescheduled | Changed> => {
    const opId = system.randomId();
    const { nowMs, stored } = await ledger.look(ledgerKeyOf(id));
    const dueAtMs = dueTimestampOf({ at }, nowMs);
    const decide = async (current: Stored<DelayRecord>) => {
      const decision = decideReschedule(current, dueAtMs, opId);
      if (decision.kind !== 'write') return decision;
      const { record } = decision;
      const queue = nextQueueOf(parts, record);
      if (record.payload)
        await keepLonger(payloads, record.payload, keepMsUntil(dueAtMs, nowMs)).catch(
          async (error: unknown) => {
            // A payload is removed once its message is published or replaced. The entry has then
            // changed and the reschedule's write will be refused, so the error can be ignored.
            if ((await getEntry(resolved, id))?.version === current.version) throw error;
          },
        );
      return { ...decision, record: { ...record, queue } };
    };
    const end = await change(stored, decide, generation);
    if (!end) return { outcome: 'unknown' };
    if (end.kind !== 'written') return { outcome: end.kind };
    await createEntryTask(scheduler, end.record);
    await deleteReplaced(resolved, end.record, end.before);
    return { outcome: 'rescheduled', dueAtMs, generation: end.record.generation };
  };

  return {
    // Without a generation there is no other outcome.
    cancel: (id) => cancel(id) as Promise<Cancelled>,
    reschedule: (id, at) => reschedule(id, at) as Promise<Rescheduled>,
    cancelSeen: (id, { generation }) => cancel(id, decideCancel, generation),
    rescheduleSeen: (id, at, { generation }) => reschedule(id, at, generation),

    async schedule(draft, schedule) {
      refuseIgnored('a schedule', schedule);
      checkSchedule(schedule);
      const isRecurring = recurrenceOf(schedule) !== undefined;
      if (isRecurring && schedule.id === undefined) throw missingScheduleId([], 'TOPIC/NAME');
      const id = schedule.id ?? system.randomId();
      const entryKey = ledgerKeyOf(id);
      const { target: named, ...own } = draft;
      const message = withoutInstructions(stamped(withScheduleKey(own, schedule, system), system));
      const attributes =
        named === undefined ? {} : { [attribute.target]: checkedText(named, 'target') };
      const target = targetOf({ attributes }, parts);
      const { nowMs, stored } = await ledger.look(entryKey);
      const times = timesOf(schedule, nowMs, calendar);
      if (sequenceRefOf(message) && times.recurrence)
        throw malformed(
          `${attribute.stream} is set, but a recurring message would repeat its sequence number; remove the stream`,
        );
      // Not refused: a handler may pass on the attributes that it received, and no component can tell.
      for (const { text } of removedInstructionsOf(own.attributes ?? {})) warnOnce(log, text);
      // A generated key is left out, because it differs on every call for the same message.
      const content = hash(JSON.stringify([own.key, contentOf(message)]));
      const instr = {
        publishTimeMs: nowMs,
        messageId: '',
        key: system.randomId(),
        content,
        ...(!isRecurring && { delay: delayOfCall(schedule as When) }),
      };
      const key = message.attributes[attribute.key] ?? '';
      const request = { ...times, id, message, target, key, instr };
      try {
        const scheduled = await scheduleEntry(resolved, request, nowMs, stored);
        await createScheduledTask(resolved, scheduled);
        return delayedOf(scheduled.record);
      } catch (error) {
        // A retry generates a new id, and a repair would then create tasks for both entries.
        if (schedule.id === undefined && errorCodeOf(error) !== 'MESSAGE_TOO_LARGE')
          await abandon(id);
        throw error;
      }
    },

    async get(id) {
      const stored = await getEntry(resolved, id);
      return stored && delayedOf(readable(stored));
    },

    async *list(state = 'pending') {
      let left = 0;
      for await (const page of pagesOf(ledger, state))
        for (const { stored } of page) {
          if (isReadable(stored.record)) yield delayedOf(stored.record);
          else left += 1;
        }
      if (left > 0) log.warn({ state, left }, 'entries of a later version are not listed');
    },
  };
}

/**
 * The default key of a schedule starts with its id. The random part keeps subscribers from dropping
 * an occurrence when another database uses the same id, or when the id is used again.
 */
function withScheduleKey<Given extends Pick<Draft, 'key' | 'attributes'>>(
  draft: Given,
  schedule: Schedule,
  { randomId }: System,
): Given {
  const hasKey = draft.key !== undefined || draft.attributes?.[attribute.key] !== undefined;
  return hasKey || schedule.id === undefined || !recurrenceOf(schedule)
    ? draft
    : { ...draft, key: fittingKey(`${schedule.id}/${randomId()}`) };
}

/** The normalized recurrence of a schedule, or `undefined` for a single due time. */
export function recurrenceOf(schedule: Schedule): Recurrence | undefined {
  if ('everyMs' in schedule) return { everyMs: schedule.everyMs };
  return 'cron' in schedule
    ? { cron: standardCron(schedule.cron), timeZone: schedule.timeZone ?? 'UTC' }
    : undefined;
}

function timesOf(
  schedule: Schedule,
  nowMs: number,
  calendar: Calendar,
): Pick<DelayRequest, 'dueAtMs' | 'beginsAtMs' | 'recurrence'> {
  const recurrence = recurrenceOf(schedule);
  if (!recurrence) return { dueAtMs: dueTimestampOf(schedule as When, nowMs), recurrence: null };
  const first = calendar.next(recurrence, nowMs, nowMs);
  if (first === undefined)
    throw malformed(`the recurrence ${JSON.stringify(recurrence)} has no future occurrence`);
  const beginsAtMs =
    'everyMs' in schedule && schedule.at !== undefined
      ? dueTimestampOf({ at: schedule.at }, nowMs)
      : undefined;
  return { dueAtMs: beginsAtMs ?? first, beginsAtMs, recurrence };
}

export function delayedOf(
  record: Pick<DelayRecord, Exclude<keyof Delayed, 'isDeadLetter'>>,
): Delayed {
  const { id, state, generation, dueAtMs, target, key, recurrence, messageId } = record;
  const ended = becameDeadLetter(record) && ({ isDeadLetter: true } as const);
  return {
    id,
    state,
    generation,
    dueAtMs,
    target,
    key,
    recurrence,
    messageId,
    ...ended,
    ...releaseFailureIn(record),
  };
}
