import { errorCodeOf, textOf } from '../core/errors.ts';
import { keyOrIdOf, logIdsOf, type Message } from '../core/message.ts';
import type { Outcome } from '../execution/job.ts';
import type { KeyDelivery, KeyMode, RunUnclaimed } from './key-delivery.ts';
import type { DedupParts, KeySteps } from './key-layer-parts.ts';
import type { KeyedWork } from './run.ts';
import type { Strategy } from './strategy.ts';

// The two options that let a handler run without deduplication: `onOutage` and `onMissingKey`.

/**
 * The minimum ack deadline is 10 s. This leaves time for the handler even if both the claim and the
 * final write time out.
 */
export const outageTimeoutMs = 3_000;

/** A handler's transaction needs the store anyway. */
export const survivesOutage = ({ shadow, onOutage }: DedupParts, strategy: Strategy): boolean =>
  !strategy.commitsRecord && (Boolean(shadow) || onOutage === 'open');

/** Runs the handler if the store is unavailable, and in shadow mode after any error of the store. */
export const runningInOutage = (mode: KeyMode, steps: KeySteps, run: RunUnclaimed): KeyMode => ({
  ...mode,
  async onStoreError(delivery, error) {
    if (!steps.parts.shadow && errorCodeOf(error) !== 'STORE_UNAVAILABLE') throw error;
    const { message, claim } = delivery;
    report(steps, 'outage', message, error, claim.key);
    return (await run(delivery, claim.key)).value;
  },
});

interface MissingKey {
  readonly message: Message;
  readonly error: unknown;
  begin(work: KeyedWork): KeyDelivery;
}

/** Runs a message in which the key rules have found no key. */
export async function runWithoutKey(
  steps: KeySteps,
  run: RunUnclaimed,
  { message, error, begin }: MissingKey,
): Promise<Outcome> {
  const delivery = begin({ key: keyOrIdOf(message), fingerprint: '' });
  report(steps, 'key missing', message, error);
  return (await run(delivery)).value;
}

function report(
  { telemetry, parts }: KeySteps,
  reason: 'outage' | 'key missing',
  message: Message,
  error: unknown,
  key?: string,
): void {
  telemetry.count('ptk.dedup.unguarded', { reason });
  parts.log.warn({ key, ...logIdsOf(message), reason: textOf(error) }, 'run without dedup');
}
