import type { Verdict } from '../../../src/shared/core/delivery.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import type { Version } from '../../../src/shared/core/ports.ts';
import type { DedupRecord } from '../../../src/shared/dedup/decide.ts';
import type { Protection } from './controls.ts';

export const consumer = 'crash';
export const projectId = 'ptk-crash-dedup';
/**
 * The longest lease that the toolkit allows. No run lasts this long: a lease ends only when the
 * test moves the clocks.
 */
export const leaseMs = 3_600_000;
export const renewalAfterMs = leaseMs / 3;
/** Counted on the clock of a cell, so a write times out only where the cell moves that clock. */
export const storeTimeoutMs = 60_000;
/** The longest ack deadline that Pub/Sub allows. */
export const longestAckDeadlineMs = 600_000;

/**
 * The awaits between receive and ack; `sent` is a write that has left the worker and not reached
 * the store yet.
 */
export const leaseStops = [
  'received',
  'claim sent',
  'claim applied',
  'before the effect',
  'renewal sent',
  'renewal applied',
  'after the effect',
  'end sent',
  'end applied',
  'verdict known',
  'ack called',
] as const;
/** The end is in Firestore, and Redis in front of it has not heard of it. */
export const twoTierStops = [...leaseStops, 'end in Firestore alone'] as const;
export const inboxStops = [
  'received',
  'before the transaction',
  'before the write',
  'after the write',
  'before the commit',
  'commit applied',
  'verdict known',
  'ack called',
] as const;
export type Stop = (typeof twoTierStops)[number] | (typeof inboxStops)[number];

/** Where the records of a cell are: a store, or one behind which a Redis loses what it holds. */
export type Setup = 'inbox' | 'firestore' | `${'redis' | 'twoTier'}${'' | ` ${RedisFault}`}`;
export const redisFaults = ['flushed', 'restarted', 'failed over'] as const;
export type RedisFault = (typeof redisFaults)[number];

/**
 * What happens to the first process that gets a message: a write of it lands when it has given that
 * up, or it is frozen until another one is done.
 */
export type Trouble =
  | 'none'
  | 'late renewal'
  | 'late claim'
  | 'late commit'
  | 'frozen between its claim and its handler'
  | 'frozen in its handler, before the effect';

/** What a message tells the worker that handles it. */
export type Task = {
  readonly cell: string;
  readonly setup: Setup;
  /** Only a worker that is to be killed stops there. */
  readonly stop: Stop | 'nowhere';
  readonly without: Protection | 'nothing';
  readonly renewals: 'made' | 'missing';
  /** Only a worker that is to have it has it. */
  readonly trouble: Trouble;
  readonly effectsAre: 'internal' | 'external';
};

export const attributesOf = ({
  cell,
  setup,
  stop,
  without,
  renewals,
  trouble,
  effectsAre,
}: Task): Record<string, string> => ({
  'ptk-key': cell,
  cell,
  setup,
  stop,
  without,
  renewals,
  trouble,
  effectsAre,
});
export const taskOf = ({ attributes }: Message): Task => attributes as Task;
/** Under this name the sink holds its first process: at its effect, or where its trouble comes. */
export const heldAt = ({ cell, trouble }: Pick<Task, 'cell' | 'trouble'>): string =>
  trouble === 'none' ? cell : `${cell}: ${trouble}`;

export type WorkerPlan = {
  readonly subscriptions: readonly string[];
  readonly stops: boolean;
  /**
   * A handler that stops also starts a renewal, so the kill meets a renewed lease or a renewal in
   * flight.
   */
  readonly renewsAtStop: boolean;
  readonly hasTrouble: boolean;
  /** The client keeps its acks for an hour, as it keeps them for 100 ms by itself. */
  readonly keepsAcks: boolean;
  /** Of its wall clock, and so of `system.clock.nowMs`. */
  readonly clockAheadMs: number;
  readonly sinkUrl: string;
  readonly redisUrls: RedisUrls;
};

export type RedisUrls = Readonly<Record<RedisFault | 'sound', string>>;

/** A write as it was sent. */
export type LateWrite = {
  readonly key: string;
  readonly record: DedupRecord;
  readonly expected: Version | 'absent';
  readonly keepMs: number | 'forever';
};

/** What a worker says, one line of JSON each. */
export type Line =
  | { readonly said: 'ready'; readonly pid: number }
  | { readonly said: 'stopped'; readonly cell: string; readonly write?: LateWrite }
  /** Sent, and never answered: it lands when it is written elsewhere. */
  | { readonly said: 'held back'; readonly cell: string; readonly write: LateWrite }
  | {
      readonly said: 'verdict';
      readonly cell: string;
      readonly messageId: string;
      readonly kind: Verdict['kind'];
      readonly reason: string;
    }
  | { readonly said: 'zombie'; readonly cell: string }
  | { readonly said: 'failed'; readonly reason: string };
