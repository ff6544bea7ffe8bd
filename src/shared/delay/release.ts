import { createByteLimiter } from '../core/byte-limiter.ts';
import { lacksRole } from '../core/denials.ts';
import {
  errorCodeOf,
  type Failure,
  invalid,
  keptFailureOf,
  ToolkitError,
  textOf,
} from '../core/errors.ts';
import { checkedParts } from '../core/guards.ts';
import { logFailure } from '../core/log-failure.ts';
import { attribute, type OutgoingMessage } from '../core/message.ts';
import { grpcNames, shortName } from '../core/names.ts';
import type { PayloadRef, Stored, Version } from '../core/ports.ts';
import { versionOrAbsent } from '../core/records.ts';
import { createIdempotent, type Idempotent } from '../dedup/idempotent.ts';
import { messageToRelease } from './attributes.ts';
import { deadLettered, finalVerdictOf, lastAttempt } from './dead-letters.ts';
import {
  awaitsTask,
  claimed,
  decideRelease,
  fired,
  freed,
  keyAtRelease,
  recurring,
} from './decide.ts';
import { backOffAfter } from './decide-due.ts';
import type {
  DispatchedTask,
  ReadTask,
  Released,
  ReleaseParts,
  ResolvedReleaseParts,
} from './dispatch.ts';
import {
  createEntryTask,
  getEntry,
  nextQueueOf,
  publishPendingTombstones,
  putEntry,
  type QueueChoice,
  rearm,
  resolveDelayParts,
  taskBodyOf,
} from './entries.ts';
import { type DelayRecord, packedOf, tombstonesOf } from './ledger.ts';
import { keepLonger, keepMsUntil, unpack } from './payloads.ts';
import {
  createNextHopTask,
  encodeTask,
  type LedgerRef,
  ledgerTaskId,
  readTask,
  releaseConsumer,
  type TaskBody,
} from './tasks.ts';

/** Dedup keys outlive their tasks, which may be dispatched again for 31 days. */
const ttlSeconds = 32 * 86_400;

/**
 * Enough for two payloads of the maximum size. Reading and publishing a payload takes several times
 * its size in memory.
 */
const maxPayloadBytes = 20_000_000;

/** The release dependencies, with resolved options and helpers. */
type Releasing = ResolvedReleaseParts & {
  /** Runs a task's work once, with the task's name as the dedup key. */
  readonly once: Idempotent;
  readonly published: (dueAtMs: number) => void;
};

/**
 * Creates the handler for dispatched tasks, which publishes the delayed message or creates the task
 * for the next hop. The handler resolves once the message is published, the next task exists, or a
 * dead letter is stored. Dispatching a completed task again has no effect.
 * @returns the handler. If it throws STORE_UNAVAILABLE or SERVICE_UNAVAILABLE, the task must be
 * retried
 * @throws INVALID_SETTINGS
 * @example
 * const release = createRelease({ ledger, payloads, store, scheduler, queues, publisher, finalTopic, calendar, deadLetters, system, log });
 * const { kind } = await release({ id: taskName, queue: queueName, body: request.body, attempt: 1 });
 */
export const createRelease = (parts: ReleaseParts): ((task: DispatchedTask) => Promise<Released>) =>
  createReleaser(parts).dispatch;

