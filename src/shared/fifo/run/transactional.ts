import {
  extendContext,
  neverThrowing,
  notHandled,
  type VerdictHandler,
} from '../../core/delivery.ts';
import { ToolkitError } from '../../core/errors.ts';
import { logFailure } from '../../core/log-failure.ts';
import { attribute, type Message } from '../../core/message.ts';
import { type Options, readOptions } from '../../core/options.ts';
import type { RecordStore } from '../../core/ports.ts';
import { settledPut, versionOrAbsent } from '../../core/records.ts';
import { withTimeout } from '../../core/time.ts';
import { ownRecordOf } from '../../dedup/accepted.ts';
import {
  type DedupRecord,
  decideClaim,
  decideClaimInStream,
  effectKeyOf,
  isDuplicateOrConflict,
  releasedRecord,
} from '../../dedup/decide.ts';
import { claimedBy, isNumberedOnce, type KeyRules, validWorkOf } from '../../dedup/identity.ts';
import type { KeyLayer } from '../../dedup/key-layer.ts';
import { dedupOptions } from '../../dedup/options.ts';
import { retryingAfter } from '../../dedup/retrying.ts';
import {
  createClaimRequests,
  dedupIdOf,
  type RetryFacts,
  unreadableRecord,
} from '../../dedup/run.ts';
import { createSenderKeys } from '../../dedup/senders.ts';
import { reportShadowed, shadowKeyOf } from '../../dedup/shadow.ts';
import { driveTransaction, rollback, type Transact } from '../../dedup/transaction-driver.ts';
import type { LockRecords, PendingWrite } from '../../dedup/transactions.ts';
import { type Refusal, verdictOfRefusal } from '../../dedup/verdicts.ts';
import type { Permit } from '../../execution/admission.ts';
import { notStarted, outcomeOf } from '../../execution/decide.ts';
import { keepingPlace } from '../../execution/decide-retry.ts';
import type { Job, Outcome } from '../../execution/job.ts';
import type { RetryPlan } from '../../execution/retry-plan.ts';
import { cursorKeyOf } from '../cursor.ts';
import { createFifoHandler, type FifoHandler } from '../fifo.ts';
import type { FifoLayer, RuntimeFifoParts } from '../options.ts';
import type { FifoTransactions, Step, Steps } from '../store.ts';
import type { StreamItem } from '../stream-item.ts';
import { commitCursor, planCursorMove } from './commit.ts';
import { streamLostError } from './failures.ts';
import { type Group, type GroupEnd, mayRun, performGroup } from './group.ts';
import { runStream } from './run.ts';

type TransactionalFifoParts<Transaction> = RuntimeFifoParts &
  RetryFacts &
  KeyRules & {
    readonly transactions: FifoTransactions<Transaction>;
    /** Runs duplicates and conflicts too, and counts them. */
    readonly shadow?: boolean | undefined;
    readonly dedup?: Partial<Options<typeof dedupOptions>>;
    readonly records: RecordStore<DedupRecord>;
    /** Called when a handler starts. @returns a function that is called when it has ended */
    readonly watch?: (job: Job) => () => void;
  };

/** One message of a transaction. */
type StepRun = {
  readonly item: StreamItem;
  job?: Job;
  outcome?: Outcome;
  /**
   * Writes an unsuccessful attempt into the dedup record, once the transaction has ended.
   * @returns the outcome that replaces the attempt, if another run has completed the key meanwhile
   */
  record?(outcome: Outcome): Promise<Outcome | undefined>;
};

/**
 * Commits each group in one transaction: the handlers' writes, their dedup records and the cursor.
 * The stream's lease is the only claim. A transaction commits only successes; any other outcome is
 * recorded afterwards, as it is without a transaction.
 * @param keys the layer for messages without a stream
 */
