import type { Clock, QueueState, RecordStore } from '../../shared/core/ports.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import type { DuplicatesRow, Slice, Summary } from '../../shared/store/inspection.ts';
import type { Store } from '../../shared/store/store.ts';

/** What the pages of one project read. The caller connects and closes the clients behind it. */
export type Sources = {
  readonly store: Store<unknown>;
  readonly clock: Pick<Clock, 'nowMs'>;
  /** Set where dedup records are kept only in Redis (`STORE=redis`). */
  readonly redis?: { readonly records: RecordStore<DedupRecord>; duplicatesIn(hourAtMs: number): Promise<readonly DuplicatesRow[]> };
  /** Consumers that the caller knows by name. Those with rows in the store are found without this. */
  readonly consumers?: readonly string[];
  /** The queues of delayed messages, by full name. */
  readonly queues?: { readonly names: readonly string[]; stateOf(queue: string): Promise<QueueState> };
};

/** Every answer reports what it cost and when it was read. */
export type Answer = Summary;
export type Page<Row> = Answer & Slice<Row>;

/** Counts stop here, so that their cost is bounded. */
export const mostCounted = 10_000;
