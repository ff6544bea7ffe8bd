import { standardCron } from '../core/cron.ts';
import { instantOf, type When } from '../core/due.ts';
import { errorCodeOf, type Failure, malformed, ToolkitError, textOf } from '../core/errors.ts';
import { checkParts } from '../core/guards.ts';
import { warnOfIgnored } from '../core/ignored-members.ts';
import { attribute, hash, sequenceRefOf } from '../core/message.ts';
import { checkedText } from '../core/message-limits.ts';
import { readOptions } from '../core/options.ts';
import type { Calendar, Recurrence, Stored } from '../core/ports.ts';
import { type Draft, stamped, type WithBody } from '../core/publishing.ts';
import { isReadable } from '../core/records.ts';
import { pause, timed } from '../core/time.ts';
import { contentOf, type Targets, targetOf, withoutInstructions } from './attributes.ts';
import { becameDeadLetter, type CallDecision, decideAbandon, decideCancel, decideReschedule, neverScheduled } from './decide.ts';
import {
  armEntry,
  armScheduled,
  type DelayRequest,
  type DelayServices,
  deleteReplaced,
  getEntry,
  nextQueueOf,
  publishOwed,
  putEntry,
  type QueueChoice,
  scheduleEntry,
} from './entries.ts';
import { type DelayRecord, type DelayState, ledgerKeyOf, pagesOf, readable, releaseFailureIn } from './ledger.ts';
import { delayOptions } from './options.ts';
import { keepLonger, keepMsUntil, timedPayloads } from './payloads.ts';

export type DelaysParts = DelayServices & Targets & QueueChoice & { readonly calendar: Calendar };

export type DelayedDraft = Omit<Draft, 'deliverAtMs' | 'delayMs'> & {
  /** Where it goes; one of the topics allowed. */
  readonly target?: string;
};

/**
 * When, and under which id: the same id again replaces what is pending. A recurrence begins at its first occurrence from now, or with
 * `everyMs` at the time given. One that is there already keeps its times, so a service may schedule it at each start.
 */
export type Schedule = { readonly id?: string } & (
  | When
  | { readonly everyMs: number; readonly at?: number | Date | string }
  | { readonly cron: string; readonly timeZone?: string }
);

/** What is delayed under an id; `messageId` is that of what was published last. */
export type Delayed = Pick<DelayRecord, 'id' | 'state' | 'generation' | 'dueAtMs' | 'target' | 'key' | 'recurrence' | 'messageId'> & {
  /** What has `fired` could not be published, and became a dead letter. */
  readonly isDeadLetter?: true;
  /** Why the last attempt to release it failed, while that is retried. */
  readonly failure?: Failure;
};

/** `cancelled`: it is never published, and never was. `tooLate`: it was published, or will be; of a recurrence that was the last occurrence. */
export type Cancelled = { readonly outcome: 'cancelled' | 'tooLate' };
export type Rescheduled =
  | { readonly outcome: 'rescheduled'; readonly dueAtMs: number; readonly generation: number }
  | { readonly outcome: 'tooLate' | 'cancelled' | 'unknown' };

/** The generation that the caller has seen. If the message has another one, nothing is done and the outcome is `changed`. */
export type Seen = { readonly generation: number | undefined };
export type Changed = { readonly outcome: 'changed' };

/** What is delayed under ids. */
export type Delays = {
  /**
   * Resolves once the entry and its task exist. After an error the message may be scheduled all the same: the same id again replaces it, and one without
   * an id is cancelled as far as the ledger can be reached. A number of a stream is for the next call, with the same number.
   * @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE, STORE_UNAVAILABLE, SERVICE_UNAVAILABLE
   */
  schedule(draft: WithBody<DelayedDraft>, schedule: Schedule): Promise<Delayed>;
  /** An id that is not known yet can be cancelled, too: a message that was published for it before is dropped when it comes. */
  cancel(id: string): Promise<Cancelled>;
  reschedule(id: string, at: number | Date | string): Promise<Rescheduled>;
  get(id: string): Promise<Delayed | undefined>;
  /** The entries in a state, the pending ones by default, the earliest due first; read page by page. */
  list(state?: DelayState): AsyncIterable<Delayed>;
};

