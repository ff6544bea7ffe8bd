import type { Context, DeliveryContext, Handler, LayerParts, Verdict, VerdictHandler } from '../core/delivery.ts';
import { ack, nack, neverThrowing, telemetry, verdictOf, verdictOfError, waitOf } from '../core/delivery.ts';
import { errorCodeOf, failureOf, isHandlerFailure, keptFailureOf } from '../core/errors.ts';
import { checkHandler, checkParts } from '../core/guards.ts';
import { isTombstone, senderOf, traceIdOf } from '../core/message.ts';
import { type Options, readOptions } from '../core/options.ts';
import type { RecordStore, Stored } from '../core/ports.ts';
import type { WithBody } from '../core/publishing.ts';
import { patientGet, writtenLater } from '../core/records.ts';
import { decideRetry, type RetryPolicy } from '../core/retry-policy.ts';
import { jittered, pause } from '../core/time.ts';
import { timedTransaction } from '../core/timed-transaction.ts';
import { endOfWait, type Wait } from '../core/wait.ts';
import type { Outbox, OutboxDraft, Sent } from '../outbox/outbox.ts';
import {
  type Attempt,
  type AttemptDecision,
  type DedupRecord,
  decideAttempt,
  effectKeyOf,
  inboxAttemptOf,
  type Retrying,
  withWaitRecorded,
} from './decide.ts';
import { attemptOf, claimedBy, createJoining, type KeyRules, limitedBy, nextAttemptOf } from './dedup.ts';
import { dedupOptions } from './options.ts';
import { type Delivery, keptResult, type OutcomeParts, type Replay, verdictOfOutcome } from './outcomes.ts';
import { createClaims, type KeyedWork, type RetryFacts, unreadableRecord } from './run.ts';
import { createSenderKeys, type SenderKeys } from './senders.ts';
import { sendingOf } from './sending.ts';
import { decideInShadow, isCaught, reportShadowed, type Shadowed } from './shadow-inbox.ts';

type Work<Transaction> = (marker: Stored<DedupRecord> | undefined, transaction: Transaction) => Promise<DedupRecord | undefined>;
type Transacted = 'committed' | 'nothing' | 'contended';
/** A decision not to run the handler. */
type Ending = Exclude<AttemptDecision, { kind: 'count' }>;
type Found = { ending?: Ending };
/** The last run of a delivery's handler. */
type Begun = { attempt: number; hasRun: boolean };

/** Commits a dedup record and the handler's writes in one transaction. */
export interface InboxStore<Transaction> {
  /**
   * Makes one transaction attempt: reads the dedup record, runs `work`, writes the record that it returns, and commits. If `work` returns
   * `undefined`, nothing is written.
   * @param isOwn true if `work` runs no user code, and so must not wait for one of the user's connections
   * @returns `contended` if another transaction won or a read was aborted; nothing was written
   * @throws STORE_UNAVAILABLE, in which case the commit may have been applied; or the error from `work` or one of its writes
   */
  transact(key: string, work: Work<Transaction>, keepMs: number, isOwn?: boolean): Promise<Transacted>;
  get(key: string): Promise<Stored<DedupRecord> | undefined>;
  /** Writes a record conditionally, as a record store does. Without it, such a write takes a transaction. */
  readonly put?: RecordStore<DedupRecord>['put'];
  /** Whether other handlers are using the store's connections. A transaction that waits for its turn then does not time out. */
  isBusy?(): boolean;
}

export type InboxParts<Transaction> = LayerParts &
  RetryFacts &
  KeyRules & {
    readonly store: InboxStore<Transaction>;
    /** Required if the handler calls `send`. */
    readonly outbox?: Outbox<Transaction>;
    /** Runs duplicates and conflicts too, and counts them. */
    readonly shadow?: boolean | undefined;
    /** Called for each duplicate with the first run's result. Results are stored only if this is set. */
    readonly replay?: Replay;
    /** The back-off and attempt limit. */
    readonly retry?: RetryPolicy | undefined;
    readonly options?: Partial<Options<typeof dedupOptions>>;
  };

export type InboxContext<Transaction> = Context & {
  /** The open transaction, which the toolkit commits. On Firestore, do all reads before the first write. */
  readonly transaction: Transaction;
  /**
   * Publishes a message if and only if this transaction commits. Its default key is derived from the incoming key and the number of earlier
   * `send` calls, so every attempt produces the same keys.
   * @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE; INVALID_SETTINGS if the inbox has no outbox
   */
  send(draft: WithBody<OutboxDraft>): Promise<Sent>;
};

export const contentionTries = 8;
/** The client's own back-off makes two copies of one message take seconds. */
export const contentionPauseMs = 200;
const contendedRetryMs = 1_000;