export function createTransactionalFifo<Transaction>(
  parts: TransactionalFifoParts<Transaction>,
  keys: KeyLayer,
  plan: RetryPlan,
): FifoHandler {
  const { consumer, system, log, transactions } = parts;
  const { maxResultBytes, storeTimeoutMs, ...options } = readOptions(dedupOptions, parts.dedup);
  const claimOf = createClaimRequests(parts, options);
  const records = { store: parts.records, system, storeTimeoutMs };
  const senders = createSenderKeys(records, claimOf);
  const withRun = createFifoHandler({ ...parts, fencesByCursor: true });
  /** A transaction writes dedup records and a cursor, so the timeouts of both apply. */
  const timeoutMsOf = (layer: FifoLayer) => Math.min(layer.storeTimeoutMs, storeTimeoutMs);

  /**
   * Runs a message in its step, unless it is a duplicate.
   * @param prefetch how many further dedup records to read
   */
  const runInStep = async (
    layer: FifoLayer,
    group: Group,
    permit: Permit,
    step: Step<Transaction>,
    stepRun: StepRun,
    prefetch: number,
  ) => {
    const { message, position } = stepRun.item;
    const [context, turn] = group.begin(stepRun.item);
    const work = turn.work ?? claimedBy(message, parts);
    const timed = <T>(read: T | Promise<T>) =>
      withTimeout(system.clock, timeoutMsOf(layer), 'the dedup record', Promise.resolve(read));
    const delivery = {
      message,
      context,
      ...claimOf(
        isSent(message) ? await timed(senders.resolveIn(step, message, work)) : work,
        context.round,
      ),
    };
    const { claim } = delivery;
    const refuse = async (refusal: Refusal) =>
      outcomeOf(
        await verdictOfRefusal(
          { consumer, telemetry: layer.telemetry, maxResultBytes },
          refusal,
          delivery,
        ),
      );
    const idAt = (seq: number) => {
      const next = group.peek({ ...position, seq });
      const key = next && validWorkOf(next, parts)?.key;
      return key === undefined ? [] : dedupIdOf({ consumer, key, round: context.round });
    };
    const ofKey = await timed(
      step.marker(delivery.documentId, () =>
        Array.from({ length: prefetch }, (_, n) => idAt(position.seq + 1 + n)).flat(),
      ),
    );
    const own = await ownRecordOf(
      (id) => timed(step.marker(id)),
      delivery.documentId,
      ofKey,
      claim,
    );
    const { id: documentId, current: marker } = own;
    // Protection: a finished key does not run again in a stream's transaction.
    const decision = decideClaimInStream(marker, claim, (context.attempt ?? 1) - 1);
    if (decision.kind === 'unreadable') throw unreadableRecord(documentId, decision.found);
    if (decision.kind === 'claimed' || decision.kind === 'abandoned') return notStarted;
    if (decision.kind !== 'run' && !(parts.shadow && isDuplicateOrConflict(decision)))
      return refuse(decision);

    const claimed = decision.kind === 'run' ? decision.write : undefined;
    const idempotencyKey = claimed ? effectKeyOf(claimed, own.isAccepted) : shadowKeyOf(claim);
    stepRun.job = {
      message,
      key: claim.key,
      context: extendContext(context, { idempotencyKey }),
      holds: [turn.hold],
      hasOneAttempt: turn.hasOneAttempt,
    };
    stepRun.record = async (outcome) => {
      const { kind, verdict, thrown } = keepingPlace(outcome);
      if (!claimed || kind === 'deferred') return;
      const end = { verdict, attempt: context.attempt ?? 1, hasFailed: true };
      const retrying = retryingAfter(claim, context, end, system.clock.nowMs());
      const released = releasedRecord(
        claimed,
        { failure: thrown?.failure, retrying },
        system.clock.nowMs(),
      );
      const expected = versionOrAbsent(marker);
      const put = await settledPut(records, documentId, released, expected, claim.ttlMs);
      if (put.kind === 'applied' || parts.shadow) return;
      // The handler may have failed because it saw what a duplicate had committed.
      const latest = decideClaim(put.current, claim);
      return isDuplicateOrConflict(latest) ? refuse(latest) : undefined;
    };
    if (turn.afterUnit?.job) return turn.afterUnit;
    const [outcome = notStarted] = await layer.dedup.executor
      .run([stepRun.job], permit, step.transaction)
      .finally(parts.watch?.(stepRun.job));
    if (outcome.kind !== 'done' || step.isStale()) return outcome;
    const recordInCursor =
      !marker && isNumberedOnce(message, claim.key) ? turn.cursor?.recordInCursor : undefined;
    if (claimed && !recordInCursor)
      await step.mark(documentId, { ...claimed, state: 'done' }, claim.ttlMs);
    await step.keep();
    if (!claimed) reportShadowed(layer.telemetry, decision.kind, delivery);
    recordInCursor?.();
    return outcome;
  };

  /** Keeps an outcome until its message is at the head of the stream. */
  const keepUnsuccessful = ({ item, record }: StepRun, outcome: Outcome): void => {
    item.unsuccessful = async () => {
      const replacement = await record?.(outcome).catch(
        logFailure(log, 'warn', 'attempt not recorded under its key', { key: item.work?.key }),
      );
      return replacement ?? outcome;
    };
  };

  /**
   * @returns `undefined` if nothing is committed, because a message was unsuccessful or the
   * messages must run one at a time
   */
  const tryOnce = async (
    transact: Transact,
    layer: FifoLayer,
    group: Group,
    permit: Permit,
  ): Promise<GroupEnd | 'contended' | undefined> => {
    const { executor } = layer.dedup;
    const performed: StepRun[] = [];
    const pending: (PendingWrite & { readonly end: GroupEnd })[] = [];

    const run = async (steps: Steps<Transaction>) => {
      const inside: Group = { ...group, item: (index) => group.item(index, true) };
      const { passed } = await performGroup(layer, inside, async (item) => {
        const [stepRun, step]: [StepRun, Step<Transaction>] = [{ item }, steps.begin()];
        // Prefetch four records for each message run so far. If handlers read each other's writes,
        // groups end early and few reads are wasted.
        const prefetch = Math.min(4 * performed.length, group.size - performed.push(stepRun));
        const outcome = await runInStep(layer, group, permit, step, stepRun, prefetch).catch(
          (error: unknown) => {
            if (step.isStale()) return notStarted;
            return (
              (stepRun.job && executor.commitFailed([stepRun.job], error)[0]) ??
              outcomeOf(notHandled(log, item.message, error))
            );
          },
        );
        if (!step.isStale() || outcome.isAbandoned) stepRun.outcome = outcome;
        // A statement of the handler may still be running, so a savepoint cannot be restored.
        if (outcome.isAbandoned) throw rollback;
        if (stepRun.outcome?.kind !== 'done' || !stepRun.job) await step.discard();
        return stepRun.outcome?.kind === 'done' ? outcome : undefined;
      });
      if (passed.length === 0 && performed[0]?.outcome) throw rollback;
      const move = await planCursorMove(layer, group, passed);
      if (!move) throw streamLostError();
      pending.push(move);
      return move.write;
    };
    const open = async (timed: typeof run, lock?: LockRecords) => {
      const key = lock && (await group.item(0))?.work?.key;
      const documentId = key && dedupIdOf({ consumer, key, round: group.lease.record().round });
      const cursorKey = cursorKeyOf(consumer, group.guard.position.stream);
      return transactions.transact(cursorKey, timed, lock && { lock, documentId }, permit);
    };
    const { kind, error, unsuccessful, readBacks } = await transact({
      rowLocked: layer.dedup.rowLocks && { records: [], cursors: [group.lease] },
      run,
      open,
      pending,
      unsuccessful: () => performed.find(({ outcome }) => outcome?.kind !== 'done')?.outcome,
    });
    // A run that continues needs its lease after the commit too.
    if (kind === 'leaseLost' || (await readBacks?.[0]) === 'lost') throw streamLostError();
    // After a conflict, a handler may have failed because it read outdated data.
    if (kind === 'contended' || (kind === 'outdated' && !unsuccessful)) return 'contended';
    if (kind === 'failed') return void blameWriter(layer, performed, error, unsuccessful);
    const last = performed.at(-1);
    if (last && unsuccessful) keepUnsuccessful(last, unsuccessful);
    if (kind !== 'committed') return undefined;
    for (const { outcome } of performed)
      if (outcome?.kind === 'done') executor.report(outcome, 'ack');
    layer.units?.countCommit();
    return pending[0]?.end;
  };

  /**
   * Counts a rejected commit as a failed attempt if only one handler has written. The database does
   * not say whose write it rejected, so several writers run again, one at a time.
   * @throws the error if the store is at fault
   */
  const blameWriter = (
    { dedup }: FifoLayer,
    performed: StepRun[],
    error: unknown,
    unsuccessful?: Outcome,
  ): void => {
    const last = performed.at(-1);
    const writers = unsuccessful ? performed.slice(0, -1) : performed;
    const [first = last, second] = writers.filter(({ job }) => job);
    if (!first?.job) throw error;
    const [failure = notStarted] = dedup.executor.commitFailed([first.job], error);
    if (!second) keepUnsuccessful(first, failure);
    if (last && unsuccessful?.kind === 'failed') keepUnsuccessful(last, unsuccessful);
  };

  const commit = async (layer: FifoLayer, group: Group): Promise<GroupEnd | undefined> => {
    const head = await group.item(0);
    const withoutTransaction = async (outcomeOfHead: StreamItem['unsuccessful']) =>
      commitCursor(
        layer,
        group,
        await performGroup(layer, { ...group, size: 1 }, async () => outcomeOfHead?.()),
      );
    if (head?.unsuccessful || !mayRun(layer, group)) return withoutTransaction(head?.unsuccessful);
    if (layer.locksRows) await group.readAhead();
    const permit = await layer.dedup.executor.acquire([group.hold]);
    if ('kind' in permit)
      return withoutTransaction(async () => (head?.afterUnit?.job ? head.afterUnit : permit));
    const driver = {
      executor: layer.dedup.executor,
      clock: system.clock,
      timeoutMs: timeoutMsOf(layer),
    };
    const end = await driveTransaction(driver, permit, (transact) =>
      tryOnce(transact, layer, group, permit),
    );
    if (end === 'contended')
      throw new ToolkitError(
        'IN_PROGRESS',
        'every attempt to commit conflicted with another transaction',
      );
    return end ?? (head?.unsuccessful && withoutTransaction(head.unsuccessful));
  };

  const fifo = withRun(
    (layer, turn, guard) => runStream(layer, turn, guard, (group) => commit(layer, group)),
    keys,
    plan,
  );
  // The owner of a derived key must be stored even if the stream's transaction rolls back.
  const deliverSent = neverThrowing(log, async (message, context) => {
    const work = validWorkOf(message, parts);
    if (work) await senders.resolve(message, work);
    return fifo(message, context);
  });
  const deliver: VerdictHandler = (message, context) =>
    (isSent(message) ? deliverSent : fifo)(message, context);
  return Object.assign(deliver, { sweep: fifo.sweep });
}

const isSent = ({ attributes }: Message): boolean =>
  attribute.sender in attributes && attribute.stream in attributes;
