import type { CoordinationStore } from '../../shared/core/coordination.ts';
import type { OutOfOrder } from '../../shared/core/diagnosis.ts';
import type { Failure } from '../../shared/core/errors.ts';
import type { Message } from '../../shared/core/message.ts';
import { isLeased } from '../../shared/core/records.ts';
import { forEachConcurrently } from '../../shared/core/time.ts';
import type { CauseRange } from '../../shared/failures/dead-letters/causes.ts';
import { asOriginal, asTopicLetter } from '../../shared/failures/dead-letters/copies.ts';
import {
  closed,
  isOfRelease,
  queueNameOf,
  retryRequested,
} from '../../shared/failures/dead-letters/decide.ts';
import { withOrderOfRetry } from '../../shared/failures/dead-letters/decide-order.ts';
import {
  isLeftByRetry,
  whyLeftByRetry,
} from '../../shared/failures/dead-letters/decide-repeats.ts';
import type { DeadLetterSelection } from '../../shared/failures/dead-letters/filter.ts';
import type { DeadLetterInspection } from '../../shared/failures/dead-letters/inspection.ts';
import { type Loaded, loadMessage } from '../../shared/failures/dead-letters/messages.ts';
import type { DeadLetterParts } from '../../shared/failures/dead-letters/parts.ts';
import { inRetryOrder } from '../../shared/failures/dead-letters/retry-order.ts';
import { countSelected, ofGroup, selected } from '../../shared/failures/dead-letters/selecting.ts';
import type {
  DeadLetterRecord,
  ListedDeadLetter,
  RetryOwner,
} from '../../shared/failures/dead-letters/store.ts';
import { type DeadLetterInfo, parseDeadLetter } from '../../shared/failures/redrive/parse.ts';
import type { Reason } from '../../shared/failures/redrive/reasons.ts';
import {
  alreadyClaimedReason,
  claimingInOrder,
  type EndHold,
  lockDeadLetter,
  updateDeadLetter,
} from './changes.ts';
import { createDiscardMarks } from './discarded.ts';
import type { Republish } from './republish.ts';

/** A dead letter in the store. */
export type StoredDeadLetter<M = Message> = {
  /** Selects this dead letter in a filter. */
  readonly id: string;
  /** The deduplication key. */
  readonly key: string;
  /**
   * `consumer` and `subscription` are empty for a delayed message that could not be published, or
   * an import that does not name them.
   */
  readonly consumer: string;
  readonly subscription: string;
  readonly stream?: string;
  readonly sequence?: number;
  readonly reason: Reason;
  /** The reason in words. */
  readonly detail: string;
  /** How many times the handler ran, including retries; 0 if it never ran. */
  readonly attempts: number;
  /**
   * The last error of its handler: class, code, the codes of its causes, and where it was thrown;
   * with `errorDetails` also its message and stack.
   */
  readonly error?: Failure & { readonly causes: readonly string[] };
  /** When the message was first dead-lettered. */
  readonly firstDeadAt: Date;
  /** When the message was last dead-lettered. */
  readonly deadAt: Date;
  readonly message: M;
  /** Set if the body was deleted from the payload store. `message.data` is then empty. */
  readonly isBodyMissing?: true;
  /** Set if a retry runs the message after newer messages of its stream or ordering key. */
  readonly outOfOrder?: OutOfOrder;
};

/** The state that one command keeps across dead letters. */
export type Retrier = {
  /**
   * The service that runs a retry, on the dead letter's subscription or its replacement;
   * `undefined` if the message must be republished.
   */
  ownerOf(letter: DeadLetterRecord): Promise<RetryOwner | undefined>;
  /**
   * Republishes a dead letter as `redrive --as accept-new` does.
   * @returns the reason if that is not possible
   */
  redrive(info: DeadLetterInfo, letter: DeadLetterRecord): Promise<string | undefined>;
};

type CommandParts = DeadLetterParts & {
  readonly inspect: DeadLetterInspection;
  readonly republish: Republish;
  readonly newRetrier: () => Retrier;
  readonly marks: CoordinationStore;
  /** Called for each retry that was requested. */
  readonly onRequested: (owner: RetryOwner) => unknown;
};

export type DeadLetterAction = 'retry' | 'discard';

/**
 * `requested`: its service will run it. `published`: it was republished. `left`: it is still a dead
 * letter, or was claimed concurrently.
 */
export type DeadLetterCommandResult =
  | { readonly kind: 'requested' | 'published' | 'discarded' }
  | { readonly kind: 'left'; readonly why: string };

export type DeadLetterCommandWork = {
  /** With `rev`, only a record that still has this revision. */
  readonly of: (DeadLetterSelection & { readonly rev?: number | undefined }) | CauseRange;
  /**
   * Selects only dead letters last written by `untilMs` on the store's clock. Each is tagged with
   * `id`, so a batch is safe to repeat.
   */
  readonly batch?: { readonly id: string; readonly untilMs: number } | undefined;
  readonly limit?: number | undefined;
  readonly onResult?:
    | ((letter: ListedDeadLetter, result: DeadLetterCommandResult) => void)
    | undefined;
};

type Act = (seen: ListedDeadLetter, batch: string) => Promise<DeadLetterCommandResult>;

const writesAtOnce = 20;
const taken: DeadLetterCommandResult = { kind: 'left', why: alreadyClaimedReason };

/**
 * Lists, counts, retries and discards dead letters. Every call throws STORE_UNAVAILABLE, and may
 * then be repeated.
 */
