import type { Context, DeliveryContext, Handler, LayerParts, Verdict, VerdictHandler } from '../core/delivery.ts';
import { ack, anySignal, lazyContext, nack, neverThrowing, telemetry, verdictOf, verdictOfError, waitOf } from '../core/delivery.ts';
import { errorCodeOf, failureOf, keptFailureOf, malformed, textOf } from '../core/errors.ts';
import { checkHandler, checkParts } from '../core/guards.ts';
import { hasLostLease } from '../core/lease.ts';
import type { KeyOf, Message } from '../core/message.ts';
import {
  attribute,
  callUserFunction,
  dataFingerprintOf,
  dedupKeyOf,
  fingerprintOf,
  hash,
  isTombstone,
  originIdOf,
  senderOf,
  sequenceRefOf,
  traceIdOf,
} from '../core/message.ts';
import { type Options, readOptions } from '../core/options.ts';
import type { RecordStore, System } from '../core/ports.ts';
import { meteredStore } from '../core/records.ts';
import { decideRetry, type RetryPolicy } from '../core/retry-policy.ts';
import type { Claim, DedupRecord, Retrying } from './decide.ts';
import { dedupOptions } from './options.ts';
import type { Delivery } from './outcomes.ts';
import { duplicateOf, isSameNumber, keptResult, numberPassedOn, type OutcomeParts, type Replay, verdictOfOutcome } from './outcomes.ts';
import { type RunEnd, retryingAfter } from './retrying.ts';
import type { Effects, HeldKey, KeyedWork, RetryFacts, RunOutcome, StandIn, WorkEnd } from './run.ts';
import { createClaims, createRunner } from './run.ts';
import { createSenderKeys } from './senders.ts';

/** The rules that identify a message and its duplicates. */
export type KeyRules = {
  readonly keyOf?: KeyOf;
  /** Returns the content that messages with the same key must share. Only a digest is stored. Defaults to the exact bytes of the data. */
  readonly fingerprintOf?: (message: Message) => string;
  /**
   * Returns the fingerprints under your previous rules, so that handled messages remain duplicates after you change `fingerprintOf`.
   * Defaults to the rule of version 0.1.0: data plus user attributes. Called only if the stored fingerprint differs.
   */
  readonly formerFingerprintsOf?: (message: Message) => readonly string[];
};

export type DedupParts = LayerParts &
  Effects &
  RetryFacts &
  KeyRules & {
    readonly store: RecordStore<DedupRecord>;
    /** What to do if `keyOf` throws KEY_MISSING: `deadLetter` (default), or `run` the handler without deduplication and log a warning. */
    readonly onMissingKey?: 'deadLetter' | 'run';
    /**
     * What to do while the store is unavailable. `closed` (default) runs no handlers. `open` waits up to 3 s for the store, then runs the
     * handler without deduplication and records a metric.
     */
    readonly onOutage?: 'closed' | 'open';
    /** Shadow mode: runs every message, and counts those that deduplication would have stopped. Defaults to false. */
    readonly shadow?: boolean;
    /** Called for each duplicate with the first run's result. Results are stored only if this is set. */
    readonly replay?: Replay;
    readonly tombstones?: NonNullable<OutcomeParts['tombstones']>;
    /** The back-off and attempt limit for messages outside a stream. */
    readonly retry?: RetryPolicy | undefined;
    readonly options?: Partial<Options<typeof dedupOptions>>;
  };

/** The minimum ack deadline is 10 s. This leaves time for the handler even if both the claim and the final write time out. */
const openTimeoutMs = 3_000;

type Begun = Delivery & { readonly standIn?: StandIn; handling?: Promise<WorkEnd<Verdict>> | undefined };

/** A stream's state for the sequence number that it is running. */
export type StreamTurn = {
  /** When the first attempt started. */
  readonly sinceMs: number;
  /** Set only for the first attempt. */
  readonly standIn: StandIn | undefined;
  /** How much longer a run without a dedup record may still be active. */
  readonly busyMs: number;
};

/** How a fifo layer calls dedup so that its cursor can replace the dedup record. No user code may run between the two: it could fail after dedup. */
export type StreamDedup = { readonly consumer: string; inTurn(turn: StreamTurn): VerdictHandler };

