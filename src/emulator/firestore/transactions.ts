import { randomUUID } from 'node:crypto';
import { churnMap } from '../core/churn-map.ts';
import { aborted, invalidArgument, type RpcError } from '../core/grpc.ts';
import { readyQueue } from '../core/ready-queue.ts';
import type { Time } from '../core/time.ts';
import type { CommitResponse, DatabaseJournal, KeptOutcome } from './journaled.ts';
import { ageIn, type Priority, transactionId } from './priority.ts';

/** What the commit of a transaction answers, again and again. */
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

/** How long a transaction may go unused, and how long it may take in all. */
const idleMs = 60_000;
const totalMs = 270_000;
/** A client tries a commit again, with the same id, for up to ten minutes. */
const rememberedMs = 600_000;
/**
 * Nor do that many others commit between its two tries, and a busy hour must not fill the memory.
 */
const mostRemembered = 20_000;

export type Transactions = {
  /** @param retried the id of the transaction whose age this one inherits; ignored if unknown */
  begin(snapshotAtMicros?: number, retried?: string): Transaction;
  /** The priority of a commit without a transaction: younger than all that have begun. */
  nextPriority(): Priority;
  isLive(transaction: Transaction): boolean;
  /**
   * @throws RpcError the outcome of a transaction that was refused; INVALID_ARGUMENT for one that
   * is over or unknown
   */
  live(id: string): Transaction;
  outcomeOf(id: string): CommitResult | undefined;
  /** Releases what the transaction holds; one without an outcome is as if it had never been. */
  end(transaction: Transaction, outcome?: CommitResult): void;
  /** The same for an id, if it is that of a live one. */
  endById(id: string): void;
  /** How many are live. */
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
  // Ids of an emulator that ran before on the same port must not meet ours.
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
   * The ids of the outcomes, oldest first. A map finds its first entry only behind all that were
   * deleted.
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
      if (outcomes.size < mostRemembered && nowMs < (outcomes.get(oldest)?.forgetAtMs ?? 0)) break;
      byAge.take();
      forget(oldest);
    }
    const forgetAtMs = nowMs + rememberedMs;
    outcomes.set(id, { outcome, forgetAtMs });
    byAge.push(id);
    // One that was refused changed nothing: after a restart its id is unknown, which sends the
    // client to a new run all the same.
    if (outcome.kind === 'committed')
      journal.remember({ id, response: outcome.response, forgetAtMs });
  };
  const forget = (id: string) => {
    outcomes.delete(id);
    journal.forget(id);
  };
  /** Reads move the end; the one timer looks again when it fires. */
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
