import {
  ack,
  anySignal,
  type DeliveryContext,
  deadLetterWith,
  extendContext,
  type LayerParts,
  nack,
  nackRunningDuplicate,
  nackWithWait,
  notHandled,
  telemetry,
  type VerdictHandler,
  waitOf,
} from '../core/delivery.ts';
import { errorCodeOf, textOf } from '../core/errors.ts';
import { hasLostLease } from '../core/lease.ts';
import { isTombstone, keyOrIdOf, logIdsOf, type Message, senderOf } from '../core/message.ts';
import { type Options, readOptions } from '../core/options.ts';
import type { Meter, RecordStore, Stored } from '../core/ports.ts';
import { getWithRetries, meteredStore } from '../core/records.ts';
import type { RetryPolicy } from '../core/retry-policy.ts';
import { withTimeout } from '../core/time.ts';
import { waitFor } from '../core/wait.ts';
import { holdOn } from '../execution/admission.ts';
import { inPhase, notStarted, outcomeOf } from '../execution/decide.ts';
import {
  decideNext,
  isInStrictOrder,
  keyBackOffOf,
  policyOf,
  recordsDelay,
} from '../execution/decide-retry.ts';
import type { Executor } from '../execution/executor.ts';
import type { Outcome } from '../execution/job.ts';
import { basicRetryPlan, type RetryPlan } from '../execution/retry-plan.ts';
import {
  type DedupRecord,
  decideClaim,
  isDuplicateOrConflict,
  type Retrying,
  reopeningOf,
} from './decide.ts';
import { deferredFenceOf } from './decide-deferral.ts';
import { deferringClaims } from './deferred-claims.ts';
import { claimedBy, isNumberedOnce, type KeyRules } from './identity.ts';
import { joinRun, waitForRun } from './join.ts';
import type { KeyDelivery } from './key-delivery.ts';
import { dedupOptions } from './options.ts';
import {
  type DedupDelivery,
  type DuplicateParts,
  encodeResult,
  type Replay,
  tombstoneIfNotForwarded,
  verdictOfRefusal,
} from './outcomes.ts';
import { type DedupRunEnd, retryingAfter } from './retrying.ts';
import {
  createClaims,
  createRunner,
  type Effects,
  type HeldKey,
  type KeyedWork,
  type KeyRunEnd,
  type Reconcile,
  type RetryFacts,
  type WorkEnd,
} from './run.ts';
import { createSenderKeys } from './senders.ts';
import { reportShadowed, shadowKeyOf } from './shadow.ts';
import type { KeyJob, Strategy, StreamTurn } from './strategy.ts';
import { endIfWithdrawn, type Withdrawals } from './withdrawals.ts';
import type { OwnLease } from './worker-lease.ts';

export type DedupParts = LayerParts &
  Effects &
  RetryFacts &
  KeyRules & {
    readonly store: RecordStore<DedupRecord>;
    /**
     * What to do if `keyOf` throws KEY_MISSING: `deadLetter` (default), or `run` the handler
     * without deduplication and log a warning.
     */
    readonly onMissingKey?: 'deadLetter' | 'run';
    /**
     * What to do while the store is unavailable. `closed` (default) runs no handlers. `open` waits
     * up to 3 s for the store, then runs the handler without deduplication and records a metric.
     */
    readonly onOutage?: 'closed' | 'open';
    /**
     * Shadow mode: runs every message, and counts those that deduplication would have stopped.
     * Defaults to false.
     */
    readonly shadow?: boolean;
    /**
     * Called for each duplicate with the first run's result. Results are stored only if this is
     * set.
     */
    readonly replay?: Replay;
    readonly tombstones?: NonNullable<DuplicateParts['tombstones']>;
    /** The back-off and attempt limit for messages outside a stream. */
    readonly retry?: RetryPolicy | undefined;
    readonly options?: Partial<Options<typeof dedupOptions>>;
  };