/** What a fifo layer needs to tell a duplicate from a conflict. */
export type DedupView = {
  readonly rules: KeyRules & { readonly consumer: string };
  readonly store?: Pick<RecordStore<DedupRecord>, 'get'>;
};

/** Lets `createFifo` recognise a handler of `createDedup` where users write `fifo(dedup(handle))`. The runtime uses `createDedupFifo` instead. */
export const streamDedups = new WeakMap<Handler, DedupView & { readonly inStream: StreamDedup | undefined }>();

/** Whether the message comes directly from a publisher that assigns each key only one sequence number. */
export const isNumberedOnce = ({ attributes }: Message, key: string): boolean =>
  attributes[attribute.numberedOnce] === 'true' && attributes[attribute.key] === key && attributes[attribute.originId] === undefined;

/**
 * Creates a layer that runs a handler once per message (protocol 1). It claims the message's key in the store, runs the handler and records
 * the outcome before the ack. A duplicate of a finished message is acked without running. A duplicate of a running message waits if the run
 * is in this process, and is nacked otherwise. If the handler fails, the key is released for the next delivery.
 *
 * ```ts
 * const dedup = createDedup({ consumer: 'billing', store: firestoreRecordStore(db, system.clock, 'ptk-dedup'), system, log });
 * const handle = dedup(async (message) => charge(JSON.parse(message.data.toString())));
 * ```
 *
 * @throws INVALID_SETTINGS at creation, never while handling messages
 */
export function createDedup(parts: DedupParts): (handle: Handler) => VerdictHandler {
  const layerOf = createDedupLayer(parts);
  return (handle) => {
    const { handler, inStream } = layerOf(handle);
    streamDedups.set(handler, { rules: parts, store: parts.store, inStream });
    return handler;
  };
}

