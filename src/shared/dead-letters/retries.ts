import {
  ack,
  anySignal,
  type DeadLetter,
  deadLetter,
  failureBehind,
  lazyContext,
  nack,
  type Verdict,
  type VerdictHandler,
} from '../core/delivery.ts';
import { startDueWork } from '../core/due-work.ts';
import { textOf } from '../core/errors.ts';
import { Lease } from '../core/lease.ts';
import { attribute, traceIdOf } from '../core/message.ts';
import type { RecordStore, SweepPlaces } from '../core/ports.ts';
import { refuseUnreadable, settledGet, settledPut } from '../core/records.ts';
import { markingGivenUp } from '../dedup/given-up.ts';
import { decideRedrive, decideResend } from '../dedup/redrive.ts';
import { evidenceOf } from '../redrive/parse.ts';
import { withoutSequence } from '../redrive/restore.ts';
import { asOriginal } from './copies.ts';
import { afterRetry, decideStart } from './decide.ts';
import { extendBody, loadMessage } from './messages.ts';
import type { DeadLetterParts } from './parts.ts';
import { dedupIdOf, runsOf } from './record.ts';
import type { DeadLetterRecord, RetryOwner } from './store.ts';

export type RetryParts = DeadLetterParts & {
  readonly owner: RetryOwner;
  /** The consumer's layers. */
  readonly handle: VerdictHandler;
  readonly places: SweepPlaces;
  readonly leaseMs: number;
  /** After this time the lease of a handler that hangs is no longer renewed. */
  readonly maxRunMs: number;
};

export type RunningRetries = {
  /** Starts a retry that this process has just requested, without waiting for the store to report it. */
  offer(id: string): void;
  /** Starts no more retries. Those that are running end with their transport. */
  stop(): Promise<void>;
};

const pageSize = 50;
/** The store reports each change, so this only covers a report that was lost. */
const pollMs = 3_600_000;

/** Runs the requested dead-letter retries of one consumer and subscription, each under a lease and in a concurrency slot. */
export function startRetries(parts: RetryParts): RunningRetries {
  const { store, owner, places, system, log } = parts;
  const { clock } = system;
  const stopped = Promise.withResolvers<false>();
  let isStopped = false;
  /** Retries waiting for a concurrency slot or a claim. Each promise resolves to whether its record changed. */
  const starting = new Map<string, Promise<boolean>>();

  const start = (id: string): Promise<boolean> => {
    const known = starting.get(id);
    if (known !== undefined) return known;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    starting.set(id, promise);
    void promise.then(() => starting.delete(id));
    places
      .inPlace(async () => {
        const claimed = isStopped ? false : await claim(parts, id);
        resolve(claimed !== false);
        if (claimed instanceof Lease) await run(parts, id, claimed);
      })
      .catch(reportInterrupted(parts, id))
      .finally(() => resolve(false));
    return promise;
  };

  const work = startDueWork({
    name: `the dead-letter retries of ${owner.subscription}`,
    async pass() {
      const ids = await store.due(owner, clock.nowMs(), pageSize);
      // Hung handlers may never free a concurrency slot.
      return Promise.race([stopped.promise, Promise.all(ids.map(start)).then((changed) => changed.includes(true))]);
    },
    // Watch without a lower bound, because due times use the store's clock, which may lag the local clock.
    watch: (_, onNext, onError) => store.watch(owner, onNext, onError),
    pollMs: () => pollMs,
    clock,
    log,
  });

  return {
    offer: (id) => void start(id),
    stop() {
      isStopped = true;
      stopped.resolve(false);
      return work.stop();
    },
  };
}

/** Runs the retries that are due, for a process that has CPU only within requests. @returns how many ran @throws STORE_UNAVAILABLE */
export async function runDueDeadLetterRetries(parts: RetryParts, mayBegin: () => boolean): Promise<number> {
  let count = 0;
  const work = async (id: string) => {
    const claimed = await claim(parts, id);
    if (!(claimed instanceof Lease)) return;
    count += 1;
    await run(parts, id, claimed);
  };
  for (let isLeft = true; isLeft && mayBegin(); ) {
    const [ids, before] = [await parts.store.due(parts.owner, parts.system.clock.nowMs(), pageSize), count];
    await Promise.all(ids.map((id) => parts.places.inPlace(() => work(id)).catch(reportInterrupted(parts, id))));
    isLeft = ids.length === pageSize && count > before;
  }
  return count;
}

/** When the earliest retry is due, of those within the horizon. @throws STORE_UNAVAILABLE */
export async function nextDeadLetterRetryAtMs(parts: Omit<RetryParts, 'places'>, horizonMs: number): Promise<number | undefined> {
  const [id] = await parts.store.due(parts.owner, parts.system.clock.nowMs() + horizonMs, 1);
  return id === undefined ? undefined : ((await settledGet(parts, id))?.record.dueAtMs ?? 0);
}

const reportInterrupted =
  ({ log, owner }: RetryParts, id: string) =>
  (error: unknown) =>
    log.warn({ id, ...owner, reason: textOf(error) }, 'retry of a dead letter interrupted; it will be restarted');

