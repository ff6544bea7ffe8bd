import { nack } from '../../shared/core/delivery.ts';
import { attribute, type Message } from '../../shared/core/message.ts';
import type { ExecutorOptions } from '../../shared/execution/executor.ts';
import { type Directive, effectiveWithinMs } from '../../shared/fifo/directives/decide.ts';
import type { RuntimeContext } from '../context/context.ts';
import type { ConsumerConfig } from './layers.ts';
import type { Wrapper } from './wrappers.ts';

// A worker that cannot read the directives could miss a pause, an erasure or a replay, so its
// messages wait (protocol 11.1).

type Context = Pick<RuntimeContext, 'directives' | 'config'>;
type Consumer = Pick<ConsumerConfig, 'mode' | 'lease' | 'fifo'>;
type Prepare = NonNullable<ExecutorOptions['prepare']>;

/** Whether a message must wait while the directives cannot be read. */
export function needsDirectives(
  { directives, config: { keyStore } }: Context,
  { mode, lease, fifo }: Consumer,
  { attributes }: Message,
): boolean {
  if (mode === 'inbox' || (fifo && attribute.stream in attributes)) return true;
  if (lease?.onOutage === 'open' || lease?.shadow) return false;
  const hasKeysInDatabase =
    mode === 'lease' && keyStore !== 'redis' && typeof keyStore !== 'object';
  // Any other worker may have no database, or no access to it.
  return hasKeysInDatabase || directives.wasRead();
}

/**
 * A listener can be late or silent, so a replayed message could pass for a duplicate.
 * @returns a wrapper whose handler throws STORE_UNAVAILABLE
 */
export const checkingForMissedReplay =
  (context: Context, consumer: Consumer, directive: () => Directive): Wrapper =>
  (next) =>
  async (message, delivery) => {
    const known = directive().replay;
    const verdict = await next(message, delivery);
    const isFinished = verdict.kind === 'ack' && ['old', 'duplicate'].includes(verdict.reason);
    if (isFinished && needsDirectives(context, consumer, message))
      await context.directives.confirm(effectiveWithinMs);
    const isNew = (directive().replay ?? known)?.atMs !== known?.atMs;
    // Protection: a worker that may have missed a replay does not ack a finished message.
    if (isNew && (isFinished || verdict.reason === 'parked'))
      return nack('storeUnavailable', 1_000);
    return verdict;
  };

/** @returns a wrapper whose handler throws STORE_UNAVAILABLE */
export const confirmingDirectives =
  (context: Context, consumer: Consumer): Wrapper =>
  (next) =>
  (message, delivery) => {
    const reading = needsDirectives(context, consumer, message)
      ? context.directives.confirm()
      : undefined;
    return reading ? reading.then(() => next(message, delivery)) : next(message, delivery);
  };

/** Covers the messages that have waited since their delivery, and the parked ones. */
export const unlessDirectivesAreStale =
  (context: Context, consumer: Consumer, prepare: Prepare): Prepare =>
  (job) =>
    context.directives.isStale() && needsDirectives(context, consumer, job.message)
      ? nack('storeUnavailable', 1_000)
      : prepare(job);
