import { ack, type LayerParts, nack, telemetry, type Verdict, verdictOf, verdictOfError } from '../core/delivery.ts';
import { textOf } from '../core/errors.ts';
import { halvesOf } from '../core/lists.ts';
import { type Result, resultOf } from '../core/result.ts';
import { jittered, pause } from '../core/time.ts';
import { timedTransaction } from '../core/timed-transaction.ts';
import { effectKeyOf } from '../dedup/decide.ts';
import { contentionPauseMs, contentionTries } from '../dedup/inbox.ts';
import { type Delivery, duplicateOf } from '../dedup/outcomes.ts';
import type { Item } from '../fifo/waiting.ts';
import { reportSplit } from './calls.ts';
import { decideJoin, decideResult, headsOf, type JoinDecision, jointOf, resultsToRecord } from './decide.ts';
import type { Line } from './line.ts';
import { type Call, givenBack, type Member } from './member.ts';
import type { Move, Progress } from './progress.ts';
import type { BatchTransactions, BatchWork, BatchWrites } from './store.ts';

/** A message that waits for a transaction. Its dedup record has not been read yet. */
export type InboxEntry = {
  /** Absent if the message did not get as far as the handler; it is then alone, and has a `result`. */
  readonly joined: { readonly member: Member; readonly delivery: Delivery } | undefined;
  readonly line: (Line & { readonly progress: Progress }) | undefined;
  /** Set if `line` is. */
  readonly item: Item | undefined;
  isAlone: boolean;
  /** A result that is known already, and only has to be recorded. */
  result: Result | undefined;
  isEnded: boolean;
  /** Handles and ends it in a transaction of its own, by the rules for single messages. Never rejects. */
  handleAlone(): Promise<void>;
  end(verdict: Verdict): void;
};

export type CommitParts<Transaction> = LayerParts & {
  readonly transactions: BatchTransactions<Transaction>;
  readonly call: Call<Transaction>;
  readonly storeTimeoutMs: number;
  readonly shadow?: boolean | undefined;
};

type Joint = InboxEntry['joined'] & { readonly entry: InboxEntry; readonly decision: Exclude<JoinDecision, { kind: 'alone' }> };

/** The progress of one transaction attempt. */
type Attempt = { joint: readonly Joint[]; result?: Result; moves: Move[]; isSent: boolean };

/**
 * Handles batches in transactions. A shared transaction only ever commits successes. It is split if it fails, and whatever is not a success is decided
 * and recorded in the transaction of a single message, so attempts, waits and dead letters follow the same rules as without batches.
 */
