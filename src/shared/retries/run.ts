import { anySignal, type Context, deadLetter, lazyContext, nack, type Verdict } from '../core/delivery.ts';
import { textOf } from '../core/errors.ts';
import { Lease } from '../core/lease.ts';
import { type Message, traceIdOf } from '../core/message.ts';
import type { DeadLetters, RecordStore, Stored } from '../core/ports.ts';
import { refuseUnreadable, settledGet, settledPut } from '../core/records.ts';
import { extendBody, loadMessage } from '../dead-letters/messages.ts';
import { isHeld, queuedDueAtMs, rescheduled } from './decide.ts';
import { bodyKeepMs, type WaitParts } from './parts.ts';
import type { RetryRecord } from './store.ts';

export type RunParts = WaitParts & {
  /** The consumer's layers. @param agedFromMs see `RetryRecord` */
  readonly handle: (message: Message, context: Context, agedFromMs: number) => Promise<Verdict>;
  /** Runs the parked messages of a stream. */
  readonly sweep: (stream: string) => Promise<unknown>;
  readonly deadLetters: DeadLetters;
  readonly signal: AbortSignal;
  readonly leaseMs: number;
  /** After this time the lease of a handler that hangs is no longer renewed. */
  readonly maxRunMs: number;
};

/** What follows a run: the record's next due time, or the next message of its queue. */
export type RunEnd = { readonly dueAtMs?: number; readonly next?: string | undefined };

/** The work for a record that this process has claimed; or, if there is none, whether the record was changed. */
export type Claimed = (() => Promise<RunEnd>) | boolean;

/**
 * Claims a record that is due, or a queued message whose turn has come.
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function claim(parts: RunParts, id: string): Promise<Claimed> {
  const { store, system, leaseMs, log } = parts;
  for (let current = await settledGet(parts, id); current; ) {
    const { record, version, nowMs } = current;
    refuseUnreadable(record, `the retry ${id}`);
    const isDue = record.dueAtMs <= nowMs;
    if (isHeld(current) || !(isDue || record.isQueued)) return false;
    // A timer that is lost in a crash is covered by the sweep. A deletion whose response was lost looks like another process's, so both sweep.
    if (!record.message) return store.remove(id, version).then(() => () => parts.sweep(record.stream).then(() => ({})));
    const first = record.queue === '' ? undefined : await store.endOf(record.queue, 'first');
    if (first && first.id !== id) return isDue && postponed(parts, id, current, queuedDueAtMs(first.record, nowMs));
    const runId = system.randomId();
    const claimed = { ...record, rev: record.rev + 1, runId, leaseMs, isQueued: false, dueAtMs: Math.ceil(nowMs + leaseMs) };
    const put = await settledPut(parts, id, claimed, version, 'forever');
    if (put.kind === 'lost') {
      if (!put.current?.record.isQueued) return true;
      ({ current } = put);
      continue;
    }
    // Each renewal moves the due time, so other processes look again only when the lease may have run out.
    const renewing: RecordStore<RetryRecord> = {
      get: (key) => store.get(key),
      put: (key, next, ...rest) =>
        store.put(key, next.runId === '' ? next : { ...next, dueAtMs: Math.ceil(store.nowMs() + leaseMs) }, ...rest),
    };
    const longest = { runMs: parts.maxRunMs, over: () => log.error({ id }, 'retry takes too long; another process may start it') };
    const lease = new Lease({ ...parts, store: renewing }, log, { key: id, record: claimed, ...put, keepMs: 'forever' }, longest);
    return () => run(parts, id, lease).finally(() => lease.drop());
  }
  return false;
}

async function postponed(parts: RunParts, id: string, { record, version, nowMs }: Stored<RetryRecord>, dueAtMs: number): Promise<true> {
  await extendBody(parts.payloads, { ...record, keepMs: bodyKeepMs(dueAtMs, nowMs) });
  const next = { ...record, rev: record.rev + 1, runId: '', opId: parts.system.randomId(), isQueued: true, dueAtMs: Math.ceil(dueAtMs) };
  await settledPut(parts, id, next, version, 'forever');
  return true;
}

async function run(parts: RunParts, id: string, lease: Lease<RetryRecord>): Promise<RunEnd> {
  const { store, system, payloads } = parts;
  const record = lease.record();
  const verdict = await verdictOfRun(parts, record, () => anySignal(parts.signal, lease.signal()));
  if (verdict.kind === 'nack') {
    const schedule = rescheduled(record, verdict, store.nowMs(), system.random());
    await extendBody(payloads, { ...record, keepMs: bodyKeepMs(schedule.dueAtMs, store.nowMs()) });
    await lease.end((held) => ({ ...held, ...schedule, runId: '', opId: held.runId }), 'forever');
    return schedule;
  }
  await lease.drop();
  // The message is finished, whichever process holds its record by now.
  for (let current = await settledGet(parts, id); current && !(await store.remove(id, current.version)); )
    current = await settledGet(parts, id);
  return { next: record.queue === '' ? undefined : (await store.endOf(record.queue, 'first'))?.id };
}

/** A dead letter has been written when this resolves. */
async function verdictOfRun(parts: RunParts, record: RetryRecord, signal: () => AbortSignal): Promise<Verdict> {
  if (!record.message) throw new Error('the retry has no message');
  const { message, isWhole } = await loadMessage(parts.payloads, record.message);
  const verdict = isWhole
    ? await parts.handle(message, lazyContext(signal, { failures: record.failures }), record.agedFromMs)
    : deadLetter('payloadMissing', 'its body is no longer stored');
  if (verdict.kind !== 'deadLetter') return verdict;
  const about = { messageId: message.messageId, traceId: traceIdOf(message) };
  try {
    await parts.deadLetters.publish(message, verdict);
  } catch (error) {
    parts.log.error({ ...about, reason: textOf(error) }, 'dead letter not published');
    return nack('storeUnavailable');
  }
  parts.log.warn({ ...about, reason: verdict.reason, detail: verdict.detail }, 'dead letter');
  return verdict;
}
