import { dueTimestampOf } from '../../shared/core/due.ts';
import { ToolkitError, textOf } from '../../shared/core/errors.ts';
import { logFailure } from '../../shared/core/log-failure.ts';
import { sizeOf } from '../../shared/core/message-limits.ts';
import { shareCalls } from '../../shared/core/shared-calls.ts';
import { withTimeout } from '../../shared/core/time.ts';
import { isActive } from '../../shared/delay/decide.ts';
import {
  createScheduledTask,
  type EntryParts,
  requestOfCall,
  scheduleEntry,
} from '../../shared/delay/entries.ts';
import { ledgerKeyOf } from '../../shared/delay/ledger.ts';
import {
  cancelWithin,
  type DelaysWithin,
  type LookedUp,
} from '../../shared/delay/transactional.ts';
import { sendInOrder } from '../../shared/outbox/batch-publisher.ts';
import { createLimiter } from '../../shared/outbox/limiter.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { Published } from '../context/message.ts';
import type { OwnWrites, WrittenDelay } from '../context/own-writes.ts';
import type { Delay, Prepared } from '../context/prepare.ts';
import { type TasksPass, taskNotCreated } from './own-tasks.ts';
import { transactionLimits } from './steps.ts';

export type DelayedParts<Transaction> = {
  readonly background: {
    start(): Promise<void>;
    finish(writes: OwnWrites, stallMs: number): Promise<void>;
    createTasks(written: readonly WrittenDelay[]): Promise<TasksPass>;
  };
  delays(): Promise<{ entries: EntryParts; transactional: DelaysWithin<Transaction> }>;
  openOutbox(): Promise<unknown>;
  writeOwn(
    transaction: Transaction,
    group: readonly Prepared[],
    check: (entries: readonly LookedUp[]) => void,
  ): Promise<Published[]>;
  /** Called if a call leaves a task or a tombstone to the background. */
  onLeft(): void;
};

/** How long a call may take to write its entries. */
const writeMs = 15_000;
const transactionsAtOnce = 50;
/** Ten shared statements. A longer queue for a connection would time out. */
const entriesAtOnce = 1_000;
const needsTransaction = Symbol('needs a transaction');

/**
 * Writes the delayed messages and the cancellations of calls that have no transaction. Once such a
 * call has written, the rest happens even if this process dies.
 */