export function createCommits<Transaction>(parts: CommitParts<Transaction>): (batch: readonly InboxEntry[]) => Promise<void> {
  const { consumer, transactions, call, system, log, storeTimeoutMs } = parts;
  const watched = telemetry(parts);

  const transact = (ids: readonly string[], work: BatchWork<Transaction>) =>
    timedTransaction(
      system.clock,
      storeTimeoutMs,
      (timed: BatchWork<Transaction>) => transactions.transact(ids, timed),
      work,
      transactions,
    );

  const verdictFor = ({ decision }: Joint, { result }: Attempt): Verdict =>
    decision.kind === 'duplicate' ? ack('duplicate') : verdictOf(result?.status === 'fulfilled' ? result.value : undefined);

  /** Calls the handler with the new messages, and plans the writes that go with its own. */
  const work = async (attempt: Attempt, transaction: Transaction): Promise<BatchWrites | undefined> => {
    const fresh = attempt.joint.flatMap(({ decision, ...one }) => (decision.kind === 'run' ? { ...one, record: decision.write } : []));
    if (fresh.length > 0) {
      const members = fresh.map(({ member: { message, context }, record }) => ({
        message,
        context: { ...context, attempt: 1, idempotencyKey: effectKeyOf(record) },
      }));
      attempt.result = await resultOf(() => call(members, transaction));
      if (decideResult(attempt.result) !== 'done') return undefined;
    }
    for (const [line, ofLine] of Map.groupBy(attempt.joint, ({ entry }) => entry.line)) {
      if (!line) continue;
      const move = await line.progress.plan(
        ofLine.flatMap((one) => (one.entry.item ? { item: one.entry.item, verdict: verdictFor(one, attempt) } : [])),
      );
      if (!move) return undefined;
      attempt.moves.push(move);
    }
    attempt.isSent = true;
    const records = fresh.map(({ delivery: { documentId, claim }, record }) => ({ documentId, record, keepMs: claim.ttlMs }));
    // Protection: a batch commits with its dedup records.
    return { records, cursors: attempt.moves.map(({ write }) => write) };
  };

  const finish = async (attempt: Attempt) => {
    for (const one of attempt.joint) {
      const { entry, decision, delivery } = one;
      if (decision.kind === 'duplicate') await duplicateOf({ consumer, telemetry: watched, maxResultBytes: 0 }, decision.record, delivery);
      else watched.count('ptk.dedup.handled', { outcome: 'processed' });
      entry.end(verdictFor(one, attempt));
    }
  };

  /** One transaction. `changed`: some entries have ended or are alone now, so the rest must be sorted again. */
  const commitOnce = async (entries: readonly InboxEntry[]): Promise<'changed' | 'contended' | 'split'> => {
    const joined = entries.flatMap((entry) => (entry.joined ? { ...entry.joined, entry } : []));
    const attempt: Attempt = { joint: [], moves: [], isSent: false };
    const ids = joined.map(({ delivery }) => delivery.documentId);
    const answer = await transact(ids, (markers, transaction) => {
      const seen = new Set<string>();
      const decided = joined.flatMap((one, index) => {
        const isRepeated = seen.size === seen.add(one.delivery.documentId).size;
        const decision = decideJoin(markers[index], one.delivery.claim, parts.shadow);
        if (!isRepeated && decision.kind !== 'alone') return { ...one, decision };
        one.entry.isAlone = true;
        return [];
      });
      const joint = new Set(jointOf(entries));
      attempt.joint = decided.filter(({ entry }) => joint.has(entry));
      return work(attempt, transaction);
    }).catch((error: unknown) => ({ error }));

    const commit = answer === 'committed' ? answer : attempt.isSent ? 'unknown' : 'notSent';
    const cursors = await Promise.all(attempt.moves.map((move) => move.settle(commit)));
    if (answer === 'committed' || cursors.includes('applied')) {
      await finish(attempt);
      return 'changed';
    }
    if (entries.some(({ line }) => line?.isStopped)) return 'changed';
    // A late renewal of a stream's lease fails the commit, through no fault of the handler.
    if (answer === 'contended' || cursors.includes('changed')) return 'contended';
    const result: Result | undefined = typeof answer === 'object' ? { status: 'rejected', reason: answer.error } : attempt.result;
    const received = attempt.joint.flatMap(({ entry, decision }) => (decision.kind === 'run' ? [entry] : []));
    // If all other messages were duplicates, the handler received a single message, so its result belongs to that message.
    const isOwn = answer === 'nothing' && received.length === 1;
    // Protection: a batch that fails in a transaction is split.
    if (!result || (decideResult(result) === 'split' && !isOwn)) return 'split';
    if (typeof answer === 'object') giveBack(entries, answer.error);
    else for (const [entry, own] of resultsToRecord(received, result)) Object.assign(entry, { isAlone: true, result: own });
    return 'changed';
  };

  /** The commit may have been applied. If so, the redelivered messages are duplicates. */
  const giveBack = (entries: readonly InboxEntry[], error: unknown) => {
    log.warn({ consumer, messages: entries.length, reason: textOf(error) }, 'batch not committed; its messages are nacked');
    for (const entry of entries) {
      entry.line?.progress.fail(error);
      entry.end(verdictOfError(error));
    }
  };

  const commitTogether = async (entries: readonly InboxEntry[]): Promise<void> => {
    for (let tries = 1; tries <= contentionTries; tries++) {
      const outcome = await commitOnce(entries);
      if (outcome === 'changed') return;
      if (outcome === 'split') break;
      await pause(system.clock, jittered(system, contentionPauseMs));
    }
    reportSplit(log, consumer, entries.length);
    for (const half of halvesOf(entries)) await handle(half);
  };

  const isLeft = (entry: InboxEntry): boolean => {
    if (entry.line?.isStopped) entry.end(nack('inProgress'));
    else if (!entry.result && entry.joined?.member.context.signal.aborted) Object.assign(entry, { isAlone: true, result: givenBack });
    return !entry.isEnded;
  };

  const handle = async (entries: readonly InboxEntry[]): Promise<void> => {
    for (let left = entries.filter(isLeft); left.length > 0; left = left.filter(isLeft)) {
      const joint = jointOf(left);
      if (joint.length > 1) {
        await commitTogether(joint);
        continue;
      }
      const heads = headsOf(left);
      await Promise.all(heads.flatMap((entry) => (entry.result ? entry.handleAlone() : [])));
      // These call the handler, so they take turns.
      for (const entry of heads) if (isLeft(entry)) await entry.handleAlone();
    }
  };

  return async (batch) => {
    await Promise.all(batch.map(({ line }) => line?.close()));
    await handle(batch).catch((error: unknown) => giveBack(batch, error));
  };
}
