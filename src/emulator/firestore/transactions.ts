import { randomUUID } from 'node:crypto';
import { churnMap } from '../core/churn-map.ts';
import { aborted, invalidArgument, type RpcError } from '../core/grpc.ts';
import { readyQueue } from '../core/ready-queue.ts';
import type { Time } from '../core/time.ts';
import type { CommitResponse, DatabaseJournal, KeptOutcome } from './journaled.ts';
import { ageIn, type Priority, transactionId } from './priority.ts';

/** The outcome of a transaction's commit, which a repeated commit returns again. */
export type CommitResult =
  | { readonly kind: 'committed'; readonly response: CommitResponse }
  | { readonly kind: 'refused'; readonly error: RpcError };

export const contention = (): RpcError =>
  aborted('Too much contention on these documents. Please try again.');

export type Transaction = {
  readonly id: string;
  readonly priority: Priority;
  /** Set for a read-only transaction: the instant that all of its reads see. */
  readonly snapshotAtMicros: number | undefined;
  readonly startedAtMs: number;
  usedAtMs: number;
  readonly whenEnded: Set<() => void>;
};

/** A transaction expires after `idleMs` without use, or `totalMs` after it began. */
const idleMs = 60_000;
const totalMs = 270_000;
/**
 * How long the result of a commit is kept, to answer a repeated commit. Clients retry a commit with
 * the same transaction id for up to ten minutes.
 */
const outcomeRetentionMs = 600_000;
/**
 * The most commit results to keep, which limits memory under load. Fewer transactions than this are
 * expected to commit between two attempts of one commit.
 */
const maxOutcomes = 20_000;

export type Transactions = {
  /**
   * @param retried the id of the transaction that this one retries, and whose priority in lock
   *   conflicts it inherits; ignored if unknown
   */
  begin(snapshotAtMicros?: number, retried?: string): Transaction;
  /** The lock priority for a commit outside a transaction. It ranks after all open transactions. */
  nextPriority(): Priority;
  isLive(transaction: Transaction): boolean;
  /**
   * Returns an open transaction, and restarts its idle timeout.
   * @throws RpcError the original error if the transaction was rejected; INVALID_ARGUMENT if it has
   * otherwise ended or is unknown
   */
  live(id: string): Transaction;
  outcomeOf(id: string): CommitResult | undefined;
  /**
   * Ends a transaction and releases its locks. `outcome` is kept to answer a repeated commit;
   * without it, the transaction is forgotten.
   */
  end(transaction: Transaction, outcome?: CommitResult): void;
  /** Ends the transaction with this id, if it is open, and keeps no commit result for it. */
  endById(id: string): void;
  /** The number of open transactions. */
  count(): number;
  forgetOutcomes(): void;
  close(): void;
};

export type TransactionsParts = {
  readonly time: Time;
  readonly journal: DatabaseJournal;
  readonly kept: readonly KeptOutcome[];
  readonly whenEnded: (transaction: Transaction) => void;
};

export function createTransactions({
  time,
  journal,
  kept,
  whenEnded,
}: TransactionsParts): Transactions {
  // A random prefix avoids collisions with the ids of an earlier emulator on the same port.
  const prefix = randomUUID();
  let serial = 0;
  const live = churnMap<string, { readonly transaction: Transaction; cancelExpiry: () => void }>();
  const outcomes = new Map<
    string,
    { readonly outcome: CommitResult; readonly forgetAtMs: number }
  >();
  for (const { id, response, forgetAtMs } of kept)
    outcomes.set(id, { outcome: { kind: 'committed', response }, forgetAtMs });
  /**
   * The ids of the transactions whose commit results are kept, oldest first. Reading a Map's first
   * entry instead would be slow, because the iterator has to skip all deleted entries.
   */
  const byAge = readyQueue<string>();
  for (const { id } of kept) byAge.push(id);

  const expiresAtMs = ({ startedAtMs, usedAtMs }: Transaction) =>
    Math.min(usedAtMs + idleMs, startedAtMs + totalMs);
  const end = (transaction: Transaction, outcome?: CommitResult) => {
    const entry = live.get(transaction.id);
    if (!entry) return;
    entry.cancelExpiry();
    live.delete(transaction.id);
    if (outcome) remember(transaction.id, outcome);
    whenEnded(transaction);
    for (const notify of transaction.whenEnded) notify();
  };
  const remember = (id: string, outcome: CommitResult) => {
    const nowMs = time.nowMs();
    for (let oldest = byAge.peek(); oldest !== undefined; oldest = byAge.peek()) {
      if (outcomes.size < maxOutcomes && nowMs < (outcomes.get(oldest)?.forgetAtMs ?? 0)) break;
      byAge.take();
      forget(oldest);
    }
    const forgetAtMs = nowMs + outcomeRetentionMs;
    outcomes.set(id, { outcome, forgetAtMs });
    byAge.push(id);
    // A rejected commit changed nothing, so it is not persisted. After a restart its id is unknown,
    // which also makes the client rerun the transaction.
    if (outcome.kind === 'committed')
      journal.remember({ id, response: outcome.response, forgetAtMs });
  };
  const forget = (id: string) => {
    outcomes.delete(id);
    journal.forget(id);
  };
  /**
   * Ends a transaction when it expires. Reads postpone the expiry, so the timer checks the expiry
   * time again when it fires, and restarts if needed.
   */
  const watchExpiry = (transaction: Transaction): (() => void) =>
    time.at(expiresAtMs(transaction), () => {
      const entry = live.get(transaction.id);
      if (!entry) return;
      if (time.nowMs() >= expiresAtMs(transaction)) end(transaction);
      else entry.cancelExpiry = watchExpiry(transaction);
    });

  const nextPriority = (age = serial): Priority => ({ age, serial: serial++ });

  return {
    nextPriority: () => nextPriority(),
    isLive: ({ id }) => live.get(id) !== undefined,
    begin(snapshotAtMicros, retried = '') {
      const nowMs = time.nowMs();
      const priority = nextPriority(ageIn(prefix, retried));
      const transaction: Transaction = {
        id: transactionId(prefix, priority),
        priority,
        snapshotAtMicros,
        startedAtMs: nowMs,
        usedAtMs: nowMs,
        whenEnded: new Set(),
      };
      live.add(transaction.id, { transaction, cancelExpiry: watchExpiry(transaction) });
      return transaction;
    },
    live(id) {
      const transaction = live.get(id)?.transaction;
      if (transaction && time.nowMs() < expiresAtMs(transaction)) {
        transaction.usedAtMs = time.nowMs();
        return transaction;
      }
      const outcome = outcomes.get(id)?.outcome;
      if (outcome?.kind === 'refused') throw outcome.error;
      throw invalidArgument('The referenced transaction has expired or is no longer valid.');
    },
    outcomeOf: (id) => outcomes.get(id)?.outcome,
    end,
    endById(id) {
      const entry = live.get(id);
      if (entry) end(entry.transaction);
    },
    count: live.size,
    forgetOutcomes() {
      for (let id = byAge.take(); id !== undefined; id = byAge.take()) forget(id);
    },
    close() {
      for (const { transaction, cancelExpiry } of live.values()) {
        cancelExpiry();
        live.delete(transaction.id);
      }
    },
  };
}
