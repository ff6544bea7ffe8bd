import type { Log, PayloadStore, System } from '../../core/ports.ts';
import type { RetryOwner } from '../dead-letters/store.ts';
import type { RetryStore } from './store.ts';

/**
 * The dependencies for storing and running retries. Every `store` and `payloads` call must have a
 * timeout.
 */
export type WaitParts = {
  readonly owner: RetryOwner;
  readonly store: RetryStore;
  readonly payloads: PayloadStore;
  readonly system: System;
  readonly storeTimeoutMs: number;
  /**
   * How often a waiting message is checked for being a duplicate. It must be well below the
   * lifetime of a dedup record.
   */
  readonly checkEveryMs: number;
  readonly log: Log;
};
