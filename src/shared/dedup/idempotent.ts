import { type Context, type LayerParts, lazyContext, telemetry } from '../core/delivery.ts';
import { ToolkitError } from '../core/errors.ts';
import { checkedParts } from '../core/guards.ts';
import { checkedKey } from '../core/message.ts';
import { type Options, readOptions } from '../core/options.ts';
import type { RecordStore } from '../core/ports.ts';
import { meteredStore } from '../core/records.ts';
import type { DedupRecord } from './decide.ts';
import { dedupOptions } from './options.ts';
import {
  createClaimRequests,
  createRunner,
  type DedupClaim,
  type Effects,
  type WorkEnd,
} from './run.ts';
import { decodeResult, encodeResult } from './verdicts.ts';

export type IdempotentParts = LayerParts &
  Effects & {
    readonly store: RecordStore<DedupRecord>;
    readonly options?: Partial<Options<typeof dedupOptions>>;
  };

/**
 * Runs `work` once per key.
 * @param key the idempotency key, scoped to the consumer
 * @param fingerprint identifies the input; reusing a finished key with a different fingerprint
 * throws KEY_CONFLICT
 * @returns the result of this run or of the first one
 * @throws RESULT_NOT_KEPT if the work is done but its result was too large, was not JSON, or is
 * unknown because `reconcile` ended the run; IN_PROGRESS (with `retryAfterMs`), LEASE_LOST,
 * KEY_CONFLICT, OUTCOME_UNKNOWN, STORE_UNAVAILABLE, RECORD_UNREADABLE; REFUSED after `maxAttempts`
 * failures; MALFORMED_MESSAGE if the key is empty or not a string; or the error from `work`, which
 * releases the key
 */
export type Idempotent = <T>(
  key: string,
  work: (context: Context) => Promise<T>,
  fingerprint?: string,
) => Promise<T>;

/**
 * Runs any work, such as a job or an HTTP request, once per key. The first result is stored and
 * returned to later callers.
 *
 * ```ts
 * const once = createIdempotent({ consumer: 'invoices', store, system, log });
 * const invoice = await once(`invoice-${order}`, () => makeInvoice(order));
 * ```
 *
 * @throws INVALID_SETTINGS
 */
export function createIdempotent(parts: IdempotentParts): Idempotent {
  parts = checkedParts('createIdempotent', parts, { store: 'records' });
  const { system, log, meter } = parts;
  const { maxResultBytes, storeTimeoutMs, maxRunMs, ...options } = readOptions(
    dedupOptions,
    parts.options,
  );
  const watched = telemetry(parts);
  const store = meteredStore(parts.store, meter, system);
  const claimOf = createClaimRequests(parts, options);
  type Asked = DedupClaim & { readonly work: (context: Context) => Promise<unknown> };
  const runOnce = createRunner(
    { ...parts, store, telemetry: watched, storeTimeoutMs },
    async ({ work, claim: { key } }: Asked, run): Promise<WorkEnd<unknown>> => {
      // The caller awaits its own work, so the limit only frees the key.
      const cancel = system.clock.after(maxRunMs, () => {
        run.abandon(`the run has taken longer than ${maxRunMs} ms`);
        watched.count('ptk.dedup.given_up');
        log.error(
          { key, runMs: maxRunMs },
          'handler exceeded maxRunMs; its key is released when the lease expires',
        );
      });
      try {
        const value = await work(
          lazyContext(() => run.signal(), { fence: run.fence, idempotencyKey: key }),
        );
        const result = encodeResult({ maxResultBytes, telemetry: watched }, value, { key });
        return { value, state: 'done', result };
      } finally {
        cancel();
      }
    },
  );

  return async <T>(
    givenKey: string,
    work: (context: Context) => Promise<T>,
    fingerprint = '',
  ): Promise<T> => {
    const key = checkedKey(givenKey, 'the key');
    const outcome = await runOnce({ ...claimOf({ key, fingerprint }), work });
    switch (outcome.kind) {
      case 'ended':
        watched.count('ptk.dedup.handled', { outcome: 'processed' });
        return outcome.ended.value as T;
      case 'threw':
        watched.count('ptk.dedup.handled', { outcome: 'failed' });
        throw outcome.error;
      case 'duplicate': {
        watched.count('ptk.dedup.duplicates', { kind: 'redelivery' });
        const first = decodeResult(outcome.record.result);
        if (first.isKept) return first.value as T;
        throw new ToolkitError(
          'RESULT_NOT_KEPT',
          `the work of this key is done, but its result was not stored; let the work return JSON of at most maxResultBytes (${maxResultBytes}), such as an id`,
        );
      }
      case 'busy':
        watched.count('ptk.dedup.in_progress');
        throw new ToolkitError(
          'IN_PROGRESS',
          `another run holds the key for ${outcome.retryAfterMs} ms`,
          undefined,
          outcome.retryAfterMs,
        );
      case 'waiting':
        throw new ToolkitError(
          'IN_PROGRESS',
          'a message with this key waits for its retry',
          undefined,
          outcome.wait.forMs,
        );
      case 'conflict':
        watched.count('ptk.dedup.conflicts');
        throw new ToolkitError(
          'KEY_CONFLICT',
          'this key was already used with a different fingerprint; use a new key',
        );
      case 'leaseLost':
        throw new ToolkitError('LEASE_LOST', 'another run took the key while this one went on');
      case 'abandoned':
        throw new ToolkitError(
          'OUTCOME_UNKNOWN',
          'a run of this key crashed, and it is unknown whether its side effects happened',
        );
      case 'exhausted':
        throw new ToolkitError('REFUSED', `${options.maxAttempts} runs of this key failed`);
    }
  };
}
