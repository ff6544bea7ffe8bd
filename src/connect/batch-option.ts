import type { BatchConfig } from '../runtime/batches.ts';
import { type BatchOptions, batchLimitsOf, batchShape } from '../shared/batch/options.ts';
import type { Context } from '../shared/core/delivery.ts';
import { invalid } from '../shared/core/errors.ts';
import type { Message } from '../shared/core/message.ts';
import { is } from '../shared/core/option-checks.ts';
import { pullOptions } from '../shared/transports/pull.ts';

export const batchRule = is.object(batchShape);

type Call = (messages: Message[], context: Context) => Promise<unknown>;

type Given = {
  readonly batch?: BatchOptions | undefined;
  readonly concurrency?: number | undefined;
  readonly pull?: { readonly concurrency?: number | undefined } | undefined;
  readonly fifo?: { readonly commitEvery?: number | undefined } | undefined;
};

/** @throws INVALID_SETTINGS */
export function batchConfigOf(
  { batch, concurrency, pull, fifo }: Given,
  handle: (messages: Message[], context: Context) => unknown,
  traced: (handle: Call) => Call,
): BatchConfig | undefined {
  if (!batch) return undefined;
  if (fifo?.commitEvery !== undefined)
    throw invalid(
      "subscribe: batch and fifo.commitEvery are both set; remove fifo.commitEvery: a stream's position is saved for each batch",
    );
  return {
    ...batchLimitsOf(batch, concurrency ?? pull?.concurrency, pullOptions.concurrency),
    handle: traced(async (...given) => handle(...given)),
  };
}
