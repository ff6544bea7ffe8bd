import { type Failure, withoutDetails } from './errors.ts';
import type { QueueState } from './ports.ts';

/**
 * What a message, or the next message of a stream, is doing.
 * - `running`: a handler works on it.
 * - `retrying`: an attempt failed, and another follows by itself.
 * - `delayed`: it has a due time.
 * - `pending`: it is in the outbox, in Pub/Sub or parked, and on its way to a handler.
 * - `missing`: it was not delivered in time, or never will be.
 * - `blocked`: nothing happens until an operator acts.
 * - `hung`: its handler has run for too long, or its process died.
 * - `dead`: it is a dead letter.
 */
export type WaitState =
  | 'running'
  | 'retrying'
  | 'delayed'
  | 'pending'
  | 'missing'
  | 'blocked'
  | 'hung'
  | 'dead'
  | 'done'
  | 'unknown';

/** Every cause, with its state. */
export const stateOfCause = {
  unknown: 'unknown',
  done: 'done',
  skipped: 'done',
  cancelled: 'done',
  discarded: 'done',
  redriven: 'done',
  erased: 'done',
  running: 'running',
  'handler-hung': 'hung',
  'process-died': 'hung',
  'handler-failed': 'retrying',
  'retry-requested': 'retrying',
  'publish-failed': 'retrying',
  'attempts-exhausted': 'blocked',
  diverted: 'blocked',
  'new-epoch': 'blocked',
  'publisher-restored': 'blocked',
  'not-due': 'delayed',
  'announced-delay': 'delayed',
  releasing: 'delayed',
  overdue: 'delayed',
  'release-failed': 'delayed',
  'queue-stopped': 'delayed',
  'queue-purged': 'delayed',
  unpublished: 'pending',
  undelivered: 'pending',
  parked: 'pending',
  'not-swept': 'pending',
  paused: 'pending',
  replaying: 'pending',
  'epoch-ending': 'pending',
  'set-aside': 'pending',
  'not-delivered': 'missing',
  'never-published': 'missing',
  'publisher-unseen': 'missing',
  filtered: 'missing',
  'refused-by-topic': 'missing',
  'dead-letter': 'dead',
} as const satisfies Readonly<Record<string, WaitState>>;

export type Cause = keyof typeof stateOfCause;

/**
 * What an operator can do.
 * - `retry`: runs the message now: `resume` for a stream, the retry of a dead letter, or "Retry
 *   now".
 * - `skip`, `reset`: the stream commands.
 * - `relay`: publishes what is due in the outbox.
 * - `release`: publishes a delayed message now.
 * - `repair`: creates the missing tasks of delayed messages.
 * - `resume-queue`: resumes or creates the Cloud Tasks queue.
 * - `resume-subscription`: ends the pause of a subscription.
 * - `confirm-restore`: `pubsub-toolkit restored`, which resumes the streams that a restore blocked.
 * - `restart`: ends the process whose handler hangs. No tool of the toolkit can do that.
 */
export type SafeAction =
  | 'retry'
  | 'skip'
  | 'reset'
  | 'relay'
  | 'release'
  | 'repair'
  | 'resume-queue'
  | 'resume-subscription'
  | 'confirm-restore'
  | 'restart';

/** The replay of a subscription that covers certain messages. */
export type CoveringReplay = {
  readonly subscription: string;
  /** A whole second, at or before the first of the messages. */
  readonly fromMs: number;
  /**
   * Set if the publisher sets its own sequence numbers: `streams replay` must rewind the stream
   * first. `each-stream`: the messages belong to several such streams.
   */
  readonly rewind?:
    | { readonly consumer: string; readonly stream: string; readonly sequence: number }
    | 'each-stream';
};

/**
 * A retry runs the message after newer messages of its stream or ordering key. `replay` runs them
 * in order instead. It is absent if a replay cannot run the message, or its time is unknown.
 */
export type OutOfOrder = { readonly replay?: CoveringReplay };

/** A message that a stream has passed as a dead letter. */
export type StreamDeadLetter = {
  readonly id: string;
  readonly key: string;
  readonly epoch: number;
  readonly sequence: number;
  readonly reason: string;
  /** Its retry was requested, and has not finished. */
  readonly isRetrying: boolean;
};

/** A failure as a tool shows it. `isTextOmitted`: the error's text is stored, and left out here. */
export type ShownFailure = Failure & { readonly isTextOmitted?: true };

/** The message and stack of an error may hold user data, so lists and summaries omit them. */
export const withoutText = (failure: Failure): ShownFailure => ({
  ...withoutDetails(failure),
  ...(failure.message !== undefined && { isTextOmitted: true }),
});

/**
 * Why a message or a stream is waiting, and what is safe to do about it. Times are by the
 * database's clock.
 */
