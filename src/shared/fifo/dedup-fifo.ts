import type { Handler } from '../core/delivery.ts';
import { checkParts } from '../core/guards.ts';
import { createDedupLayer, type DedupParts } from '../dedup/dedup.ts';
import { type FifoHandler, fifoNeeds, fifoWith } from './fifo.ts';
import type { FifoParts } from './options.ts';
import { createRun } from './run.ts';

/** `fifo(dedup(handle))`, with the two layers connected by an argument. @throws INVALID_SETTINGS */
export function createDedupFifo(fifoParts: FifoParts, dedupParts: DedupParts): (handle: Handler) => FifoHandler {
  checkParts('createFifo', fifoParts, fifoNeeds);
  const withRun = fifoWith(fifoParts);
  const dedup = createDedupLayer(dedupParts);
  return (handle) => {
    const { handler, inStream } = dedup(handle);
    return withRun((layer) => createRun(layer, handler, inStream), handler, { rules: dedupParts, store: dedupParts.store });
  };
}
