import type { Verdict } from '../../../src/shared/core/delivery.ts';
import type { Message } from '../../../src/shared/core/message.ts';
import type { Version } from '../../../src/shared/core/ports.ts';
import type { Cursor } from '../../../src/shared/fifo/cursor.ts';
import type { StreamPosition } from '../../../src/shared/fifo/store.ts';
import type { Protection } from './controls.ts';

export const projectId = 'ptk-crash-fifo';
/**
 * One step of manual time. All durations here are manual time, of the emulator and of the workers
 * alike.
 */
export const tickMs = 10_000;
/**
 * A holder renews its lease at every tick. The lease of a dead or frozen holder expires at the
 * third.
 */
export const leaseMs = 25_000;
/**
 * Longer than a lease, so that a dead worker's stream is free when its messages are redelivered.
 */
export const ackDeadlineMs = 60_000;
/** The store timeout of a run whose write lands late: it gives the write up at the next tick. */
export const givesUpAfterMs = 5_000;
/** The stop of a cell whose deliveries all end, and whose acks never leave the process. */
export const acksKept = 'acks kept';
/** Its workers are killed at any point, so one number may meet any number of kills. */
export const pairConsumer = 'pair';
/** Topics of this name lose answers. */
export const lossy = 'lossy';
/** It stands still at poison, until an operator says how they go on. */
export const operatedConsumer = 'operated';
/**
 * It has dedup under fifo, and its messages are numbered once: the cursor stands in for their
 * records.
 */
export const compactConsumer = 'compact';
/** Where `deadLetters` of a consumer go. */
export const deadTopic = 'dead';

/**
 * What happens to the first process that gets a cell: a write of its cursor lands when it has given
 * that up, or it is frozen until another one has gone on.
 */
export type Trouble =
  | 'none'
  | 'late renewal'
  | 'late claim'
  | 'late commit'
  | 'frozen between its claim and its handler'
  | 'frozen in its handler, before the effect';

/** How messages of a cell come to the consumer, and what its handler does with them. */
export type Task = {
  /** Its stream, too. */
  readonly cell: string;
  /** The step at which a process that is to be killed stops. */
  readonly stop: string;
  readonly consumer: string;
  readonly without: Protection | 'nothing';
  /** The messages of a cell that the first process handles; it ends with the ack of the last. */
  readonly count: number;
  /** One after the other by their index, or as they come. */
  readonly isTogether: boolean;
  /** Only a worker that is to have it has it. */
  readonly trouble?: Trouble;
};

/** One message of a task. */
export type Part = {
  readonly seq: number;
  readonly index: number;
  readonly isPoison: boolean;
  /** So many tries of its handler fail, whoever makes them. */
  readonly fails?: number;
  /** When it was numbered; the same on each copy. */
  readonly originMs?: number;
};

export const keyOf = (cell: string, seq: number): string => `${cell}/${seq}`;

/** A part that is just handled. */
export const plainPart = (seq: number, index = 0): Part => ({ seq, index, isPoison: false });

/** Of a stream that operators change, and of one in which two of them meet. */
export const operatedLast = 40;
export const encounterLast = 3;
/**
 * One of its numbers, the same whoever publishes it: one fails until its stream stands still, and
 * once more after that.
 */
export const operatedPart = (seq: number): Part => ({
  ...plainPart(seq),
  originMs: Date.UTC(2026, 0, 1) + seq * 1_000,
  ...(seq === 7 && { fails: 4 }),
});

export const attributesOf = (task: Task, part: Part): Record<string, string> => ({
  'ptk-key': keyOf(task.cell, part.seq),
  'ptk-stream': task.cell,
  'ptk-seq': String(part.seq),
  'ptk-epoch': '1',
  ...(task.consumer === compactConsumer && { 'ptk-numbered-once': 'true' }),
  ...(part.originMs !== undefined && { 'ptk-origin-time': new Date(part.originMs).toISOString() }),
  task: JSON.stringify(task),
  part: JSON.stringify(part),
});
export const taskOf = ({ attributes }: Pick<Message, 'attributes'>): Task =>
  JSON.parse(attributes.task ?? '');
export const partOf = ({ attributes }: Message): Part => JSON.parse(attributes.part ?? '');

/** Under this name the sink holds the first process where its trouble comes. */
export const troubleAt = ({ cell, trouble }: Pick<Task, 'cell' | 'trouble'>): string =>
  `${cell}: ${trouble}`;

