import type { BatchConfig } from '../runtime/batches.ts';
import { type BatchOptions, batchLimitsOf, batchShape } from '../shared/batch/options.ts';
import { invalid } from '../shared/core/errors.ts';
import { is } from '../shared/core/option-checks.ts';
import { pullOptions } from '../shared/transports/pull.ts';

export const batchRule = is.object(batchShape);

type Given = {
  readonly batch?: BatchOptions | undefined;
  readonly concurrency?: number | undefined;
  readonly pull?: { readonly concurrency?: number | undefined } | undefined;
  readonly fifo?: { readonly commitEvery?: number | undefined } | undefined;
};

/** @throws INVALID_SETTINGS */
export function batchConfigOf({ batch, concurrency, pull, fifo }: Given, handle: unknown): BatchConfig | undefined {
  if (!batch) return undefined;
  if (fifo?.commitEvery !== undefined)
    throw invalid(
      "subscribe: batch and fifo.commitEvery are both set; remove fifo.commitEvery: a stream's position is saved for each batch",
    );
  return { ...batchLimitsOf(batch, concurrency ?? pull?.concurrency, pullOptions.concurrency), handle: handle as BatchConfig['handle'] };
}