/** `createDedup`, which also returns `inStream` where a cursor may replace the records. */
export function createDedupLayer(parts: DedupParts): (handle: Handler) => { handler: VerdictHandler; inStream?: StreamDedup } {
  checkParts('createDedup', parts, { store: 'records', system: 'system', log: 'log' });
  const { system, log, consumer, replay, tombstones, shadow = false } = parts;
  const { maxResultBytes, maxRunMs, storeTimeoutMs: givenTimeoutMs, ...options } = readOptions(dedupOptions, parts.options);
  const storeTimeoutMs = shadow || parts.onOutage === 'open' ? Math.min(givenTimeoutMs, openTimeoutMs) : givenTimeoutMs;
  const watched = telemetry(parts);
  const { count } = watched;
  const outcomeParts: OutcomeParts = { consumer, telemetry: watched, maxResultBytes, replay, tombstones };
  const store = meteredStore(parts.store, parts.meter, system);
  // Shadow mode stops no messages, so `reconcile` is not called either.
  const claimOf = createClaims({ ...parts, ...(shadow && { effects: 'internal' }) }, options);

  const senders = createSenderKeys({ store, system, storeTimeoutMs }, claimOf);

  /** These need a record of a run that died, or of its result. */
  const needsRecords = shadow || replay !== undefined || parts.effects === 'external' || options.maxAttempts > 0;

  /** A first attempt may leave no record, so the fences of all attempts start from the stream's timestamp, regardless of local clocks. */
  const withTurn = (delivery: Begun, { sinceMs, standIn }: StreamTurn): Begun => {
    const { message, claim } = delivery;
    if (!standIn) return { ...delivery, claim: { ...claim, seenAtMs: Math.max(claim.seenAtMs, sinceMs + 1) } };
    return isNumberedOnce(message, claim.key) ? { ...delivery, standIn, claim: { ...claim, seenAtMs: sinceMs } } : delivery;
  };

  const deliverWithoutKey = async (handle: Handler, message: Message, context: Context, error: unknown): Promise<Verdict> => {
    if (errorCodeOf(error) !== 'KEY_MISSING' || parts.onMissingKey !== 'run') throw error;
    count('ptk.dedup.unguarded', { reason: 'key missing' });
    log.warn({ messageId: message.messageId, traceId: traceIdOf(message), reason: textOf(error) }, 'run without dedup');
    return (await unclaimed(handle, message, context)).value;
  };

  /** A stream that counts the attempts also stores the retry delays. */
  const afterFailure = (error: unknown, context: Context, attempt: number): WorkEnd<Verdict> => {
    const value = decideRetry(isCountedOutside(context) ? undefined : parts.retry, verdictOfError(error), attempt, system.random());
    return { value, state: 'failed', result: null, failure: keptFailureOf(error), wait: ownWaitOf(value, context) };
  };
  const unclaimed = async (handle: Handler, message: Message, context: Context): Promise<Pick<WorkEnd<Verdict>, 'value'>> => {
    const attempt = attemptOf(context, 1);
    try {
      return { value: verdictOf(await handle(message, { ...context, attempt })) };
    } catch (error) {
      log.warn({ messageId: message.messageId, traceId: traceIdOf(message), ...failureOf(error) }, 'handler failed');
      return afterFailure(error, context, attempt);
    }
  };

  return (handle) => {
    checkHandler('dedup', handle, true);

    /** Throwing counts as a failed attempt; returning a nack does not. */
    const handled = async (delivery: Begun, held?: HeldKey, effectKey = delivery.claim.key): Promise<WorkEnd<Verdict>> => {
      const { message, context, claim } = delivery;
      // The stream's lease may have expired while the key was being claimed. With `standIn`, only a sender is recorded.
      const hasCalledStore = !delivery.standIn || attribute.sender in message.attributes;
      if (isCountedOutside(context) && hasCalledStore && hasLostLease(context.signal))
        return { value: nack('inProgress'), state: 'released', result: null };
      const { checkOnly, original }: DeliveryContext = context;
      const signal = () => (held ? anySignal(context.signal, held.signal()) : context.signal);
      const attempt = attemptOf(context, held?.record().attempts ?? 1);
      const noted = async (end: WorkEnd<Verdict>): Promise<WorkEnd<Verdict>> => {
        const hasFailed = end.failure !== undefined;
        return held ? { ...end, retrying: await nextAttemptOf(parts, delivery, { verdict: end.value, attempt, hasFailed }) } : end;
      };
      try {
        const returned = await handle(
          message,
          lazyContext(signal, {
            ...(checkOnly && { checkOnly }),
            ...(original && { original }),
            idempotencyKey: effectKey,
            fence: held ? held.fence : context.fence,
            attempt,
          }),
        );
        const value = verdictOf(returned);
        if (value.kind !== 'ack') return await noted({ value, state: 'released', result: null, wait: ownWaitOf(value, context) });
        count('ptk.dedup.handled', { outcome: 'processed' });
        return { value, state: 'done', result: replay && returned !== value ? keptResult(outcomeParts, returned, claim) : null };
      } catch (error) {
        count('ptk.dedup.handled', { outcome: 'failed' });
        log.warn({ ...about(delivery), ...failureOf(error) }, 'handler failed');
        return noted(afterFailure(error, context, attempt));
      }
    };
    /** Runs the handler at most once per delivery, with or without a claim. */
    const handledOnce = (delivery: Begun, held?: HeldKey, effectKey?: string) => {
      delivery.handling ??= handled(delivery, held, effectKey);
      return delivery.handling;
    };
    const runUnderKey = createRunner({ ...parts, store, telemetry: watched, storeTimeoutMs, maxRunMs }, handledOnce);

    /** @throws the store's error, unless the options let the handler run anyway */
    const runWithoutStore = async (delivery: Begun, error: unknown): Promise<Verdict> => {
      if (!shadow && (parts.onOutage !== 'open' || errorCodeOf(error) !== 'STORE_UNAVAILABLE')) throw error;
      count('ptk.dedup.unguarded', { reason: 'outage' });
      log.warn({ ...about(delivery), reason: textOf(error) }, 'run without dedup');
      return (await handledOnce(delivery)).value;
    };

    const deliver = async (delivery: Begun): Promise<Verdict> => {
      let outcome: RunOutcome<Verdict>;
      try {
        outcome = await runUnderKey(delivery);
      } catch (error) {
        return runWithoutStore(delivery, error);
      }
      if (outcome.kind === 'ended' && outcome.ended.value.kind === 'ack') return outcome.ended.value;
      if (!shadow || outcome.kind === 'waiting') return verdictOfOutcome(outcomeParts, outcome, delivery);
      if (outcome.kind !== 'ended') {
        count('ptk.dedup.shadowed', { reason: outcome.kind });
        log.info({ ...about(delivery), reason: outcome.kind }, 'would not have run');
      }
      return (await handledOnce(delivery)).value;
    };

    const deliverOrJoin = createJoining(outcomeParts, system, maxRunMs, deliver);
    const judge = (message: Message, context: Context, turn?: StreamTurn) => {
      if (isTombstone(message)) return Promise.resolve(ack('tombstone'));
      if (turn && turn.busyMs > 0) return Promise.resolve(nack('inProgress', turn.busyMs));
      let work: KeyedWork;
      try {
        work = claimedBy(message, parts, (context as DeliveryContext).original);
      } catch (error) {
        return deliverWithoutKey(handle, message, context, error);
      }
      const deliveryOf = (keyed: KeyedWork): Begun => {
        const { documentId, keyHash, claim } = claimOf(keyed, context.round);
        return { documentId, keyHash, claim: limitedBy(parts.retry, claim, context), message, context, handling: undefined };
      };
      const begin = (keyed: KeyedWork) => {
        const delivery = deliveryOf(keyed);
        return shadow ? deliver(delivery) : deliverOrJoin(turn ? withTurn(delivery, turn) : delivery);
      };
      if (senderOf(message, work.key) === undefined) return begin(work);
      return senders.resolve(message, work).then(begin, (error: unknown) => runWithoutStore(deliveryOf(work), error));
    };
    const judged = neverThrowing(log, judge);
    const inTurn = (turn: StreamTurn) => neverThrowing(log, (message, context) => judge(message, context, turn));
    if (!tombstones) return { handler: judged, ...(!needsRecords && { inStream: { consumer, inTurn } }) };
    return { handler: neverThrowing(log, async (message, context) => numberPassedOn(tombstones, message, await judged(message, context))) };
  };
}

