import { failOwnCall, invalid } from '../core/errors.ts';
import type { Message } from '../core/message.ts';
import { describeExtraOptions } from '../core/option-checks.ts';
import type { Job } from './job.ts';

/** The message that a handler is answering, and how many messages it has sent for it before. */
export type SendSource = {
  readonly message: Message;
  readonly idempotencyKey: string;
  readonly sentBefore: number;
  /** Set in a replay: the publish time of `message`. */
  readonly replayedFromMs?: number | undefined;
};

/** Writes a handler's message into its transaction. */
export type Sender<T = never> = (transaction: T, draft: never, by: SendSource) => Promise<unknown>;

/** The `send` of one handler call. @param jobOf finds the job that a sent message answers */
export function createSends(send: Sender, transaction: never, jobOf: (source?: Message) => Job) {
  const results: SendResult[] = [];
  const counts = new Map<Job, number>();
  const write = async (draft: never, source: Message | undefined, more: readonly unknown[]) => {
    const extra = describeExtraOptions(
      'send',
      [draft, source?.data ? undefined : source, ...more],
      1,
    );
    if (extra) failOwnCall(invalid(`${extra}. Set it in the message`));
    const job = jobOf(source);
    const sentBefore = counts.get(job) ?? 0;
    counts.set(job, sentBefore + 1);
    return send(transaction, draft, {
      message: job.message,
      idempotencyKey: job.context.idempotencyKey ?? '',
      sentBefore,
      replayedFromMs: job.context.isReplayed ? (job.message.publishTimeMs ?? 0) : undefined,
    });
  };
  return {
    send(draft: never, source?: Message, ...more: readonly unknown[]): Promise<unknown> {
      const result = new SendResult((resolve) => resolve(write(draft, source, more)));
      Promise.prototype.then.call(result, undefined, () => {});
      results.push(result);
      return result;
    },
    hasUnawaited: () => results.some(({ isAwaited }) => !isAwaited),
    /** If a `send` fails and the handler did not await it, the transaction must not commit. */
    unawaited: () => Promise.all(results.filter(({ isAwaited }) => !isAwaited)),
  };
}

/** The promise of a `send`, which tracks whether the handler has awaited it. */
class SendResult extends Promise<unknown> {
  isAwaited = false;

  // biome-ignore lint/suspicious/noThenProperty: `await`, `catch` and `finally` all call it.
  override then<A = unknown, B = never>(
    onFulfilled?: ((value: unknown) => A | PromiseLike<A>) | null,
    onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true;
    return super.then(onFulfilled, onRejected);
  }
}
