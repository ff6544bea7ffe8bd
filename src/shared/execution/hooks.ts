import { verdictOf } from '../core/delivery.ts';
import type { Message } from '../core/message.ts';

/** One call of a handler. */
export type HandlerCall<M = Message> = {
  /** The short name of the subscription. */
  readonly subscription: string;
  /** One message, or the messages of a batch. */
  readonly messages: readonly [M, ...M[]];
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /** The handler's signal. */
  readonly signal: AbortSignal;
};

export type Middleware<M = Message> = (
  call: HandlerCall<M>,
  next: () => Promise<unknown>,
) => unknown;

/** A failed call, and what the toolkit does about it. */
export type FailedCall<M = Message> = Omit<HandlerCall<M>, 'signal'> & {
  readonly next: 'retry' | 'deadLetter' | 'block';
};

/**
 * Calls a handler through its middleware. The handler's result or error stands unless a middleware
 * throws or returns a verdict, so a missing `return` or `await` acks nothing by accident.
 */
export async function callThrough(
  [first, ...rest]: readonly Middleware[],
  call: HandlerCall,
  handle: () => unknown,
): Promise<unknown> {
  if (!first) return handle();
  let inner: Promise<unknown> | undefined;
  let cause: unknown;
  let hasReturned = false;
  const next = () => {
    const isAllowed = !inner && !hasReturned;
    const result = isAllowed
      ? callThrough(rest, call, handle)
      : Promise.reject(new Error('a middleware must call next once, before it returns', { cause }));
    result.catch((error: unknown) => (cause ??= error));
    inner ??= result;
    return result;
  };
  try {
    const returned = await first(call, next);
    if ([returned].flat().some((value) => verdictOf(value) === value)) return returned;
  } finally {
    hasReturned = true;
    await inner?.catch(() => {});
  }
  if (!inner)
    throw new Error(
      "a middleware returned without calling next; call it, or return a verdict such as ack('skipped')",
    );
  return inner;
}