const isCountedOutside = (context: Context): boolean => context.attempt !== undefined;
const ownWaitOf = (verdict: Verdict, context: Context) => (isCountedOutside(context) ? undefined : waitOf(verdict));

/**
 * The next-attempt information to record after an unsuccessful run. A message that is nacked to Pub/Sub is copied first.
 * @returns `undefined` for a nack that is neither a failure nor a retry delay
 */
export async function nextAttemptOf(
  { retryFacts, system }: RetryFacts & Pick<LayerParts, 'system'>,
  { claim, message, context }: Pick<Delivery, 'claim' | 'message' | 'context'>,
  end: Pick<RunEnd, 'verdict' | 'attempt' | 'hasFailed'>,
): Promise<Retrying | null | undefined> {
  const isInStream = isCountedOutside(context);
  const isNacked = end.verdict.kind === 'nack' && !waitOf(end.verdict);
  if (isNacked && !end.hasFailed) return undefined;
  const copy = isNacked && !isInStream ? await retryFacts?.keepCopy?.(message) : undefined;
  return retryingAfter(claim, { ...end, isInStream, copy }, system.clock.nowMs());
}

/** @param recorded the attempt by the dedup record */
export const attemptOf = (context: Context, recorded: number): number => context.attempt ?? Math.max(recorded, (context.failures ?? 0) + 1);

/** The record enforces the policy's limit too: a run that crashes its process leaves no process to apply the policy. */
export const limitedBy = (policy: RetryPolicy | undefined, claim: Claim, context: Context): Claim =>
  policy?.attempts && !isCountedOutside(context) ? { ...claim, maxAttempts: policy.attempts } : claim;

/**
 * What a delivery claims. It is computed before the handler runs, which may change its message.
 * @throws KEY_MISSING, MALFORMED_MESSAGE
 */