/**
 * The minimum ack deadline is 10 s. This leaves time for the handler even if both the claim and the
 * final write time out.
 */
const openTimeoutMs = 3_000;

/** What only the runtime sets. */
export type KeyLayerOptions = Withdrawals & {
  readonly strategy?: Strategy | undefined;
  /** Set if claims may be deferred. */
  readonly workerLease?: OwnLease | undefined;
  /**
   * In shadow mode, a copy waits for the run before it, because only a finished run tells a
   * duplicate from a conflict.
   */
  readonly comparesInShadow?: boolean;
  /** Receives the durations of store calls. */
  readonly storeMeter?: Meter | undefined;
  /** By default, the plan follows `retry` and `maxAttempts`. */
  readonly plan?: RetryPlan;
  /** Whether the subscription's retention ends before a failed message can run again. */
  readonly isExpiring?: (message: Message, context: DeliveryContext) => boolean;
};

/** Runs messages once per key. Neither function rejects. */
export type KeyLayer = {
  /** With the next two, what a stream needs to tell a duplicate from a conflict. */
  readonly rules: KeyRules & Pick<DedupParts, 'consumer' | 'options'>;
  readonly store?: RecordStore<DedupRecord>;
  readonly ttlMs: number;
  readonly executor: Executor;
  readonly rowLocks?: Strategy['rowLocks'];
  readonly deliver: VerdictHandler;
  /**
   * Runs a message that has its turn. Unless it is done, its stream decides and reports what
   * follows.
   */
  runInStream(message: Message, context: DeliveryContext, turn: StreamTurn): Promise<Outcome>;
};

