import type { Count } from '../../shared/backends/store/inspection.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import type { ReadResult } from '../diagnosis/sources.ts';
import type { Pace } from './decide-pace.ts';

/**
 * A count with `isMore` is a lower bound. An unavailable count is `undefined`, never 0: its index
 * is missing, or what it counts is not in the database.
 */
export type Totals = {
  /**
   * Messages that wait for another attempt: those that failed or requested a retry delay, all other
   * stored retries, and dead letters whose retry was requested. The heads of blocked streams are not
   * among them.
   */
  readonly retrying: Count | undefined;
  /** The share of `retrying` that is stored behind an earlier message of its ordering key. */
  readonly queued: Count | undefined;
  /**
   * Messages of streams that wait in the database for their turn. A stream's next message is among
   * them while it is retrying or blocks the stream.
   */
  readonly parked: Count | undefined;
  /**
   * Delayed messages that are not published yet. The deployed delay function counts only for those
   * that it keeps in its ledger.
   */
  readonly delayed: Count | undefined;
  /**
   * Stored dead letters that wait for an operator. Those that exist only on a topic count once they
   * are imported.
   */
  readonly deadLetters: Count | undefined;
};

export type Counts = Totals & {
  /**
   * Handlers that have run for a third of their lease or longer (20 s by default), and retries that
   * are in progress, which also count as `retrying`. A shorter first attempt is not counted:
   * indexing it would slow every message.
   */
  readonly running: Count | undefined;
};

/**
 * `running`, `retrying`, `queued` and `parked` are per consumer, so subscriptions that share a
 * consumer show the same counts. `delayed` is per topic.
 */
export type OverviewRow = Counts & {
  readonly consumer: string;
  /** The short name of the subscription, or the consumer name if no subscription is registered. */
  readonly name: string;
  /**
   * Topic, version, status and last heartbeat; `undefined` for a consumer that has stored
   * records but no registration.
   */
  readonly registered: RegisteredSubscription | undefined;
  /**
   * When the oldest of the running, retrying and parked messages that were read reached the
   * consumer. In a long list an older one may exist. Messages that Pub/Sub has not delivered yet
   * are not known here.
   */
  readonly oldestAtMs: number | undefined;
  readonly pace: Pace | undefined;
};

export type Overview = ReadResult & {
  /** Sorted by name. */
  readonly rows: readonly OverviewRow[];
  /** Totals for the whole store, not only for `rows`. */
  readonly totals: Counts;
  /**
   * There are more subscriptions. `next` is the `after` of their page; it is `undefined` if the
   * registry holds more than can be read.
   */
  readonly isMore: boolean;
  readonly next: string | undefined;
};