/**
 * Creates a transactional inbox (protocol 2). The handler's writes commit together with the dedup record, so they take effect exactly once
 * even if the process crashes. Concurrent duplicates may both run the handler, but only one commits.
 *
 * ```ts
 * const inbox = createInbox({ consumer: 'billing', store: firestoreInbox(db, system.clock, 'ptk-dedup'), system, log });
 * const handle = inbox(async (message, { transaction }) => transaction.set(db.doc(`bills/${message.messageId}`), { paid: true }));
 * ```
 */
export function createInbox<Transaction>(parts: InboxParts<Transaction>): (handle: Handler<InboxContext<Transaction>>) => VerdictHandler {
  checkParts('createInbox', parts, { store: 'inbox', system: 'system', log: 'log' });
  const { store, system, log, consumer, replay } = parts;
  const { maxResultBytes, storeTimeoutMs, maxRunMs, ...options } = readOptions(dedupOptions, parts.options);
  const watched = telemetry(parts);
  const outcomeParts: OutcomeParts = { consumer, telemetry: watched, maxResultBytes, replay };
  const claimOf = createClaims(parts, options);
  const senders = senderKeysOf(parts, store, parts.options);

  const transact = (key: string, work: Work<Transaction>, keepMs: number, isOwn: boolean): Promise<Transacted> =>
    timedTransaction(
      system.clock,
      storeTimeoutMs,
      (timed: Work<Transaction>) => store.transact(key, timed, keepMs, isOwn),
      work,
      isOwn ? undefined : store,
    );

  const settled = async (decision: Ending, delivery: Delivery): Promise<Verdict> => {
    if (decision.kind === 'committed') return ack('processed');
    if (decision.kind === 'unreadable') throw unreadableRecord(delivery.documentId, decision.found);
    return verdictOfOutcome(outcomeParts, decision, delivery);
  };

  /** Runs the transaction, retrying on contention. @returns the decision not to run, or else whether the work was committed */
  const committed = async (
    { documentId, claim }: Delivery,
    work: Work<Transaction>,
    found: Found,
    keepMs = claim.ttlMs,
    isOwn = false,
  ): Promise<Ending | Transacted> => {
    for (let tries = 1; tries <= contentionTries; tries++) {
      try {
        const outcome = await transact(documentId, work, keepMs, isOwn);
        if (found.ending) return found.ending;
        if (outcome !== 'contended') return outcome;
      } catch (error) {
        const decision = decideInShadow(await patientGet({ store, system, storeTimeoutMs }, documentId), claim, parts.shadow);
        if (decision.kind === 'run' || decision.kind === 'busy' || decision.kind === 'waiting') throw error;
        return decision;
      }
      await pause(system.clock, jittered(system, contentionPauseMs));
    }
    return 'contended';
  };

  /** @returns the decision, if the record does not allow a run */
  const count = async (delivery: Delivery, attempt: Attempt, wait?: Wait, retrying?: Retrying | null): Promise<Ending | undefined> => {
    const found: Found = {};
    const nowMs = system.clock.nowMs();
    const work: Work<Transaction> = async (marker) => {
      const decision = decideAttempt(marker, delivery.claim, attempt);
      if (decision.kind === 'count')
        return withWaitRecorded({ ...decision.write, ...(retrying !== undefined && { retrying }) }, wait, nowMs);
      found.ending = decision;
      return undefined;
    };
    const keepMs = delivery.claim.ttlMs + (wait ? endOfWait(wait, nowMs) - nowMs : 0);
    // An attempt is counted only while handlers can run. Its end must be recorded also when they cannot.
    const outcome = await committed(delivery, work, found, keepMs, attempt !== 1);
    return typeof outcome === 'object' ? outcome : undefined;
  };

  const run = async (handle: Handler<InboxContext<Transaction>>, delivery: Delivery, begun: Begun): Promise<Verdict> => {
    const { claim, message, context } = delivery;
    const found: Found = {};
    let verdict: Verdict = nack('failed');
    let shadowed: Shadowed | undefined;
    const work: Work<Transaction> = async (marker, transaction) => {
      const decision = decideInShadow(marker, claim, parts.shadow);
      ({ shadowed } = decision);
      if (decision.kind !== 'run') {
        found.ending = decision;
        return undefined;
      }
      // This run outlasted its claim, and a copy has taken the last attempt. The next delivery makes the dead letter.
      if (claim.maxAttempts > 0 && marker?.record.state !== 'done' && inboxAttemptOf(marker, claim) > claim.maxAttempts) {
        found.ending = { kind: 'busy', retryAfterMs: contendedRetryMs };
        return undefined;
      }
      const idempotencyKey = shadowed?.idempotencyKey ?? effectKeyOf(decision.write);
      const { send, write } = sendingOf(parts, transaction, message, idempotencyKey);
      begun.attempt = attemptOf(context, shadowed ? 1 : inboxAttemptOf(marker, claim));
      begun.hasRun = true;
      const returned = await handle(message, {
        ...context,
        attempt: begun.attempt,
        idempotencyKey,
        fence: decision.write.rev,
        transaction,
        send,
      });
      verdict = verdictOf(returned);
      if (verdict.kind !== 'ack') return undefined;
      await write();
      return { ...decision.write, result: replay && returned !== verdict ? keptResult(outcomeParts, returned, claim) : null };
    };
    try {
      const outcome = await committed(delivery, work, found);
      if (shadowed && outcome !== 'contended') reportShadowed(watched, shadowed, claim.key, message);
      if (typeof outcome === 'object') return settled(outcome, delivery);
      if (outcome === 'contended') {
        watched.count('ptk.dedup.in_progress');
        return nack('inProgress', contendedRetryMs);
      }
      if (verdict.kind === 'ack') watched.count('ptk.dedup.handled', { outcome: 'processed' });
      return verdict;
    } catch (error) {
      watched.count('ptk.dedup.handled', { outcome: 'failed' });
      throw error;
    }
  };

  const deliver = async (handle: Handler<InboxContext<Transaction>>, delivery: Delivery): Promise<Verdict> => {
    // Protection: an inbox counts attempts.
    const isLimited = delivery.claim.maxAttempts > 0;
    const begun = { attempt: attemptOf(delivery.context, 1), hasRun: false };
    const next = (verdict: Verdict, hasFailed: boolean) => nextAttemptOf(parts, delivery, { verdict, attempt: begun.attempt, hasFailed });
    try {
      const ending = isLimited ? await count(delivery, 1) : undefined;
      if (ending && !(parts.shadow && isCaught(ending))) return settled(ending, delivery);
      const verdict = await run(handle, delivery, begun);
      // A nack from the handler, or a run that never started, is not a failure.
      const wait = begun.hasRun ? waitOf(verdict) : undefined;
      // A wait that is not recorded here is still stored with its message.
      // Protection: a requested wait is not an attempt in a transaction.
      if (wait) await count(delivery, -1, wait, await next(verdict, false)).catch(() => undefined);
      else if (isLimited && verdict.kind !== 'ack') await count(delivery, verdict.kind === 'nack' ? -1 : 0);
      return verdict;
    } catch (error) {
      // A store outage is not a failure either. A timed-out write may still be applied and use up the last attempt without a run.
      const isOutage = errorCodeOf(error) === 'STORE_UNAVAILABLE' && !isHandlerFailure(error);
      const takeBack = () => count(delivery, -1);
      if (isOutage) {
        if (isLimited) await takeBack().catch(() => void writtenLater(system, options.leaseMs, takeBack));
        throw error;
      }
      const verdict = decideRetry(parts.retry, verdictOfError(error), begun.attempt, system.random());
      const failure = { ...keptFailureOf(error), failedAtMs: system.clock.nowMs() };
      await count(delivery, failure, waitOf(verdict), await next(verdict, true)).catch(() => undefined);
      if (!parts.retry) throw error;
      const { message, claim } = delivery;
      log.warn({ key: claim.key, messageId: message.messageId, traceId: traceIdOf(message), ...failureOf(error) }, 'handler failed');
      return verdictOfOutcome(outcomeParts, { kind: 'ended', ended: { value: verdict, state: 'failed', result: null } }, delivery);
    }
  };

  return (handle) => {
    checkHandler('inbox', handle, true);
    const alone = (delivery: Delivery) => deliver(handle, delivery);
    const joining = parts.shadow ? alone : createJoining(outcomeParts, system, maxRunMs, alone);
    return neverThrowing(log, (message, context) => {
      if (isTombstone(message)) return Promise.resolve(ack('tombstone'));
      const begin = (keyed: KeyedWork) => {
        const claimed = claimOf(keyed, context.round);
        return joining({ message, context, ...claimed, claim: limitedBy(parts.retry, claimed.claim, context) });
      };
      const work = claimedBy(message, parts, (context as DeliveryContext).original);
      return senderOf(message, work.key) === undefined ? begin(work) : senders.resolve(message, work).then(begin);
    });
  };
}

/** Finds the keys of sent messages in an inbox. */
export function senderKeysOf<Transaction>(
  parts: LayerParts,
  inbox: InboxStore<Transaction>,
  given: InboxParts<Transaction>['options'],
): SenderKeys {
  const options = readOptions(dedupOptions, given);
  const store: RecordStore<DedupRecord> = {
    get: (key) => inbox.get(key),
    async put(key, record, expected, keepMs) {
      if (inbox.put) return inbox.put(key, record, expected, keepMs);
      await inbox.transact(key, async (marker) => ((marker?.version ?? 'absent') === expected ? record : undefined), record.ttlMs, true);
      // A transaction reports no version. The caller recognises its own write in the stored record.
      return { conflict: await inbox.get(key) };
    },
  };
  return createSenderKeys({ store, system: parts.system, storeTimeoutMs: options.storeTimeoutMs }, createClaims(parts, options));
}