/** Releases messages for their tasks, and for a process that has found them due. */
export function createReleaser(parts: ReleaseParts & QueueChoice) {
  parts = checkedParts('createRelease', parts, {
    store: 'records',
    ledger: 'ledger',
    scheduler: 'scheduler',
    publisher: 'publisher',
    deadLetters: 'deadLetters',
  });
  const { system, meter, onPublished } = parts;
  const resolved = resolveDelayParts(parts);
  const { leaseMs, storeTimeoutMs, maxAttempts } = resolved;
  const releasing: Releasing = {
    ...resolved,
    once: createIdempotent({
      ...parts,
      consumer: releaseConsumer,
      options: { leaseMs, storeTimeoutMs, ttlSeconds },
    }),
    published(dueAtMs) {
      const latenessMs = Math.max(system.clock.nowMs() - dueAtMs, 0);
      meter?.record('ptk.delay.lateness', {}, latenessMs);
      onPublished?.(latenessMs);
    },
  };

  const room = createByteLimiter(maxPayloadBytes);

  const enter = (payload: PayloadRef | null | undefined) =>
    new Promise<() => void>((begin) => room.enter(payload?.bytes ?? 0, begin));

  const dispatch = async ({ body: text, ...dispatched }: DispatchedTask): Promise<Released> => {
    const task: ReadTask = { ...dispatched, text, ...readTask(text) };
    const leave = await enter(task.body && 'payload' in task.body ? task.body.payload : undefined);
    try {
      return await (task.body?.ledger
        ? releaseEntry(releasing, task, task.body, task.body.ledger)
        : releaseTask(releasing, task));
    } catch (error) {
      const code = errorCodeOf(error);
      const isBusy = code === 'IN_PROGRESS' || code === 'LEASE_LOST';
      if (maxAttempts > 0 && task.attempt >= maxAttempts)
        return await lastAttempt(releasing, task, error, isBusy);
      if (isBusy) return { kind: 'busy' };
      throw error;
    } finally {
      leave();
    }
  };

  /**
   * Claims an entry that is due.
   * @returns the rest of its release, which must be called; `undefined` if the entry has changed
   */
  const claim = async (stored: Stored<DelayRecord>) => {
    const leave = await enter(stored.record.payload);
    const record = claimed(stored.record, system.randomId(), leaseMs);
    const put = await putEntry(releasing, record, stored.version).catch((error: unknown) => {
      leave();
      throw error;
    });
    if (put.kind === 'outdated') return void leave();
    const own = { ...put, record, nowMs: stored.nowMs, backOffMs: backOffAfter(stored.record) };
    return async (): Promise<Released> => {
      const end = await publishEntry(releasing, () => taskOf(record), own).finally(leave);
      return end.kind === 'outdated' ? { kind: 'ended' } : end;
    };
  };

  return { dispatch, claim };
}

/** The last task that an entry could have, so that its dead letter is the same whoever writes it. */
function taskOf(record: DelayRecord): ReadTask {
  const body = { ...taskBodyOf(record), scheduledForMs: record.dueAtMs };
  const text = Buffer.from(encodeTask(body)).toString();
  return { id: ledgerTaskId(record, 1), queue: shortName(record.queue), attempt: 1, body, text };
}

/**
 * Releases a message that has no ledger entry. A dedup record under the task name records that it
 * was published.
 */
async function releaseTask(parts: Releasing, task: ReadTask): Promise<Released> {
  const { once, payloads, publisher } = parts;
  const { body } = task;
  if (body && body.scheduledForMs < body.dueAtMs) {
    try {
      return { kind: 'hop', hop: await createNextHopTask(parts, body) };
    } catch (error) {
      return once(task.id, () => deadLettered(parts, task, error));
    }
  }
  let message: OutgoingMessage | undefined;
  const end = await once(task.id, async (): Promise<Released> => {
    try {
      if (!body) throw task.error;
      message = messageToRelease(await unpack(payloads, body));
      const [messageId = ''] = await publisher.publish(body.target ?? parts.finalTopic, [message]);
      parts.published(body.dueAtMs);
      return { kind: 'published', messageId };
    } catch (error) {
      return deadLettered(parts, task, error, message);
    }
  });
  if (body && 'payload' in body && hasLeft(end, message)) await removePayload(parts, body.payload);
  return end;
}

const busy = () => new ToolkitError('IN_PROGRESS', 'another dispatch is releasing the message');

/** A dead letter holds its message if that could be read, and otherwise refers to the payload. */
const hasLeft = ({ kind }: Released, message: OutgoingMessage | undefined): boolean =>
  kind === 'published' || (kind === 'deadLettered' && message !== undefined);

/** Removes an unreferenced payload. If that fails, its TTL removes it. */
const removePayload = ({ payloads, log }: Releasing, payload: PayloadRef): Promise<void> =>
  payloads.remove(payload).catch(logFailure(log, 'warn', 'payload not removed'));

