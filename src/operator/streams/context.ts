import type { Diagnosis } from '../../shared/core/diagnosis.ts';
import type { Message } from '../../shared/core/message.ts';
import { type Options, readOptions } from '../../shared/core/options.ts';
import type { DeadLetters, Log, System } from '../../shared/core/ports.ts';
import { timedCursors } from '../../shared/fifo/decode.ts';
import { fifoOptions } from '../../shared/fifo/options.ts';
import type { Sweep } from '../../shared/fifo/parking/sweep-stream.ts';
import type { FifoStore } from '../../shared/fifo/store.ts';
import type { ListedStream } from '../diagnosis/read-stream-list.ts';

export type FifoCommandParts = {
  readonly consumer: string;
  readonly store: FifoStore;
  readonly system: System;
  readonly log: Log;
  /** Receives the parked message of a skipped sequence number. */
  readonly deadLetters: DeadLetters;
  /**
   * Runs the messages that a command has unblocked, in this process. Without it, they wait for the
   * consumer's next sweep.
   */
  readonly sweep?: (stream: string) => Promise<Sweep>;
  /**
   * Redelivers a parked message so that its consumer runs it immediately. If that fails, the next
   * sweep runs the message.
   */
  readonly bring?: (message: Message) => Promise<void>;
  /**
   * If set, each status includes a `diagnosis`, and `blocked` omits healthy streams, such as those
   * waiting for a delayed message.
   */
  readonly diagnose?: (stream: string) => Promise<Diagnosis>;
  readonly options?: Partial<Options<typeof fifoOptions>>;
};

export type ListingParts = FifoCommandParts & {
  /** Replaces `diagnose` in `blocked`, to read many streams together. Each listing calls it once. */
  readonly beginListing?: () => (streams: readonly string[]) => Promise<readonly ListedStream[]>;
};

export type CommandContext = ReturnType<typeof commandContextOf>;

/** The parts of the commands, with option defaults applied and a timeout on every store call. */
export function commandContextOf(parts: ListingParts) {
  const { consumer, system, log, deadLetters } = parts;
  const options = readOptions(fifoOptions, parts.options);
  const store = timedCursors(parts.store, system.clock, options.storeTimeoutMs);
  // The parts may be an instance of a class, so their functions are called through `parts`.
  return { ...options, consumer, system, log, deadLetters, store, parts };
}