/** For operators, whose page or command may be older than the message that now has the id. */
export type CheckedDelays = Delays & {
  cancelSeen(id: string, seen: Seen): Promise<Cancelled | Changed | { readonly outcome: 'unknown' }>;
  rescheduleSeen(id: string, at: number | Date | string, seen: Seen): Promise<Rescheduled | Changed>;
};

/**
 * Delays under ids, for publishers that reach Firestore and Cloud Tasks themselves.
 * @example
 * const delays = createDelays({ ledger, payloads, scheduler, queues: [queue], finalTopic: 'reminders', publisher, calendar, system, log });
 * await delays.schedule({ data: 'call back' }, { id: 'order-17', inMs: 3_600_000 });
 * await delays.cancel('order-17');
 */
export function createDelays(parts: DelaysParts): CheckedDelays {
  checkParts('createDelays', parts, { ledger: 'ledger', scheduler: 'scheduler', publisher: 'publisher', system: 'system', log: 'log' });
  const { scheduler, calendar, system, log } = parts;
  const { storeTimeoutMs } = readOptions(delayOptions, parts.options);
  const payloads = timedPayloads(parts.payloads, system, storeTimeoutMs);
  const entryParts = { ...parts, payloads, storeTimeoutMs };
  const ledger = timed(parts.ledger, system.clock, storeTimeoutMs);

  /** Writes what is decided on an entry; where another write came first, it is decided afresh. `undefined`: the entry was deleted meanwhile. */
  const change = async (
    current: Stored<DelayRecord> | undefined,
    decide: (current: Stored<DelayRecord>) => CallDecision | Promise<CallDecision>,
    generation?: number,
  ) => {
    for (let stored = current; stored; ) {
      if (generation !== undefined && readable(stored).generation !== generation) return { kind: 'changed' as const };
      const decision = await decide(stored);
      if (decision.kind !== 'write') return decision;
      const put = await putEntry(entryParts, decision.record, stored.version);
      if (put.kind === 'applied') return { kind: 'written' as const, record: decision.record, before: stored.record };
      stored = put.current;
    }
    return undefined;
  };

  const cancel = async (id: string, decide = decideCancel, generation?: number): Promise<Cancelled | Changed | { outcome: 'unknown' }> => {
    const opId = system.randomId();
    const looked = await ledger.look(ledgerKeyOf(id));
    let { stored } = looked;
    if (!stored) {
      if (generation !== undefined) return { outcome: 'unknown' };
      const put = await putEntry(entryParts, neverScheduled(id, looked.nowMs, opId, system.randomId()), 'absent');
      if (put.kind === 'applied') return { outcome: 'cancelled' };
      stored = put.current;
    }
    const end = await change(stored, (current) => decide(current, opId), generation);
    if (!end)
      throw new ToolkitError('STORE_UNAVAILABLE', `the entry of the delay id ${JSON.stringify(id.slice(0, 100))} was deleted meanwhile`);
    if (end.kind === 'changed') return { outcome: end.kind };
    if (end.kind !== 'written' || end.record.state !== 'cancelled') return { outcome: 'tooLate' };
    // Its number first: a task that is left finds that it is owed.
    await publishOwed(parts, end.record.owed);
    await deleteReplaced(entryParts, end.record, end.before);
    return { outcome: 'cancelled' };
  };

  /** Cancels what no call will name again: one try now, and where the ledger does not answer more of them, for a minute, behind the caller's back. */
  const abandon = async (id: string, pauseMs = 500): Promise<void> => {
    try {
      await cancel(id, decideAbandon);
    } catch (error) {
      if (pauseMs < 60_000) void pause(system.clock, pauseMs).then(() => abandon(id, pauseMs * 2));
      else log.warn({ delayId: id, reason: textOf(error) }, 'a message that could not be scheduled is not cancelled either, and may come');
    }
  };

  const reschedule = async (id: string, at: number | Date | string, generation?: number): Promise<Rescheduled | Changed> => {
    const opId = system.randomId();
    const { nowMs, stored } = await ledger.look(ledgerKeyOf(id));
    const dueAtMs = instantOf({ at }, nowMs);
    const decide = async (current: Stored<DelayRecord>) => {
      const decision = decideReschedule(current, dueAtMs, opId);
      if (decision.kind !== 'write') return decision;
      const { record } = decision;
      const queue = nextQueueOf(parts, record);
      if (record.payload)
        await keepLonger(payloads, record.payload, keepMsUntil(dueAtMs, nowMs)).catch(async (error: unknown) => {
          // A payload is removed once its message is published or replaced, and then this write is refused.
          if ((await getEntry(entryParts, id))?.version === current.version) throw error;
        });
      return { ...decision, record: { ...record, queue } };
    };
    const end = await change(stored, decide, generation);
    if (!end) return { outcome: 'unknown' };
    if (end.kind !== 'written') return { outcome: end.kind };
    await armEntry(scheduler, end.record);
    await deleteReplaced(entryParts, end.record, end.before);
    return { outcome: 'rescheduled', dueAtMs, generation: end.record.generation };
  };

  return {
    // Without a generation there is no other outcome.
    cancel: (id) => cancel(id) as Promise<Cancelled>,
    reschedule: (id, at) => reschedule(id, at) as Promise<Rescheduled>,
    cancelSeen: (id, { generation }) => cancel(id, decideCancel, generation),
    rescheduleSeen: (id, at, { generation }) => reschedule(id, at, generation),

    async schedule(draft, schedule) {
      warnOfIgnored('a schedule', schedule, log);
      const id = schedule.id ?? system.randomId();
      const key = ledgerKeyOf(id);
      const { target: named, ...own } = draft;
      const message = withoutInstructions(stamped(own, system));
      const target = targetOf({ attributes: named === undefined ? {} : { [attribute.target]: checkedText(named, 'target') } }, parts);
      const { nowMs, stored } = await ledger.look(key);
      const times = timesOf(schedule, nowMs, calendar);
      if (sequenceRefOf(message) && times.recurrence)
        throw malformed(`${attribute.stream} is set, and a number of a stream comes once; the recurrence would repeat it`);
      // A key that is made for this call alone does not make it another message.
      const content = hash(JSON.stringify([own.key, contentOf(message)]));
      const instr = { publishTimeMs: nowMs, messageId: '', key: system.randomId(), content };
      const request = { ...times, id, message, target, key: message.attributes[attribute.key] ?? '', instr };
      try {
        const scheduled = await scheduleEntry(entryParts, request, nowMs, stored);
        await armScheduled(entryParts, scheduled);
        return delayedOf(scheduled.record);
      } catch (error) {
        // The next call makes another id, and a repair would then make the tasks of both.
        if (schedule.id === undefined && errorCodeOf(error) !== 'MESSAGE_TOO_LARGE') await abandon(id);
        throw error;
      }
    },

    async get(id) {
      const stored = await getEntry(entryParts, id);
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

function timesOf(schedule: Schedule, nowMs: number, calendar: Calendar): Pick<DelayRequest, 'dueAtMs' | 'beginsAtMs' | 'recurrence'> {
  if (!('everyMs' in schedule) && !('cron' in schedule)) return { dueAtMs: instantOf(schedule, nowMs), recurrence: null };
  const recurrence: Recurrence =
    'everyMs' in schedule ? { everyMs: schedule.everyMs } : { cron: standardCron(schedule.cron), timeZone: schedule.timeZone ?? 'UTC' };
  const first = calendar.next(recurrence, nowMs, nowMs);
  if (first === undefined) throw malformed(`the recurrence ${JSON.stringify(recurrence)} never comes`);
  const beginsAtMs = 'everyMs' in schedule && schedule.at !== undefined ? instantOf({ at: schedule.at }, nowMs) : undefined;
  return { dueAtMs: beginsAtMs ?? first, beginsAtMs, recurrence };
}

function delayedOf(record: DelayRecord): Delayed {
  const { id, state, generation, dueAtMs, target, key, recurrence, messageId } = record;
  const ended = becameDeadLetter(record) && ({ isDeadLetter: true } as const);
  return { id, state, generation, dueAtMs, target, key, recurrence, messageId, ...ended, ...releaseFailureIn(record) };
}