export function createDeadLetterCommands(parts: CommandParts) {
  const { payloads, log } = parts;

  const publish = async (
    { id, record: letter }: ListedDeadLetter,
    endHold: EndHold,
    { redrive }: Retrier,
  ): Promise<DeadLetterCommandResult> => {
    let why: string | undefined = 'its body is no longer stored';
    try {
      const loaded = letter.message && (await loadMessage(payloads, letter.message));
      if (loaded?.isWhole)
        why = isOfRelease(letter)
          ? await parts.republish(loaded.message, `${id} ${letter.deadAtMs}`)
          : await redrive(parseDeadLetter(asTopicLetter(id, letter, loaded)), letter);
    } finally {
      await endHold(why === undefined);
    }
    if (why === undefined) return { kind: 'published' };
    log.warn(
      { id, key: letter.key, reason: why },
      'dead letter not retried; it stays in the store',
    );
    return { kind: 'left', why };
  };

  const retrying = (): Act => {
    const retrier = parts.newRetrier();
    const claimInOrder = claimingInOrder(parts);
    return async (seen, batch) => {
      const owner = isOfRelease(seen.record) ? undefined : await retrier.ownerOf(seen.record);
      if (!owner) {
        const endHold = await claimInOrder(seen, () => lockDeadLetter(parts, seen, batch));
        return typeof endHold === 'string'
          ? { kind: 'left', why: endHold }
          : publish(seen, endHold, retrier);
      }
      const requested = await claimInOrder(seen, () =>
        updateDeadLetter(parts, seen, (current) => ({
          ...retryRequested(current),
          ...owner,
          batch,
        })),
      );
      if (typeof requested === 'string') return { kind: 'left', why: requested };
      await parts.onRequested(owner);
      return { kind: 'requested' };
    };
  };

  const discarding = (): Act => {
    const markDiscarded = createDiscardMarks(parts, parts.marks);
    return async (seen, batch) => {
      if (isLeased(seen)) return taken;
      // Protection: a seek does not bring a discarded message back.
      await markDiscarded(seen);
      // Protection: a discarded dead letter does not run.
      const isClosed = await updateDeadLetter(parts, seen, ({ record }) => ({
        ...closed(record, 'discarded'),
        batch,
      }));
      return isClosed ? { kind: 'discarded' } : taken;
    };
  };

  async function* chosen(
    verb: DeadLetterAction,
    { of, batch, limit = Number.POSITIVE_INFINITY, onResult }: DeadLetterCommandWork,
  ): AsyncGenerator<ListedDeadLetter> {
    const all = 'group' in of ? ofGroup(parts, parts.inspect, of) : selected(parts, of);
    const rev = 'rev' in of ? of.rev : undefined;
    const left = new Map<Reason, number>();
    let count = 0;
    for await (const letter of all) {
      if (batch && (letter.writtenAtMs > batch.untilMs || letter.record.batch === batch.id))
        continue;
      if (rev !== undefined && letter.record.rev !== rev) continue;
      const { reason } = letter.record;
      if (verb === 'retry' && isLeftByRetry(of, reason)) {
        left.set(reason, (left.get(reason) ?? 0) + 1);
        onResult?.(letter, { kind: 'left', why: whyLeftByRetry(reason) });
        continue;
      }
      yield letter;
      if (++count === limit) break;
    }
    for (const [reason, letters] of left)
      log.warn(
        { reason, letters },
        'dead letters left, because their retry can repeat an effect; select them by id or reason',
      );
  }

  /** @returns how many it retried or discarded */
  const work = async (verb: DeadLetterAction, given: DeadLetterCommandWork): Promise<number> => {
    const act = verb === 'retry' ? retrying() : discarding();
    /**
     * The last dead letter in progress per stream, ordering key or key. Retries must be requested
     * in order.
     */
    const turns = new Map<string, Promise<DeadLetterCommandResult>>();
    let count = 0;
    const one = async (seen: ListedDeadLetter) => {
      const { consumer, key } = seen.record;
      const queue = queueNameOf(seen.record) || key;
      const turn = (turns.get(queue) ?? Promise.resolve()).then(() =>
        act(seen, given.batch?.id ?? ''),
      );
      turns.set(queue, turn);
      const result = await turn;
      if (turns.get(queue) === turn) turns.delete(queue);
      given.onResult?.(seen, result);
      if (result.kind === 'left') return;
      count += 1;
      // The caller logs a batch once as a whole.
      log[given.batch ? 'debug' : 'info'](
        { id: seen.id, consumer, key },
        verb === 'retry' ? 'retry requested by an operator' : 'message discarded by an operator',
      );
    };
    await forEachConcurrently(
      writesAtOnce,
      verb === 'retry' ? inRetryOrder(parts, chosen(verb, given)) : chosen(verb, given),
      one,
    );
    return count;
  };

  return {
    async *list(selection: DeadLetterSelection): AsyncGenerator<StoredDeadLetter> {
      for await (const { id, record } of selected(parts, selection))
        if (record.message)
          yield described(id, record, await loadMessage(payloads, record.message));
    },
    count: (selection: DeadLetterSelection): Promise<number> => countSelected(parts, selection),
    work,
  };
}

function described(
  id: string,
  record: DeadLetterRecord,
  { message, isWhole }: Loaded,
): StoredDeadLetter {
  const { key, consumer, subscription, stream, seq, reason, detail, attempts, failure } = record;
  const { outOfOrder } = withOrderOfRetry(record);
  return {
    id,
    key,
    consumer,
    subscription,
    reason,
    detail,
    attempts,
    message: asOriginal(record, message),
    ...(stream !== '' && { stream, sequence: seq }),
    ...(failure && { error: { ...failure, causes: failure.causes ?? [] } }),
    firstDeadAt: new Date(record.firstDeadAtMs),
    deadAt: new Date(record.deadAtMs),
    ...(!isWhole && { isBodyMissing: true }),
    ...(outOfOrder && { outOfOrder }),
  };
}
