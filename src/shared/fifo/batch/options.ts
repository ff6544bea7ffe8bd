import { is, type Shape } from '../../core/option-checks.ts';

/** How messages are collected for a handler that takes several at once. */
export type BatchOptions = {
  /** The maximum number of messages per handler call: 1 to 5,000, 100 by default. */
  readonly size?: number | undefined;
  /** How long a message waits for its batch to fill: 0 to 600,000 ms, 1,000 by default. */
  readonly waitMs?: number | undefined;
};

export const batchShape: Shape<BatchOptions> = {
  size: is.integer(1, 5_000),
  waitMs: is.integer(0, 600_000),
};

export type BatchLimits = {
  readonly size: number;
  readonly waitMs: number;
  /** How many calls of the handler run at once. */
  readonly concurrency: number;
  /**
   * How many deliveries the transport must hand over at once: those of the running batches, and of
   * one that fills meanwhile.
   */
  readonly deliveries: number;
  /** How many of those may be retries, so that a batch of other messages can still fill. */
  readonly retryDeliveries: number;
};

/**
 * @param concurrency by default two calls, or four if there are as many connections, or as many as hold
 * the messages that the transport handles at once without batches
 * @param connections how many transactions of handlers a pool allows
 * @param transport the default and the maximum of the transport's own concurrency
 */
export function batchLimitsOf(
  { size = 100, waitMs = 1_000 }: BatchOptions,
  concurrency: number | undefined,
  transport: { readonly default: number; readonly max: number },
  connections = 0,
): BatchLimits {
  const calls =
    concurrency ?? Math.max(Math.ceil(transport.default / size), 2, Math.min(connections, 4));
  const deliveries = Math.min((calls + 1) * size, transport.max);
  return { size, waitMs, concurrency: calls, deliveries, retryDeliveries: deliveries - size };
}