/** Claims the key of each message, hands the message to a strategy, and records the outcome. */
export function createKeyLayer(
  parts: DedupParts,
  executor: Executor,
  more: KeyLayerOptions = {},
): KeyLayer {
  const { system, log, consumer, replay, tombstones, shadow = false } = parts;
  const { strategy = { run: async (job) => (await executor.execute([job]))[0] ?? notStarted } } =
    more;
  const {
    maxResultBytes,
    storeTimeoutMs: givenTimeoutMs,
    ...options
  } = readOptions(dedupOptions, parts.options);
  const survivesOutage = !strategy.commitsRecord && (shadow || parts.onOutage === 'open');
  const storeTimeoutMs = survivesOutage ? Math.min(givenTimeoutMs, openTimeoutMs) : givenTimeoutMs;
  const watched = telemetry(parts);
  const duplicateParts: DuplicateParts = {
    consumer,
    telemetry: watched,
    maxResultBytes,
    replay,
    tombstones,
  };
  const store = meteredStore(parts.store, more.storeMeter, system);
  const records = { store, system, storeTimeoutMs };
  // Shadow mode stops no messages, so `reconcile` is not called either.
  const claimOf = createClaims({ ...parts, ...(shadow && { effects: 'internal' }) }, options);
  const senders = createSenderKeys(records, claimOf);
  /** These need a record of a crashed run, or of its result. */
  const needsRecords =
    shadow || replay || tombstones || parts.effects === 'external' || options.maxAttempts > 0;

  const { plan = { ...basicRetryPlan, backOff: parts.retry, keyAttempts: options.maxAttempts } } =
    more;

  const deliveryOf = (
    work: KeyedWork,
    message: Message,
    context: DeliveryContext,
    turn: StreamTurn | undefined,
  ): KeyDelivery => {
    const { documentId, keyHash, claim: base } = claimOf(work, context.round);
    // The record enforces the limit too: a run that crashes leaves no process to apply the policy.
    const maxAttempts = turn?.runsOnce
      ? 1
      : keyBackOffOf(plan, context)?.attempts || base.maxAttempts;
    const phase = context.checkOnly
      ? 'waiting'
      : executor.phaseOfClaim(maxAttempts === 1 || base.effects === 'external');
    const unlockedMs = strategy.rowLocks?.leaseMs();
    const staysGivenUp = isInStrictOrder(plan, context);
    const claim = Object.assign(base, {
      maxAttempts,
      unlockedMs,
      staysGivenUp,
      execution: { phase },
    });
    const delivery = {
      documentId,
      keyHash,
      claim,
      message,
      context,
      turn,
      isOptimistic: strategy.readsRecord === true && maxAttempts === 0,
    };
    if (!turn?.cursor || needsRecords) return delivery;
    // A first attempt may leave no record, so the fences of all attempts start from the stream's
    // timestamp, regardless of local clocks.
    const { sinceMs, recordInCursor } = turn.cursor;
    if (!recordInCursor)
      return { ...delivery, claim: { ...claim, seenAtMs: Math.max(claim.seenAtMs, sinceMs + 1) } };
    return isNumberedOnce(message, claim.key)
      ? { ...delivery, recordInCursor, claim: { ...claim, seenAtMs: sinceMs } }
      : delivery;
  };

  const jobOf = (
    { message, context, claim, documentId, turn, isDeferred }: KeyDelivery,
    lease: HeldKey | undefined,
    idempotencyKey: string | undefined,
  ): KeyJob => {
    const attempt =
      context.attempt ?? Math.max(lease?.record().attempts ?? 1, (context.failures ?? 0) + 1);
    const signal = lease && (() => anySignal(context.signal, lease.signal()));
    // A crash is judged by the record's own count, which can differ from that of its stream.
    const isLastAttempt = lease?.record().attempts === claim.maxAttempts;
    const own = lease ? [holdOn(lease, claim.maxAttempts > 0 && !isDeferred, isLastAttempt)] : [];
    return {
      message: context.original ?? message,
      key: claim.key,
      context: extendContext(
        context,
        {
          attempt,
          idempotencyKey,
          fence: lease?.fence ?? context.fence,
          ...(lease && reopeningOf(lease.record()) && { isReplayed: true }),
        },
        signal,
      ),
      holds: turn ? [turn.hold, ...own] : own,
      documentId,
      hasExternalEffects:
        lease !== undefined && claim.effects === 'external' && !strategy.commitsRecord,
      hasOneAttempt: claim.maxAttempts === 1 || turn?.hasOneAttempt,
      lease,
      turn,
      fenceOnceLocked:
        lease && isDeferred
          ? () => deferredFenceOf(lease.fence, claim, system.clock.nowMs())
          : undefined,
      isAborted: () => lease?.isAborted() || (turn?.isAborted() ?? context.signal.aborted),
      resultOf: ({ returned }) =>
        replay && returned ? encodeResult(duplicateParts, returned.value, claim) : null,
    };
  };

  const attempt = async (
    delivery: KeyDelivery,
    lease: HeldKey | undefined,
    idempotencyKey: string | undefined,
  ): Promise<WorkEnd<Outcome>> => {
    const { message, context, turn } = delivery;
    delivery.onClaimed?.();
    if (context.checkOnly) return { value: outcomeOf(nack('early')), state: 'released' };
    // The lease of an enclosing stream may have expired while the key was being claimed.
    if (context.deliveryOrdering === 'stream' && !turn && hasLostLease(context.signal))
      return { value: notStarted, state: 'released' };
    const checking =
      lease && !turn && !context.original && endIfWithdrawn(more, lease.record(), message);
    const withdrawn = checking && (await checking);
    if (withdrawn) return withdrawn;
    const job = jobOf(delivery, lease, idempotencyKey);
    delivery.job = job;
    const outcome = await strategy
      .run(job)
      .catch((error: unknown) => outcomeOf(notHandled(log, message, error)));
    if (outcome.kind !== 'done') return endUnsuccessful(delivery, job, outcome);
    executor.report(outcome, 'ack');
    return strategy.commitsRecord
      ? { value: outcome, state: 'dropped' }
      : { value: outcome, state: 'done', result: job.resultOf(outcome) };
  };

  /**
   * Applies the retry plan unless the message's stream does, and says what the key's record keeps.
   */
  const endUnsuccessful = async (
    delivery: KeyDelivery,
    { lease, context: { attempt = 1 } }: KeyJob,
    outcome: Outcome,
  ): Promise<WorkEnd<Outcome>> => {
    const { message, context, claim, turn } = delivery;
    // The key stays claimed, so that the next claim decides, as after a crash.
    const isUnknown = outcome.hasUnknownEffects;
    if (isUnknown && lease)
      outcome = {
        ...(await leaveToReconcile(outcome, lease, message)),
        isGivenUp: !parts.reconcile,
      };
    const isExpiring = more.isExpiring?.(message, context);
    const policy = {
      ...policyOf(plan, { outcome, message, context, isExpiring }),
      ...(isUnknown && { attempts: 0 }),
    };
    const next = turn
      ? undefined
      : decideNext(outcome, attempt, policy, policy.backOff ? system.random() : 0);
    if (next) executor.report(outcome, next.kind);
    const { verdict } = next ?? outcome;
    const value = {
      ...outcome,
      verdict:
        verdict.kind === 'deadLetter' && lease
          ? deadLetterWith(verdict, { key: claim.key })
          : verdict,
    };
    const { failure } = outcome.thrown ?? {};
    const wait = recordsDelay(plan, { outcome, message, context }) ? waitOf(verdict) : undefined;
    if (!lease || isUnknown || (delivery.isOptimistic && !failure && !wait))
      return { value, state: 'dropped' };
    const givenUp = next?.kind === 'deadLetter' && policy.onExhausted === 'leaveToBroker' && !wait;
    const retrying = await nextAttemptOf(parts, delivery, {
      verdict,
      attempt,
      hasFailed: failure !== undefined,
    });
    return {
      value,
      state: 'released',
      failure,
      wait,
      retrying,
      givenUp,
      orderingKey: message.orderingKey,
    };
  };
  /** Runs the handler at most once per delivery, with or without a claim. */
  const attemptOnce = (
    delivery: KeyDelivery,
    lease: HeldKey | undefined,
    idempotencyKey: string | undefined,
  ) => {
    delivery.running ??= attempt(delivery, lease, idempotencyKey);
    return delivery.running;
  };
  const reconcile: Reconcile = async (record) => {
    const answer = Promise.resolve(
      parts.reconcile ? parts.reconcile(record) : ('escalate' as const),
    );
    return withTimeout(
      system.clock,
      executor.limit?.ms ?? options.maxRunMs,
      'reconcile',
      answer,
      'SERVICE_UNAVAILABLE',
    );
  };
  const runner = createRunner(
    {
      ...parts,
      reconcile,
      store,
      telemetry: watched,
      storeTimeoutMs,
      trackWrite: executor.trackWrite,
      locksRows: strategy.rowLocks !== undefined,
    },
    attemptOnce,
  );
  const runUnderKey = more.workerLease
    ? deferringClaims(runner, records, more.workerLease, executor)
    : runner;

  const runWithoutDedup = async (
    delivery: KeyDelivery,
    reason: 'outage' | 'key missing',
    error: unknown,
  ): Promise<Outcome> => {
    const { message } = delivery;
    const key = reason === 'outage' ? delivery.claim.key : undefined;
    watched.count('ptk.dedup.unguarded', { reason });
    log.warn({ key, ...logIdsOf(message), reason: textOf(error) }, 'run without dedup');
    return (await attemptOnce(delivery, undefined, key)).value;
  };

  /** @throws the store's error, unless the options let the handler run anyway */
  const runWithoutStore = (delivery: KeyDelivery, error: unknown): Promise<Outcome> => {
    if (!survivesOutage || (!shadow && errorCodeOf(error) !== 'STORE_UNAVAILABLE')) throw error;
    return runWithoutDedup(delivery, 'outage', error);
  };

  const isDoneByDuplicate = async ({ documentId, claim }: DedupDelivery) =>
    decideClaim(await getWithRetries(records, documentId), claim).kind === 'duplicate';

  /** A stream has a ticket for its run, and a check for a duplicate needs no connection. */
  const takeTicket = ({ turn, context }: KeyDelivery) =>
    turn || context.checkOnly || executor.isStopped()
      ? undefined
      : executor.takeTicket?.({
          isRetry: context.slotSharing?.isRetry() ?? false,
          maxWaitMs: context.maxWaitMs,
        });

  const runsInShadow = (result: { readonly kind: string }) =>
    shadow && (strategy.commitsRecord ? isDuplicateOrConflict(result) : result.kind !== 'waiting');

  const attemptInShadow = (delivery: KeyDelivery) =>
    attemptOnce(
      delivery,
      undefined,
      strategy.commitsRecord ? shadowKeyOf(delivery.claim) : delivery.claim.key,
    );

  /** The first revision of a record must not date from before a wait for a ticket or a duplicate. */
  const refreshSeenAt = ({ claim, recordInCursor }: KeyDelivery) => {
    if (!recordInCursor) claim.seenAtMs = Math.max(claim.seenAtMs, system.clock.nowMs());
  };

  const claimAndRun = async (
    delivery: KeyDelivery,
    seen?: Stored<DedupRecord>,
  ): Promise<Outcome> => {
    let result: KeyRunEnd<Outcome>;
    const waiting = takeTicket(delivery);
    const ticket = waiting && (await waiting);
    if (waiting && !ticket) return notStarted;
    refreshSeenAt(delivery);
    delivery.onClaimed = strategy.onClaim?.();
    try {
      result = await runUnderKey(delivery, seen);
    } catch (error) {
      return runWithoutStore(delivery, error);
    } finally {
      delivery.onClaimed?.();
      if (delivery.job) ticket?.onCommit();
      ticket?.release();
    }
    const { job } = delivery;
    if (job?.isOutdated && delivery.isOptimistic)
      return claimAndRun(
        { ...delivery, running: undefined, job: undefined, isOptimistic: job.found !== undefined },
        job.found,
      );
    if (result.kind === 'threw') throw result.error;
    if (result.kind === 'ended') {
      const { value } = result.ended;
      // Without a claim, a duplicate may have committed while this run failed.
      if (result.wasTakenOver && delivery.isOptimistic && (await isDoneByDuplicate(delivery)))
        return outcomeOf(ack('duplicate'));
      // If another run now holds the key, that run decides the outcome, because this run may have
      // been interrupted.
      return result.wasTakenOver && value.verdict.kind === 'deadLetter' && !shadow
        ? outcomeOf(nack('leaseLost'))
        : value;
    }
    if (runsInShadow(result)) {
      reportShadowed(watched, result.kind, delivery);
      return (await attemptInShadow(delivery)).value;
    }
    const outcome = outcomeOf(await verdictOfRefusal(duplicateParts, result, delivery));
    return result.kind === 'exhausted' && delivery.turn?.runsOnce
      ? { ...outcome, kind: 'exhausted' }
      : outcome;
  };

  /**
   * The runs of this process, by document id. A duplicate waits for such a run without calling the
   * store (protocol 0.10).
   */
  const runs = new Map<
    string,
    { readonly delivery: KeyDelivery; readonly outcome: Promise<Outcome> }
  >();
  const runOrJoin = (delivery: KeyDelivery): Promise<Outcome> => {
    const first = runs.get(delivery.documentId);
    if (first && !shadow)
      return joinRun(duplicateParts, system.clock, first, delivery).then(
        (outcome) => outcome ?? claimAndRun(delivery),
      );
    if (first && (delivery.turn || !more.comparesInShadow)) return claimAndRun(delivery);
    if (first)
      return waitForRun(system.clock, delivery.context, first.outcome).then((ended) =>
        ended ? runOrJoin(delivery) : outcomeOf(nackRunningDuplicate()),
      );
    const outcome = claimAndRun(delivery).finally(() => runs.delete(delivery.documentId));
    runs.set(delivery.documentId, { delivery, outcome });
    return outcome;
  };

  const identifyAndRun = async (
    message: Message,
    context: DeliveryContext,
    turn?: StreamTurn,
  ): Promise<Outcome> => {
    if (isTombstone(message)) return outcomeOf(ack('tombstone'));
    if (turn?.cursor && turn.cursor.busyMs > 0 && !needsRecords)
      return outcomeOf(nack('inProgress', turn.cursor.busyMs));
    const begin = (work: KeyedWork) => deliveryOf(work, message, context, turn);
    let work: KeyedWork;
    try {
      work = turn?.work ?? claimedBy(message, parts, context.original);
    } catch (error) {
      if (
        errorCodeOf(error) !== 'KEY_MISSING' ||
        parts.onMissingKey !== 'run' ||
        strategy.commitsRecord
      )
        throw error;
      return runWithoutDedup(
        begin({ key: keyOrIdOf(message), fingerprint: '' }),
        'key missing',
        error,
      );
    }
    if (senderOf(message, work.key) === undefined) return runOrJoin(begin(work));
    return senders.resolve(message, work).then(
      (resolved) => runOrJoin(begin(resolved)),
      (error: unknown) => runWithoutStore(begin(work), error),
    );
  };

  const run = (message: Message, context: DeliveryContext, turn?: StreamTurn): Promise<Outcome> => {
    const failed = (error: unknown) => outcomeOf(notHandled(log, message, error));
    const running = identifyAndRun(message, context, turn).catch(failed);
    return tombstones
      ? running.then((outcome) =>
          tombstoneIfNotForwarded(tombstones, message, outcome.verdict).then(() => outcome, failed),
        )
      : running;
  };
  return {
    rules: parts,
    store: parts.store,
    ttlMs: options.ttlSeconds * 1_000,
    executor,
    rowLocks: strategy.rowLocks,
    runInStream: run,
    deliver: async (message, context) => (await run(message, context)).verdict,
  };
}

