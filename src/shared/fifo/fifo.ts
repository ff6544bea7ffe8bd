import { type Handler, neverThrowing, telemetry, type VerdictHandler } from '../core/delivery.ts';
import { checkedParts, checkHandler } from '../core/guards.ts';
import { readOptions } from '../core/options.ts';
import type { SweepPlaces } from '../core/ports.ts';
import { withStoreTimeouts } from '../core/time.ts';
import { createTimedOutClaims } from '../core/timed-out-claims.ts';
import { keyLayers } from '../dedup/dedup.ts';
import type { KeyLayer } from '../dedup/key-layer.ts';
import { withoutDedup } from '../dedup/without-dedup.ts';
import { asPublicLayer, createExecutor } from '../execution/executor.ts';
import { basicRetryPlan } from '../execution/retry-plan.ts';
import { cursorKeyOf } from './cursor.ts';
import { createStreamDelivery } from './delivery.ts';
import { createPassOver } from './gaps/pass-over.ts';
import { type FifoLayer, type FifoParts, fifoOptions, type RuntimeFifoParts } from './options.ts';
import { createBacklog } from './parking/backlog.ts';
import { aheadLimitOf, withBriefReads } from './parking/large-messages.ts';
import { createLocalDeliveries } from './parking/local-deliveries.ts';
import { createPeers } from './parking/peers.ts';
import { createSweep } from './parking/sweep.ts';
import type { Sweep } from './parking/sweep-stream.ts';
import { releaseTimedOutClaim } from './run/claim.ts';
import { type RunStream, runWithoutTransaction } from './run/run.ts';

export type FifoHandler = VerdictHandler & {
  /**
   * Runs parked messages that were left behind. Call it about once a minute, from a timer or a
   * scheduler (protocol 4.10).
   */
  sweep(stream?: string, slots?: SweepPlaces): Promise<Sweep>;
};

/** The dependencies that a fifo layer validates when it is created. */
export const requiredFifoParts = {
  store: 'fifo',
  deadLetters: 'deadLetters',
  system: 'system',
  log: 'log',
} as const;

/**
 * Runs a handler in sequence order, one message at a time per stream across all processes. The
 * cursor advances by compare-and-set, and only after the handler has finished (protocol 4). A
 * message without a stream goes straight to the handler.
 *
 * ```ts
 * const fifo = createFifo({ consumer: 'billing', store: firestoreFifoStore(db, system.clock), system, log, deadLetters });
 * startPull({ subscription, handle: fifo(dedup(charge)), deadLetters, system, log });
 * ```
 *
 * @throws INVALID_SETTINGS here, and never while messages are handled
 */
export function createFifo(parts: FifoParts): (handle: Handler) => FifoHandler {
  parts = checkedParts('createFifo', parts, requiredFifoParts);
  const withRun = createFifoHandler(parts);
  return (handle) => {
    checkHandler('fifo', handle);
    return asPublicLayer(
      withRun(
        runWithoutTransaction,
        keyLayers.get(handle) ?? withoutDedup(parts.consumer, createExecutor(parts, handle)),
      ),
    );
  };
}

/**
 * Assembles a stream engine.
 * @returns a function that takes the way to run a leased stream, and the layer for each message
 */
export function createFifoHandler(parts: RuntimeFifoParts & Pick<FifoLayer, 'fencesByCursor'>) {
  const { system, log, receives, early = 'park', startAt = 1, onPoison = 'block' } = parts;
  const { clock } = system;
  const options = readOptions(fifoOptions, parts.options);
  const deliveries = createLocalDeliveries(
    clock,
    parts.handover?.isInKeyOrder,
    parts.extensionMs,
    parts.memory && aheadLimitOf(parts.store),
  );
  const shared = {
    ...parts,
    // The parts may be an instance of a class, whose methods a spread omits.
    wake: parts.wake?.bind(parts),
    ...(parts.isExpiring && { isExpiring: parts.isExpiring.bind(parts) }),
    ...options,
    early,
    startAt,
    onPoison,
    clock,
    deliveries,
    store: withBriefReads(
      withStoreTimeouts(parts.store, clock, options.storeTimeoutMs),
      parts.memory,
    ),
    telemetry: telemetry(parts),
    peers: createPeers(system, early === 'park', deliveries.handOver),
  };
  const backlog = createBacklog(shared);
  parts.onHolds?.(() => {
    deliveries.endHolds();
    backlog.endHolds();
  });
  // Validate the consumer name now instead of on the first message.
  cursorKeyOf(parts.consumer, 'any');
  parts.onDeliveries?.(deliveries.replaceMessages);

  return (run: RunStream, dedup: KeyLayer): FifoHandler => {
    const layer: FifoLayer = {
      ...shared,
      backlog,
      dedup,
      locksRows: dedup.rowLocks !== undefined,
      timedOutClaims: createTimedOutClaims(shared, log, releaseTimedOutClaim),
      plan: parts.retryPlan ?? {
        ...basicRetryPlan,
        backOff: parts.retry,
        keyAttempts: dedup.rules.options?.maxAttempts ?? 0,
        streamAttempts: options.maxAttempts,
        streamBackOffMs: parts.backOffMs,
        stores: parts.wake ? 'delays' : 'nothing',
        redelivery: receives?.hasKnownBackOff ? 'delayed' : 'unknown',
      },
    };
    const engine = { ...layer, run, passOver: receives && createPassOver(layer, receives) };
    const { deliver, redeliver } = createStreamDelivery(engine);
    const handle = neverThrowing(log, deliver);
    const watching = receives?.membership.watching(
      handle,
      Math.max(options.gapTimeoutMs / 4, 1_000),
    );
    return Object.assign(watching ?? handle, { sweep: createSweep(engine, redeliver) });
  };
}