/**
 * Releases a ledger entry (protocol 5.4). The run claims the entry by changing `pending` to
 * `releasing` (R1), publishes the message (R2), and marks the entry `fired`, or `pending` for the
 * next occurrence (R3). If either write conflicts, another dispatch took the entry or a call
 * cancelled or replaced it, and the loop decides again from the stored state.
 */
async function releaseEntry(
  parts: Releasing,
  task: ReadTask,
  body: TaskBody,
  ref: LedgerRef,
): Promise<Released> {
  const { scheduler, system, leaseMs } = parts;
  const dispatched = {
    ...ref,
    hasMoreHops: body.scheduledForMs < body.dueAtMs,
    runId: system.randomId(),
    leaseMs,
  };
  // Reading first costs one call more than claiming with a version stored in the task. In return,
  // the task of a cancelled, replaced or published entry ends without a write, and a task that is
  // retried for days sees the current state.
  for (let current = await getEntry(parts, ref.id); ;) {
    const decision = decideRelease(current, dispatched);
    switch (decision.kind) {
      case 'missing': {
        refuseOtherLedger(body.ledgerLocation, scheduler.ledgerLocation);
        const error = new ToolkitError(
          'LEDGER_MISSING',
          `the ledger has no entry for the task of generation ${ref.generation}`,
        );
        // Deduplicate by task name, because there is no entry to record completion.
        return parts.once(task.id, () => deadLettered(parts, task, error));
      }
      case 'busy':
        throw busy();
      case 'ended':
        // The cancelling process may have crashed before publishing the tombstone.
        await publishPendingTombstones(parts, decision.record.owed);
        return { kind: 'ended' };
      case 'rearm':
        await createEntryTask(scheduler, decision.record);
        return { kind: 'ended' };
      case 'hop':
        // A waiting task may be the next hop of this same generation, and that hop is being
        // released.
        if (current && !awaitsTask(current, 0)) throw busy();
        // Each hop gets a new generation, so a repair can derive the task name from the entry
        // whatever the hop length.
        if (current && (await rearm(parts, current))) return { kind: 'hop', hop: 1 };
        current = await getEntry(parts, ref.id);
        break;
      case 'claim': {
        const { record } = decision;
        const put = await putEntry(parts, record, versionOrAbsent(current));
        const end =
          put.kind === 'outdated'
            ? put
            : await publishEntry(parts, () => task, {
                ...put,
                record,
                nowMs: current?.nowMs ?? 0,
                backOffMs: backOffAfter(current?.record ?? record),
              });
        if (end.kind !== 'outdated') return end;
        current = end.current;
      }
    }
  }
}

/**
 * An entry that is in another database is not lost, so its task is retried until the settings
 * agree.
 * @throws INVALID_SETTINGS
 */
function refuseOtherLedger(ofTask: string | undefined, own: string | undefined): void {
  if (ofTask === undefined || own === undefined || ofTask === own) return;
  throw invalid(
    `the task's entry is in ${JSON.stringify(ofTask)} (project/database/prefix), and this release reads ${JSON.stringify(own)}: ` +
      'give the publisher and the release service the same FIRESTORE_DATABASE and COLLECTION_PREFIX, or on Postgres the same schema',
  );
}

/** `sentAtMs`: the monotonic time before the claim was written. `nowMs`: the store's time. */
type ClaimedEntry = {
  readonly record: DelayRecord;
  readonly version: Version;
  readonly sentAtMs: number;
  readonly nowMs: number;
  /** The wait after a failure. */
  readonly backOffMs: number;
};
/** Another run holds the entry now. */
type Outdated = { readonly kind: 'outdated'; readonly current: Stored<DelayRecord> | undefined };

