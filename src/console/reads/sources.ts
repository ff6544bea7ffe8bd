import type { Firestore } from '@google-cloud/firestore';
import type { Clock, QueueState } from '../../shared/core/ports.ts';
import type { RedisClient } from '../../shared/redis/client.ts';

/** Where the pages of one project read. The clients are the caller's: connected, and closed by the caller. */
export type Sources = {
  readonly db: Firestore;
  /** In front of every collection's name; empty for none. */
  readonly prefix: string;
  readonly clock: Pick<Clock, 'nowMs'>;
  /** Where dedup records are kept in Redis alone (`STORE=redis`). */
  readonly redis?: RedisClient;
  /** Consumers that the caller knows by name. All that keep something in Firestore are found without it. */
  readonly consumers?: readonly string[];
  /** The queues of delayed messages, by full name. */
  readonly queues?: { readonly names: readonly string[]; stateOf(queue: string): Promise<QueueState> };
};

/** What every answer tells of itself. */
export type Answer = {
  /** Documents that were read for it, as Firestore bills them. An answer that is shared cost them once. */
  readonly reads: number;
  /** When it was read, by the store's clock. Ages are counted from here, as the clock of the machine that asks may be wrong. */
  readonly nowMs: number;
  /** A list is empty because the database has no index for it, or makes it just now: `terraform apply` makes those that are missing. */
  readonly lacksIndex: boolean;
};

/** One page of a list; `next` is the `after` of the page behind it, and `undefined` on the last one. */
export type Page<Row> = Answer & { readonly rows: readonly Row[]; readonly next: string | undefined };

/** The beginning of a list, which goes on where `isMore` is set. */
export type Some<Row> = { readonly rows: readonly Row[]; readonly isMore: boolean };

/** A count that ends at 10,000; `isMore`: there are more than these. */
export type Count = { readonly count: number; readonly isMore: boolean };