export function claimedBy(
  message: Message,
  { keyOf, fingerprintOf: own, formerFingerprintsOf = ofFirstVersion }: KeyRules,
  original = message,
): KeyedWork {
  return {
    key: dedupKeyOf(original, keyOf),
    // Protection: a publisher retry with different attributes is a duplicate.
    fingerprint: own ? digestOf(callUserFunction('fingerprintOf', own, original)) : dataFingerprintOf(message),
    formerFingerprints: () => callUserFunction('formerFingerprintsOf', formerFingerprintsOf, message).map(digestOf),
    seqRef: sequenceRefOf(message) ?? null,
    messageId: message.messageId,
    originId: originIdOf(message),
  };
}

/** `claimedBy`; `undefined` for a tombstone, and for a message that the rules reject, which is reported when it has its turn. */
export function validWorkOf(message: Message, rules: KeyRules): KeyedWork | undefined {
  try {
    return isTombstone(message) ? undefined : claimedBy(message, rules);
  } catch {
    return undefined;
  }
}

const ofFirstVersion = (message: Message): readonly string[] => [fingerprintOf(message)];

const isDigest = /^[\da-f]{64}$/;

/** Fingerprints appear in dead letters and logs, so they must not contain payload data. */
function digestOf(fingerprint: string): string {
  if (typeof fingerprint !== 'string') throw malformed('the fingerprint made by fingerprintOf is not a string');
  return isDigest.test(fingerprint) ? fingerprint : hash(fingerprint);
}

/** Ids for the log; never the payload. */
const about = ({ message, claim: { key } }: Delivery) => ({ key, messageId: message.messageId, traceId: traceIdOf(message) });

type Deliver = (delivery: Delivery) => Promise<Verdict>;

type RunningHere = { readonly delivery: Delivery; readonly verdict: Promise<Verdict>; readonly sinceMs: number };

/**
 * Makes a duplicate wait for a run in the same process without calling the store (protocol 0.10). The wait ends if the duplicate's signal
 * aborts. A run that has exceeded `maxRunMs` is not joined; the store decides whether its key is free.
 */
export function createJoining(parts: OutcomeParts, { clock }: Pick<System, 'clock'>, maxRunMs: number, deliver: Deliver): Deliver {
  const running = new Map<string, RunningHere>();
  const joined = async (first: RunningHere, delivery: Delivery): Promise<Verdict> => {
    const verdict = await unlessAborted(delivery.context.signal, first.verdict);
    // The stream counted the first run as an attempt when this delivery took over.
    if (verdict.reason === 'failed' && isCountedOutside(delivery.context)) return nack('inProgress');
    // Protection: a duplicate is not acked if the run that it joined failed.
    if (verdict.kind !== 'ack') return verdict;
    // Only the record has the result to replay.
    if (parts.replay) return await deliver(delivery);
    return await duplicateOf(parts, { ...first.delivery.claim, result: null, firstSeenAtMs: first.delivery.claim.seenAtMs }, delivery);
  };
  return (delivery) => {
    const { documentId } = delivery;
    const first = running.get(documentId);
    const sinceMs = clock.monotonicMs();
    const isHung = first !== undefined && sinceMs - first.sinceMs >= maxRunMs;
    if (first && !isHung) return isCopy(first.delivery, delivery) ? joined(first, delivery) : deliver(delivery);
    const verdict = deliver(delivery);
    const mine: RunningHere = { delivery, verdict, sinceMs };
    running.set(documentId, mine);
    const forget = () => {
      if (running.get(documentId) === mine) running.delete(documentId);
    };
    verdict.then(forget, forget);
    return verdict;
  };
}

const unlessAborted = (signal: AbortSignal, verdict: Promise<Verdict>): Promise<Verdict> =>
  new Promise((resolve, reject) => {
    const leave = () => resolve(nack('inProgress'));
    if (signal.aborted) return leave();
    signal.addEventListener('abort', leave, { once: true });
    verdict.finally(() => signal.removeEventListener('abort', leave)).then(resolve, reject);
  });

/** A message with different content or a different sequence number must be checked against the record. */
const isCopy = (first: Delivery, second: Delivery): boolean =>
  first.claim.fingerprint === second.claim.fingerprint && isSameNumber(first.claim.seqRef, second.claim.seqRef);