/** Publishes the message of a claimed entry (R2) and records the result (R3). */
async function publishEntry(
  parts: Releasing,
  task: () => ReadTask,
  claim: ClaimedEntry,
): Promise<Released | Outdated> {
  const { payloads, publisher, scheduler, system, log } = parts;
  const { record, nowMs } = claim;
  let message: OutgoingMessage | undefined;
  let nextDueAtMs: number | undefined;
  let end: Released;
  try {
    await publishPendingTombstones(parts, record.owed);
    message = messageToRelease(await unpack(payloads, packedOf(record)), {
      [attribute.key]: keyAtRelease(record),
    });
    // Do this before the publish. After the publish, only the write of the entry may fail.
    const next = nextOccurrence(parts, record, nowMs);
    if (record.payload && next !== undefined)
      await keepLonger(payloads, record.payload, keepMsUntil(next, nowMs));
    nextDueAtMs = next;
    // A process that was frozen for the whole lease may have been overtaken by another dispatch,
    // which has published the message.
    if (system.clock.monotonicMs() >= claim.sentAtMs + record.leaseMs)
      return { kind: 'outdated', current: await getEntry(parts, record.id) };
    const [messageId = ''] = await publisher.publish(record.target, [message]);
    // If a message was already due when it was scheduled, its lateness counts from the scheduling
    // time.
    parts.published(Math.max(record.dueAtMs, record.instr.publishTimeMs));
    end = { kind: 'published', messageId };
  } catch (error) {
    try {
      finalVerdictOf(error);
      const owed = tombstonesOf(record, 'deadLetter', message ?? record.message);
      await publishPendingTombstones(parts, owed);
      end = await deadLettered(parts, task(), error, message);
    } catch (failure) {
      // A denied process keeps no other from the entry.
      const leaseMs = lacksRole(failure) ? 0 : claim.backOffMs;
      await putOwn(parts, claim, (own) =>
        freed(own, { failure: releaseFailureOf(failure), leaseMs }),
      ).catch(
        logFailure(log, 'warn', 'entry not freed; its lease will end', { delayId: record.id }),
      );
      throw failure;
    }
  }
  const messageId = end.kind === 'published' ? end.messageId : '';
  const put = await putOwn(parts, claim, (own) =>
    own.recurrence && nextDueAtMs !== undefined
      ? { ...recurring(own, messageId, nextDueAtMs), queue: nextQueueOf(parts, own) }
      : fired(own, messageId),
  );
  if (put.kind === 'outdated') {
    // A restore may have removed the entry since the claim. Deciding again would publish a
    // tombstone, which could overtake the message. A schedule still needs its dead letter.
    const isRemoved = put.current?.record.incarnation !== record.incarnation;
    return isRemoved && !record.recurrence ? end : put;
  }
  if (put.record.state === 'pending') await createEntryTask(scheduler, put.record);
  else if (record.payload && hasLeft(end, message)) await removePayload(parts, record.payload);
  return end;
}

/**
 * The release error as stored in an entry. It has no source location, because no user code has run.
 */
function releaseFailureOf(error: unknown): Failure {
  const { name, code, causes = [] } = keptFailureOf(error);
  return {
    name,
    code,
    place: '',
    causes: causes.map((cause) => grpcNames[Number(cause)] ?? cause),
  };
}

/**
 * Updates the entry that this run holds. A cancellation that ends the recurrence leaves the lease
 * intact, so the change is reapplied on top of it.
 */
async function putOwn(
  parts: Releasing,
  { record, version }: ClaimedEntry,
  changed: (own: DelayRecord) => DelayRecord,
): Promise<{ readonly kind: 'applied'; readonly record: DelayRecord } | Outdated> {
  for (let own = { record, version }; ;) {
    const write = changed(own.record);
    const put = await putEntry(parts, write, own.version);
    if (put.kind === 'applied') return { kind: 'applied', record: write };
    if (put.current?.record.runId !== record.runId) return put;
    own = put.current;
  }
}

/** The next occurrence after both the current due time and now. Missed occurrences are skipped. */
function nextOccurrence(
  { calendar, log }: Releasing,
  { recurrence, id, dueAtMs }: DelayRecord,
  nowMs: number,
): number | undefined {
  if (!recurrence) return undefined;
  try {
    const next = calendar.next(recurrence, Math.max(dueAtMs, nowMs), dueAtMs);
    if (next === undefined) log.info({ delayId: id }, 'the recurrence has no further occurrence');
    return next;
  } catch (error) {
    log.error({ delayId: id, reason: textOf(error) }, 'the recurrence cannot be read any more');
    return undefined;
  }
}
