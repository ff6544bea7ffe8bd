import { type Handler, neverThrowing, telemetry, type Verdict, type VerdictHandler, verdictOf, verdictOfError } from '../core/delivery.ts';
import { errorCodeOf, keptFailureOf, ToolkitError } from '../core/errors.ts';
import { checkParts } from '../core/guards.ts';
import type { LeaseLock } from '../core/lease.ts';
import { attribute, dedupKeyOf, hash, type Message } from '../core/message.ts';
import { type Options, readOptions } from '../core/options.ts';
import { isWrite, settledGet } from '../core/records.ts';
import { jittered, pause } from '../core/time.ts';
import { type Attempt, decideAttempt, effectKeyOf } from '../dedup/decide.ts';
import { claimedBy, isNumberedOnce, type KeyRules, nextAttemptOf, validWorkOf } from '../dedup/dedup.ts';
import { contentionPauseMs, contentionTries, createInbox, type InboxContext, type InboxStore, senderKeysOf } from '../dedup/inbox.ts';
import { dedupOptions } from '../dedup/options.ts';
import { type OutcomeParts, verdictOfOutcome } from '../dedup/outcomes.ts';
import { consumerScope, createClaims, type RetryFacts, recordIdOf, type StandIn, unreadableRecord } from '../dedup/run.ts';
import { sendingOf } from '../dedup/sending.ts';
import { decideInShadow, reportShadowed } from '../dedup/shadow-inbox.ts';
import type { Outbox } from '../outbox/outbox.ts';
import { type Cursor, cursorKeyOf } from './cursor.ts';
import { isUsedUp } from './decide.ts';
import type { Passes, Stops } from './failures.ts';
import { type FifoHandler, fifoNeeds, fifoWith } from './fifo.ts';
import type { FifoLayer, FifoParts } from './options.ts';
import { type Commit, createPerform, createRunBy, type GroupEnd, lost, notParked, performGroup, planCommit } from './run.ts';
import { performInSteps, type StepHandler } from './steps.ts';
import type { CursorWrite, FifoTransactions, Steps } from './store.ts';
import { createUnsuccessfulCalls } from './unsuccessful.ts';

export type InboxFifoParts<Transaction> = FifoParts &
  RetryFacts &
  KeyRules & {
    readonly transactions: FifoTransactions<Transaction>;
    /** Handles messages without a stream. */
    readonly inbox: InboxStore<Transaction>;
    /** Required only if handlers call `send`. */
    readonly outbox?: Outbox<Transaction>;
    /** Runs duplicates and conflicts too, and counts them. */
    readonly shadow?: boolean | undefined;
    readonly dedup?: Partial<Options<typeof dedupOptions>>;
  };

/**
 * Ordered, exactly-once effects: a handler's writes, the message's dedup record and the stream's cursor commit together, for up to `commitEvery`
 * consecutive messages. A crash leaves all of it or nothing; the handler's code may run more than once. Handlers read before they write, as in
 * `createInbox`, which also handles messages without a stream.
 *
 * ```ts
 * const transactions = firestoreFifoTransactions(db, system.clock);
 * const fifo = createInboxFifo({ consumer: 'billing', store, transactions, inbox, system, log, deadLetters });
 * ```
 *
 * @throws INVALID_SETTINGS
 */
export function createInboxFifo<Transaction>(
  parts: InboxFifoParts<Transaction>,
): (handle: Handler<InboxContext<Transaction>>) => FifoHandler {
  checkParts('createInboxFifo', parts, { ...fifoNeeds, inbox: 'inbox' });
  const commitWith = createInboxCommits(parts);
  const withRun = fifoWith(parts);
  const alone = createInbox({ ...parts, store: parts.inbox, options: parts.dedup ?? {} });
  const senders = senderKeysOf(parts, parts.inbox, parts.dedup);
  return (handle) => {
    const fifo = withRun((layer) => createRunBy(layer, commitWith(layer, handle)), alone(handle), { rules: parts, store: parts.inbox });
    // The owner of a derived key must be stored even if the stream's transaction rolls back.
    const deliverSent = neverThrowing(parts.log, async (message, context) => {
      const work = validWorkOf(message, parts);
      if (work) await senders.resolve(message, work);
      return fifo(message, context);
    });
    const isSent = ({ attributes }: Message) => attribute.sender in attributes && attribute.stream in attributes;
    const deliver: VerdictHandler = (message, context) => (isSent(message) ? deliverSent : fifo)(message, context);
    return Object.assign(deliver, { sweep: fifo.sweep });
  };
}