/**
 * After a shutdown, keeps the expiry of the lease from counting as a crash. Under a dead-letter
 * policy, the message also waits for that expiry, which could outlast its delivery attempts.
 */
async function leaveToReconcile(outcome: Outcome, lease: HeldKey, { deliveryAttempt }: Message) {
  if (!outcome.isInterrupted) return outcome;
  await lease.amend((record) => inPhase(record, 'interrupted'));
  const { verdict, thrown } = outcome;
  if (deliveryAttempt === undefined || verdict.kind !== 'nack' || verdict.wait) return outcome;
  const wait = waitFor(lease.record().leaseMs);
  return { ...outcome, verdict: nackWithWait(wait, verdict.reason, thrown?.failure) };
}

/**
 * The next-attempt information to record after an unsuccessful run. A message that is nacked to
 * Pub/Sub is copied first.
 * @returns `undefined` for a nack that is neither a failure nor a retry delay
 */
export async function nextAttemptOf(
  { retryFacts, system }: RetryFacts & Pick<LayerParts, 'system'>,
  { claim, message, context }: Pick<DedupDelivery, 'claim' | 'message' | 'context'>,
  end: Pick<DedupRunEnd, 'verdict' | 'attempt' | 'hasFailed'>,
): Promise<Retrying | null | undefined> {
  const isNacked = end.verdict.kind === 'nack' && !waitOf(end.verdict);
  if (isNacked && !end.hasFailed) return undefined;
  const isInStream = context.deliveryOrdering === 'stream';
  const copy = isNacked && !isInStream ? await retryFacts?.keepCopy?.(message) : undefined;
  return retryingAfter(claim, { ...end, isInStream, copy }, system.clock.nowMs());
}