export function createDelayedWrites<Transaction>(
  context: RuntimeContext<Transaction>,
  { background, delays, openOutbox, writeOwn, onLeft }: DelayedParts<Transaction>,
) {
  const { ownWrites, system, log } = context;
  const { clock } = system;
  const inTransactions = createLimiter(clock, transactionsAtOnce, writeMs);
  const inWrites = createLimiter(clock, entriesAtOnce, writeMs);

  /** Runs a transaction of the toolkit's own, and then finishes its tasks and tombstones. */
  const commit = async <T>(
    work: (transaction: Transaction) => Promise<T>,
    isShared = false,
  ): Promise<T> => {
    const store = await context.store();
    const untilMs = clock.monotonicMs() + writeMs;
    const committing = store.transaction(
      async (transaction) => {
        // A frozen process retries too. By then another process may have published the message, and
        // moved or cancelled it.
        if (clock.monotonicMs() >= untilMs)
          throw new ToolkitError('STORE_UNAVAILABLE', 'the transaction took too long');
        const result = await work(transaction);
        return { result, writes: ownWrites.of(transaction), ...ownWrites.take(transaction) };
      },
      { isShared },
    );
    const { result, writes, entries, delays } = await withTimeout(
      clock,
      writeMs,
      store.name,
      committing,
    );
    if (entries.length > 0)
      await background.finish(writes, writeMs).catch((error: unknown) => {
        onLeft();
        log.warn(
          { reason: textOf(error) },
          'a tombstone is not published yet; a relay publishes it',
        );
      });
    else if ((await background.createTasks(delays)).errors.length > 0) onLeft();
    return result;
  };

  /**
   * A message without a stream needs no sequence number, so its entry is the only write.
   * @throws `needsTransaction` if it would replace a message that leaves a tombstone
   */
  const writeAlone = async (
    { unnumbered, delay }: Prepared,
    calledAtMs: number,
  ): Promise<Published> => {
    const { key, topic: target, message } = unnumbered;
    const { id, when, name } = delay as Delay;
    const [{ entries }] = await Promise.all([delays(), background.start()]);
    const looking = entries.ledger.look(ledgerKeyOf(id));
    const { nowMs, stored } = await withTimeout(clock, entries.storeTimeoutMs, 'look', looking);
    const dueAtMs = dueTimestampOf(when, nowMs, name);
    const request = requestOfCall(system, { id, dueAtMs, target, key, message, when }, nowMs);
    const scheduled = await scheduleEntry(entries, request, nowMs, stored, (current) => {
      refuseOvertaken(
        [{ nowMs: current.nowMs, stored: current }],
        clock.monotonicMs() - calledAtMs,
      );
      if (current.record.seqRef && isActive(current.record)) throw needsTransaction;
    });
    const { record } = scheduled;
    await createScheduledTask(entries, scheduled).catch((error: unknown) => {
      ownWrites.leftDelay(record);
      onLeft();
      logFailure(log, 'warn', taskNotCreated, { delayId: id })(error);
    });
    return { key, id, dueAt: new Date(record.dueAtMs) };
  };

  type Call = { readonly group: readonly Prepared[]; readonly calledAtMs: number };

  const writeCalls = (transaction: Transaction, calls: readonly Call[]) =>
    writeOwn(
      transaction,
      calls.flatMap(({ group }) => group),
      (entries) =>
        refuseOvertaken(
          entries,
          clock.monotonicMs() - Math.min(...calls.map((call) => call.calledAtMs)),
        ),
    );
  const sendAlone = (call: Call) =>
    inTransactions(() => commit((transaction) => writeCalls(transaction, [call])));

  /** Concurrent calls have no stream or id in common, because those wait for each other. */
  const sendShared = shareCalls<Call, Published[]>({
    clock,
    limits: transactionLimits,
    sizeOf: ({ group }) => ({
      items: group.length,
      bytes: group.reduce((sum, { unnumbered }) => sum + sizeOf(unnumbered.message), 0),
    }),
    sendAlone,
    isDueToOne: () => false,
    async sendTogether(calls) {
      let mayHaveCommitted = false;
      const work = (transaction: Transaction) =>
        writeCalls(transaction, calls).then((published) => {
          mayHaveCommitted = true;
          return published;
        });
      try {
        const published = await inTransactions(() => commit(work, true));
        return calls.map(({ group }) => ({ response: published.splice(0, group.length) }));
      } catch (error) {
        // One call may have met a locked row, or been refused. A timeout leaves the outcome open.
        if (mayHaveCommitted || clock.monotonicMs() >= (calls[0]?.calledAtMs ?? 0) + writeMs)
          throw error;
        return calls.map(() => 'alone' as const);
      }
    },
  });

  const writeTogether = async (group: readonly Prepared[], calledAtMs: number) => {
    await Promise.all([openOutbox(), delays()]);
    // A transaction on Firestore cannot be told not to wait for a lock.
    return (context.config.database === 'postgres' ? sendShared : sendAlone)({ group, calledAtMs });
  };

  return {
    /** @returns the outcome of each message */
    write(group: readonly Prepared[], calledAtMs: number): Promise<Published>[] {
      // Of two messages with one id, the later must win.
      const ids = new Set(group.map(({ delay }) => delay?.id));
      if (ids.size === group.length && group.every(({ unnumbered }) => unnumbered.stream === ''))
        return group.map((one) =>
          inWrites(() => writeAlone(one, calledAtMs)).catch(async (error: unknown) => {
            if (error !== needsTransaction) throw error;
            return (await writeTogether([one], calledAtMs))[0] as Published;
          }),
        );
      const calls = group.map((one) => ({ ...one, ...Promise.withResolvers<Published>() }));
      void sendInOrder(calls, (part) => writeTogether(part, calledAtMs));
      return calls.map(({ promise }) => promise);
    },
    /** Cancels a message that leaves a tombstone. */
    async cancelOwing(id: string, generation?: number) {
      const store = await context.store();
      return inTransactions(() =>
        commit((transaction) => cancelWithin(store, system, transaction, id, generation)),
      );
    },
  };
}

/**
 * The caller of a publish that stalled before its write may have retried elsewhere, and then moved
 * or cancelled the message.
 */
function refuseOvertaken(entries: readonly LookedUp[], elapsedMs: number): void {
  if (
    elapsedMs >= writeMs &&
    entries.some(({ nowMs, stored }) => stored && nowMs - stored.writtenAtMs < elapsedMs)
  )
    throw new ToolkitError(
      'STORE_UNAVAILABLE',
      'the publish took too long, and its delayed message was changed meanwhile',
    );
}
