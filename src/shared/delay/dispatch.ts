import type { DeadLetterReason } from '../core/delivery.ts';
import type { Options } from '../core/options.ts';
import type { Calendar, DeadLetters, Meter, RecordStore } from '../core/ports.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import type { DelayServices } from './entries.ts';
import type { delayOptions } from './options.ts';
import type { readTask } from './tasks.ts';

export type ReleaseParts = DelayServices & {
  readonly finalTopic: string;
  /** Holds dedup keys, so that a task that is dispatched again publishes nothing. */
  readonly store: RecordStore<DedupRecord>;
  readonly calendar: Calendar;
  readonly deadLetters: DeadLetters;
  readonly meter?: Meter;
  /** Called for each published message, with its lateness. */
  readonly onPublished?: (latenessMs: number) => void;
};

export type ResolvedReleaseParts = ReleaseParts & Options<typeof delayOptions>;

/** A task as it was dispatched. */
export type DispatchedTask = {
  /** `id` and `queue` are short names, not full resource names. */
  readonly id: string;
  readonly queue: string;
  /** The string that the task carries. */
  readonly body: string;
  /** Starts at 1. */
  readonly attempt: number;
};

/** A dispatched task, with its parsed body. */
export type ReadTask = Omit<DispatchedTask, 'body'> & { readonly text: string } & ReturnType<
    typeof readTask
  >;

export type Released =
  | { readonly kind: 'published'; readonly messageId: string }
  | { readonly kind: 'hop'; readonly hop: number }
  /**
   * Nothing to publish: the message was cancelled, already published, or has another generation.
   */
  | { readonly kind: 'ended' }
  | { readonly kind: 'deadLettered'; readonly reason: DeadLetterReason }
  /** Another dispatch is releasing the message. */
  | { readonly kind: 'busy' };