export type Diagnosis = {
  readonly state: WaitState;
  readonly cause: Cause;
  /** `waiting` resolves without intervention; `problem` needs an operator's attention. */
  readonly level: 'ok' | 'waiting' | 'problem';
  /** The cause as one sentence, without control characters. */
  readonly summary: string;
  /** What happens next, or what to do; may be empty. */
  readonly advice: string;
  /** The recommended action; absent if there is nothing to do but wait. */
  readonly action?: SafeAction;
  /** Other safe actions. None of them loses a message. */
  readonly otherActions: readonly SafeAction[];
  /** For a stream, the sequence number that it waits for. */
  readonly sequence?: number;
  readonly epoch?: number;
  /** For a stream, the key of the message that it waits for, if that is known. */
  readonly key?: string;
  readonly sinceMs?: number;
  /** When the next attempt, release or sweep is due. */
  readonly dueAtMs?: number;
  readonly attempts?: number;
  readonly failure?: Failure;
  /**
   * For a stream that is idle or waits for a message: this database does not number it, so the
   * publisher's outbox and delayed messages cannot be seen.
   */
  readonly isPublisherUnseen?: true;
  /**
   * The consumer's subscription is paused: for all workers since `sinceMs`, or else by one worker's
   * own `pause()`.
   */
  readonly pause?: { readonly subscription: string; readonly sinceMs?: number };
  /**
   * It has waited long. `reported`: so have the messages that its workers last reported.
   * `unconfirmed`: their last report is too early to tell, and the next one is not due yet.
   */
  readonly backlog?: 'reported' | 'unconfirmed';
  /** For `replaying`: the subscription whose replay has rewound the stream. */
  readonly replay?: { readonly subscription: string; readonly isRunning: boolean };
  /**
   * For `undelivered`: no subscription of the topic is known to be as old as the message, so
   * nothing may receive it. Only the subscriptions that are registered in this database are known.
   * - `created-later`: each was created after the message was published.
   * - `used-later`: each was first used after that, but may have existed before.
   * - `none-known`: none is registered.
   */
  readonly predates?: {
    readonly evidence: 'created-later' | 'used-later' | 'none-known';
    readonly subscriptions: readonly string[];
  };
  /** For `filtered`: the filter of the subscription. */
  readonly filter?: string;
  /**
   * For a stream that several databases publish: the names under which the consumer orders the
   * other origins. Each has its own diagnosis.
   */
  readonly furtherOrigins?: readonly string[];
  /** For `release`: the delayed message, as it was read. */
  readonly delay?: { readonly id: string; readonly generation: number };
  /** For `retry` of a stored dead letter. */
  readonly deadLetter?: { readonly id: string; readonly reason: string };
  /** For a dead letter whose retry changes the order. `command` is the replay on the command line. */
  readonly outOfOrder?: OutOfOrder & { readonly command?: string };
  /**
   * For a stream: the dead letters among the messages that it has passed, if there are any. Its
   * `state` is `done` once no other message waits. `isMore` is true if the list is truncated.
   */
  readonly deadLetters?: {
    readonly rows: readonly StreamDeadLetter[];
    readonly isMore: boolean;
    readonly outOfOrder?: OutOfOrder;
  };
  /** For a message that is `diverted`: the topic that has it. */
  readonly diversionTopic?: string;
  /** For `restart`: the process that runs the handler, if it is known. */
  readonly process?: string;
  /**
   * For a message that is not the next one of its stream: the diagnosis of the stream. For a queued
   * message: that of `queuedBehind`.
   */
  readonly behind?: Diagnosis;
  /** For a message that is queued behind its ordering key: the first message of that queue. */
  readonly queuedBehind?: { readonly key: string; readonly messageId: string };
  /** For `resume-queue` and `repair`: the full name of the queue. */
  readonly queue?: string;
  /** For `resume-queue`: a missing queue must be created. */
  readonly queueState?: QueueState;
  /**
   * For a stream or a message: what could not be read, such as a queue that this account may not
   * see.
   */
  readonly notChecked?: readonly { readonly what: string; readonly why: string }[];
};

/** What a diagnosis is about: a stream if `stream` is set, or else a message, or else a queue. */
export type Subject = {
  readonly consumer?: string;
  readonly stream?: string;
  readonly key?: string;
  readonly topic?: string;
  readonly queue?: string;
};

export type Problem = Subject & { readonly diagnosis: Diagnosis };

/** The problems that share a cause, oldest first. `isMore` is true if the list is truncated. */
export type ProblemGroup = {
  readonly cause: Cause;
  readonly problems: readonly Problem[];
  readonly isMore: boolean;
};

/** The causes under which a stream waits for a message that Pub/Sub may have lost. */
export const missingCauses: readonly Cause[] = [
  'not-delivered',
  'never-published',
  'publisher-unseen',
];

/** To the second. A manually edited timestamp may not be a valid date. */
export const formatInstant = (atMs = Number.NaN): string =>
  new Date(atMs).toJSON()?.replace(/\.\d+Z$/, 'Z') ?? 'an unknown time';