/** @returns a function that creates the group commit for a handler */
export function createInboxCommits<Transaction>(
  parts: InboxFifoParts<Transaction>,
): (layer: FifoLayer, handle: Handler<InboxContext<Transaction>>) => Commit {
  const { consumer, outbox } = parts;
  const { maxResultBytes, ...options } = readOptions(dedupOptions, parts.dedup);
  // The cursor counts attempts, so the dedup record does not.
  const claimOf = createClaims(parts, { ...options, maxAttempts: 0 });
  const senders = senderKeysOf(parts, parts.inbox, parts.dedup);
  const outcomeParts: OutcomeParts = { consumer, telemetry: telemetry(parts), maxResultBytes };

  /** Empty for a message without a key: that error is reported when the message has its turn. */
  const recordIdsOf = (message: Message, round: number | undefined): string[] => {
    try {
      return [recordIdOf(consumerScope(consumer), hash(dedupKeyOf(message, parts.keyOf)), round)];
    } catch {
      return [];
    }
  };

  const once =
    (layer: FifoLayer): Once<Transaction> =>
    (handle, following, standIn) =>
    async (inStep, message, context) => {
      const work = claimedBy(message, parts);
      let { documentId, keyHash, claim } = claimOf(work, context.round);
      let hasRun = false;
      let hasMarker = false;
      const run = inStep(async (step, keep) => {
        if (attribute.sender in message.attributes)
          ({ documentId, keyHash, claim } = claimOf(await senders.resolveIn(step, message, work), context.round));
        const marker = await step.marker(documentId, () => following().flatMap((one) => recordIdsOf(one, context.round)));
        const decision = decideInShadow(marker, claim, parts.shadow);
        if (decision.kind === 'unreadable') throw unreadableRecord(documentId, decision.found);
        // A commit of this run would have moved the cursor too.
        if (decision.kind === 'committed') throw new Error(`this run wrote the dedup record ${documentId}, but the cursor has not moved`);
        if (decision.kind !== 'run') return verdictOfOutcome(outcomeParts, decision, { documentId, keyHash, claim, message, context });
        const idempotencyKey = decision.shadowed?.idempotencyKey ?? effectKeyOf(decision.write);
        const { send, write } = sendingOf({ consumer, ...(outbox && { outbox }) }, step.transaction, message, idempotencyKey);
        hasRun = true;
        hasMarker = marker !== undefined;
        const verdict = verdictOf(await handle(message, { ...context, idempotencyKey, transaction: step.transaction, send }));
        if (verdict.kind !== 'ack') return verdict;
        await write();
        const needsNoMarker = standIn && !marker && isNumberedOnce(message, claim.key);
        if (!needsNoMarker) await step.mark(documentId, decision.write, claim.ttlMs);
        await keep();
        if (decision.shadowed) reportShadowed(outcomeParts.telemetry, decision.shadowed, claim.key, message);
        if (needsNoMarker) standIn();
        return verdict;
      });
      /** The dead letter is stored while this transaction holds the marker, so only this transaction can mark it as given up. */
      const recorded = (verdict: Verdict, ended: Attempt, result: () => Verdict) =>
        inStep(async (step, keep) => {
          // Read again: the rollback may have released the marker's lock.
          const decision = decideAttempt(await step.marker(documentId), claim, ended);
          const { attempt = 1 } = context;
          const retrying = (await nextAttemptOf(parts, { claim, message, context }, { verdict, attempt, hasFailed: true })) ?? null;
          const marks = { retrying, ...(endsInDeadLetter(layer, verdict, attempt) && { givenUp: true as const }) };
          if (decision.kind === 'count') await step.mark(documentId, { ...decision.write, ...marks }, claim.ttlMs);
          await keep();
          return result();
        });
      return run.then(
        (verdict) => (verdict.kind === 'deadLetter' && hasMarker ? recorded(verdict, 0, () => verdict) : verdict),
        (error: unknown) => {
          if (!hasRun) throw error;
          return recorded(verdictOfError(error), { ...keptFailureOf(error), failedAtMs: parts.system.clock.nowMs() }, () => {
            throw error;
          });
        },
      );
    };

  return (layer, handle) => createInboxCommit(layer, parts.transactions, once(layer), handle);
}

const endsInDeadLetter = ({ maxAttempts, onPoison, blocksOnDeadLetter }: FifoLayer, { kind, reason }: Verdict, attempt: number): boolean =>
  kind === 'deadLetter' ? !blocksOnDeadLetter : reason === 'failed' && onPoison === 'deadLetter' && isUsedUp(attempt, maxAttempts);

