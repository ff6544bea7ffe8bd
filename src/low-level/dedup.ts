import type { Handler, VerdictHandler } from '../shared/core/delivery.ts';
import { checkedParts, checkHandler } from '../shared/core/guards.ts';
import { readOptions } from '../shared/core/options.ts';
import { createKeyLayer, type KeyLayer } from '../shared/dedup/key-layer.ts';
import type { DedupParts } from '../shared/dedup/key-layer-parts.ts';
import { dedupOptions } from '../shared/dedup/options.ts';
import { runLimitOf } from '../shared/dedup/run-limit.ts';
import { createExecutor } from '../shared/execution/executor.ts';
import { asPublicLayer } from './public-layer.ts';
import { planOf } from './retry-plans.ts';

/** Lets `createFifo` find the layer behind a handler, where users write `fifo(dedup(handle))`. */
export const keyLayers = new WeakMap<Handler, KeyLayer>();

/**
 * Creates a layer that runs a handler once per message (protocol 1). It claims the message's key in
 * the store, runs the handler and records the outcome before the ack. A duplicate of a finished
 * message is acked without running. A duplicate of a running message waits if the run is in this
 * process, and is nacked otherwise. If the handler fails, the key is released for the next
 * delivery.
 *
 * ```ts
 * const dedup = createDedup({ consumer: 'billing', store: firestoreRecordStore(db, system.clock, 'ptk-dedup'), system, log });
 * const handle = dedup(async (message) => charge(JSON.parse(message.data.toString())));
 * ```
 *
 * @throws INVALID_SETTINGS at creation, never while handling messages
 */
export function createDedup(parts: DedupParts): (handle: Handler) => VerdictHandler {
  parts = checkedParts('createDedup', parts, { store: 'records' });
  const limit = runLimitOf(parts, parts.options);
  return (handle) => {
    checkHandler('dedup', handle, true);
    const layer = createKeyLayer(parts, createExecutor(parts, handle, { limit }), {
      plan: planOf(parts.retry, readOptions(dedupOptions, parts.options).maxAttempts),
      storeMeter: parts.meter,
    });
    const handler = asPublicLayer(layer.deliver);
    keyLayers.set(handler, layer);
    return handler;
  };
}