/**
 * Each cell whose protections differ has cursors of its own; those of operators differ in their
 * commands alone.
 */
export const consumerOf = ({ consumer, without }: Pick<Task, 'consumer' | 'without'>): string =>
  without === 'nothing' || consumer === operatedConsumer
    ? consumer
    : `${consumer} without ${without}`;

/** What one publisher or relay of a process does, once. */
export type SenderCell = Pick<Task, 'cell' | 'stop' | 'consumer' | 'without'> & {
  readonly topic: string;
  readonly mode?: 'compact';
};

/** How a sequencer or a relay is set up. */
export type Outbox = Pick<SenderCell, 'without' | 'mode'>;

export type WorkerPlan = {
  readonly name: string;
  /**
   * Walks a cell once and tells its steps; stops with each cell at its stop; or goes on with
   * whatever there is.
   */
  readonly mode: 'walk' | 'stop' | 'work';
  readonly publishers: readonly SenderCell[];
  readonly relays: readonly SenderCell[];
  /** It relays whatever is due, at every tick. */
  readonly keepsRelaying: boolean;
  readonly subscriptions: readonly string[];
  readonly hasTrouble: boolean;
  /** By this seed it gives up writes of cursors, which land later; 0: none. */
  readonly lateSeed: number;
  readonly operator: OperatorPlan | null;
  /** Consumers whose forgotten messages it looks for. */
  readonly sweeps: readonly string[];
  readonly sinkUrl: string;
  /** The emulator's time when the worker starts. */
  readonly startMs: number;
};

/** An operator's commands at random moments. */
export type OperatorPlan = {
  readonly seed: number;
  readonly tasks: readonly Task[];
  /** Where messages are published again after a replay, as a seek would bring them. */
  readonly topic: string;
  /** For each stream. */
  readonly commands: number;
  /** The commands are spread over at most this many ticks. */
  readonly ticks: number;
  /**
   * What a command has made possible is delivered again, as by the command line, or runs in the
   * operator's own process.
   */
  readonly wakes: 'bring' | 'sweep';
};

/** A command, and its answer. */
export type Operated = {
  readonly cell: string;
  readonly verb: 'skip' | 'resume' | 'reset' | 'replay';
  /** The number that it was given; 0 where it takes none. */
  readonly seq: number;
  readonly force: boolean;
  /** `failed`: it threw, and nobody knows what it did. */
  readonly kind: 'done' | 'refused' | 'failed';
  readonly reason: string;
  /**
   * Revisions of the cursor that it wrote: where among the runs of the stream the command belongs.
   */
  readonly revs: readonly number[];
};

/** What a worker says, one line of JSON each. */
export type Line =
  | { readonly said: 'ready'; readonly pid: number; readonly url: string }
  | {
      readonly said: 'numbered';
      readonly cell: string;
      readonly key: string;
      readonly sequence: number;
    }
  | {
      readonly said: 'verdict';
      readonly cell: string;
      readonly seq: number;
      readonly kind: Verdict['kind'];
      readonly reason: string;
    }
  | { readonly said: 'stopped'; readonly cell: string }
  | ({ readonly said: 'operated' } & Operated)
  /** All commands of its plan are given. */
  | { readonly said: 'operated all' }
  /** Sent, and never answered: it lands when it is written elsewhere. */
  | { readonly said: 'held back'; readonly cell: string; readonly write: LateWrite }
  /** Without a stop: at the end of its cell, after these steps. */
  | { readonly said: 'ended'; readonly cell: string; readonly steps: readonly string[] }
  | { readonly said: 'failed'; readonly reason: string };

/** A write of a cursor as it was sent, and what leaves the park with it. */
export type LateWrite = {
  readonly unpark: readonly StreamPosition[];
  readonly key: string;
  readonly record: Cursor;
  readonly expected: Version | 'absent';
  readonly keepMs: number | 'forever';
};

/**
 * The begin and the end of a handler's run; before that a try, which is refused as often as the
 * number is to fail.
 */
export type Post = {
  readonly phase: 'try' | 'begin' | 'end';
  readonly worker: string;
  readonly cell: string;
  readonly seq: number;
  readonly key: string;
  /** Revision of the cursor by which the run holds its stream. */
  readonly fence?: number | undefined;
  readonly fails?: number | undefined;
};