/** @returns the lease; or, if the retry is not to run here, whether its record was changed */
async function claim(parts: RetryParts, id: string): Promise<Lease<DeadLetterRecord> | boolean> {
  const { store, system, leaseMs, log } = parts;
  const current = await settledGet(parts, id);
  if (!current) return false;
  refuseUnreadable(current.record, `the dead letter ${id}`);
  const record = decideStart(current, system.randomId(), leaseMs, system.clock.nowMs());
  if (!record) return false;
  const put = await settledPut(parts, id, record, current.version, record.keepMs);
  if (put.kind === 'lost') return true;
  if (record.state === 'dead') {
    reportDeadAgain(parts, id, record);
    return true;
  }
  // Each renewal moves the due time, so other processes look again only when the lease may have run out.
  const renewing: RecordStore<DeadLetterRecord> = {
    get: (key) => store.get(key),
    put: (key, next, ...rest) => store.put(key, next.runId === '' ? next : { ...next, dueAtMs: system.clock.nowMs() + leaseMs }, ...rest),
  };
  return new Lease(
    { ...parts, store: renewing },
    log,
    { key: id, record, ...put, keepMs: record.keepMs },
    { runMs: parts.maxRunMs, over: () => log.error({ id, key: record.key }, 'retry takes too long; another process may start it') },
  );
}

async function run(parts: RetryParts, id: string, lease: Lease<DeadLetterRecord>): Promise<void> {
  const record = lease.record();
  try {
    const signal = () => anySignal(parts.places.signal, lease.signal());
    const verdict = await verdictOfRetry(parts, record, signal);
    const failure = failureBehind(verdict) ?? (verdict.kind === 'deadLetter' ? (await runsOf(parts, record))?.failure : undefined);
    const nowMs = parts.system.clock.nowMs();
    const last = afterRetry(record, verdict, failure, nowMs);
    const keepMs = last.keepMs + (last.state === 'retrying' ? Math.max(last.dueAtMs - nowMs, 0) : 0);
    if (last.state !== 'closed') await extendBody(parts.payloads, { ...record, keepMs });
    const end = () => lease.end(({ rev }) => ({ ...last, rev }), keepMs);
    const ending = last.state === 'dead' ? markingGivenUp({ ...parts, store: parts.records }, async () => dedupIdOf(record), end) : end();
    if ((await ending) === 'lost') return;
    if (last.state === 'dead') reportDeadAgain(parts, id, last);
    if (last.state === 'closed') parts.log.info({ id, ...parts.owner, key: record.key, result: verdict.reason }, 'retry succeeded');
  } finally {
    await lease.drop();
  }
}

async function verdictOfRetry(parts: RetryParts, record: DeadLetterRecord, signal: () => AbortSignal): Promise<Verdict> {
  const loaded = record.message && (await loadMessage(parts.payloads, record.message));
  if (!loaded?.isWhole) return deadLetter('payloadMissing', 'its body is no longer stored');
  const message = asOriginal(record, loaded.message);
  if (record.stream !== '' && message.attributes[attribute.tombstone] !== undefined) return ack('tombstone');
  const unnumbered = { ...message, attributes: withoutSequence(message).attributes };
  // Protection: a retried dead letter gets a new attempt.
  const attempt = async (key = record.key) =>
    (await freeKey(parts, { ...record, key })) ??
    parts.handle(unnumbered, lazyContext(signal, { original: message, ...(record.round > 0 && { round: record.round }) }));
  const verdict = await attempt();
  // A stream stores a dead letter before it commits the last attempt, so that commit may land after the reset. An imported dead letter
  // lacks the key that its consumer derives.
  return verdict.kind === 'deadLetter' && isExhausted(verdict) ? attempt(verdict.key) : verdict;
}

/** Whether dedup found the attempts used up, and so did not call the handler. Only then does such a dead letter carry evidence. */
const isExhausted = (verdict: DeadLetter): boolean =>
  verdict.reason === 'attempts' && evidenceOf(verdict.reason, verdict.detail) !== undefined;

/** Resets the attempts of the message's key; after a conflict, lets it run in place of what is done. @returns why it cannot run now, if so */
async function freeKey(parts: RetryParts, record: DeadLetterRecord): Promise<Verdict | undefined> {
  const keyParts = { ...parts, store: parts.records };
  const id = dedupIdOf(record);
  const { fingerprint } = evidenceOf(record.reason, record.detail) ?? {};
  for (let current = await settledGet(keyParts, id); ; ) {
    const runId = parts.system.randomId();
    const decision = fingerprint ? decideRedrive(current, { fingerprint, runId, as: 'accept-new' }) : decideResend(current, runId);
    if (decision.kind === 'busy') return nack('inProgress', decision.retryAfterMs);
    if (decision.kind !== 'write') return undefined;
    const put = await settledPut(keyParts, id, decision.write, current?.version ?? 'absent', decision.write.ttlMs);
    if (put.kind === 'applied') return undefined;
    ({ current } = put);
  }
}

function reportDeadAgain({ log, meter }: RetryParts, id: string, { consumer, key, reason, detail, message }: DeadLetterRecord): void {
  meter.record('ptk.dead_letters', { consumer, reason });
  const traceId = message ? traceIdOf({ attributes: JSON.parse(message.attributes) }) : undefined;
  log.warn({ id, key, messageId: message?.messageId, traceId, reason, detail }, 'dead letter');
}