/** Runs the user's handler in a step, unless the message is a duplicate. A failure is recorded in a second step. */
type Once<Transaction> = (
  handle: Handler<InboxContext<Transaction>>,
  following: () => readonly Message[],
  standIn: StandIn | undefined,
) => StepHandler<Transaction>;

/**
 * Commits each group in one transaction: the handlers' writes, their dedup records and the cursor. It retries if another transaction won. The
 * response to a commit may be lost, so the cursor is read afterwards to find out whether the commit was applied.
 */
function createInboxCommit<Transaction>(
  layer: FifoLayer,
  transactions: FifoTransactions<Transaction>,
  once: Once<Transaction>,
  handle: Handler<InboxContext<Transaction>>,
): Commit {
  const perform = createPerform(layer);
  const pauseAfterLoss = () => pause(layer.clock, jittered(layer.system, contentionPauseMs));

  return async (group) => {
    const { lease } = group;
    const key = cursorKeyOf(layer.consumer, group.guard.place.stream);
    const calls = createUnsuccessfulCalls(handle);
    let mayPark = true;
    for (let tries = 1; tries <= contentionTries; tries++) {
      let written: { readonly end: GroupEnd; readonly cursor: Cursor; readonly lock: LeaseLock<Cursor> } | undefined;
      let begun = 0;
      const work = async (steps: Steps<Transaction>): Promise<CursorWrite> => {
        const performed = await performGroup(group, async (item, head) => {
          // Prefetch four markers for each message run so far. If handlers read each other's writes, groups end early and few reads are wasted.
          const length = Math.min(4 * begun, group.size - ++begun);
          const following = () => Array.from({ length }, (_, n) => group.peek({ ...item.place, seq: item.place.seq + 1 + n }) ?? []).flat();
          const handler = once(calls.handlerFor(item.place.seq), following, group.turnOf(item)?.standIn);
          let end: Passes | Stops | undefined;
          try {
            end = await performInSteps(steps, handler, (inSteps) => perform(inSteps, item, head, group.begin(item)));
            return end;
          } finally {
            if (!end) calls.forget(item.place.seq);
          }
        });
        const { end, change, unpark, park } = await planCommit(layer, group, performed);
        const lock = await lease.lock();
        if (!lock) throw lost();
        const cursor = change({ ...lock.record, rev: lock.record.rev + 1 });
        written = { end: mayPark ? end : notParked(end), cursor, lock };
        return { cursor, expected: lock.version, unpark, ...(mayPark && park && { park }) };
      };
      const answer = await transactions.transact(key, work).catch((error: unknown) => ({ error }));
      const failure = typeof answer === 'object' ? answer : undefined;
      if (!written) {
        // A later handler has ended the whole transaction. The failure would count for the first message, so they are retried one at a time.
        if (failure && begun > 1 && verdictOfError(failure.error).reason === 'failed') return undefined;
        if (failure) throw failure.error;
        calls.forgetAll();
        await pauseAfterLoss();
        continue;
      }
      const { end, cursor, lock } = written;
      // The commit released the stream, so the next run may have overwritten the cursor already.
      if (answer === 'committed' && !end.isHeld) {
        lock.release({ record: cursor, version: lock.version });
        return end;
      }
      if (failure && errorCodeOf(failure.error) === 'MESSAGE_TOO_LARGE') {
        lock.release();
        layer.telemetry.count('ptk.fifo.not_parked');
        mayPark = false;
        continue;
      }
      const found = await settledGet(layer, key).catch((error: unknown) => {
        lock.release();
        throw error;
      });
      lock.release(found?.version === lock.version ? undefined : found);
      // Protection: the cursor shows whether a transaction committed.
      if (found && isWrite(cursor, found.record)) {
        if (!end.isHeld) await lease.drop();
        return end;
      }
      if (found?.record.runId !== lock.record.runId) throw lost();
      // If the version has changed, a late lease renewal failed the commit. No handler is at fault, so the group is retried.
      if (failure && found.version === lock.version) {
        // Firestore does not say which message's write it refused, so the messages are retried one at a time.
        if (end.passed.length > 1 && verdictOfError(failure.error).reason === 'failed') return undefined;
        throw failure.error;
      }
      if (found.version === lock.version) calls.forgetAll();
      await pauseAfterLoss();
    }
    throw new ToolkitError('IN_PROGRESS', 'every attempt to commit conflicted with another transaction');
  };
}
