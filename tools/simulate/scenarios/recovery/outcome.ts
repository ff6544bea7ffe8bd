import type { StreamReport } from '../../../../src/operator/diagnosis/read-stream.ts';
import type { Diagnosis, OutOfOrder } from '../../../../src/shared/core/diagnosis.ts';
import type { DeadLetterRecord } from '../../../../src/shared/failures/dead-letters/store.ts';
import type { Machine } from '../../engine/machine.ts';
import type { CommandEnd } from '../outage/terminal.ts';
import type { CommandKind, Item, Plan } from './plan.ts';

// Times count from the start of the run. `id` is always the id of an `Item`.

/** One call of the schema or the handler with a message. */
export interface Run {
  readonly id: string;
  readonly machine: Machine;
  readonly beganAtMs: number;
}

export interface HandlerRun extends Run {
  /** When the run began for the toolkit: the retry of a dead letter begins with its claim. */
  readonly claimedAtMs: number;
}

export interface Commit extends HandlerRun {
  readonly atMs: number;
}

/** A message in the topic. A retry or redrive may publish a message again. */
export interface Publication {
  readonly id: string;
  readonly atMs: number;
  /** 0 without a stream. */
  readonly seq: number;
}

/** A replay that has reached the database, whatever became of its command. */
export interface Replay {
  readonly atMs: number;
  readonly of: { readonly fromMs: number } | { readonly stream: string; readonly fromSeq: number };
}

/**
 * A state change of a stored dead letter. `held` means that a command is about to publish the
 * message.
 */
export interface LetterChange {
  readonly letterId: string;
  readonly id: string;
  readonly state: DeadLetterRecord['state'] | 'held';
  readonly reason: string;
  /** The run or command that holds the dead letter; empty if there is none. */
  readonly runId: string;
  /** When the newest copy that has become this dead letter was published. */
  readonly publishedAtMs: number;
  readonly atMs: number;
}

export interface Advice {
  /** The dead letter that the advice was about. */
  readonly letter: ShownLetter | undefined;
}

/** One attempt of a command. */
export interface Command {
  readonly name: string;
  readonly kind: CommandKind;
  /** Absent unless the diagnosis has advised the command. */
  readonly advice: Advice | undefined;
  readonly beganAtMs: number;
  endedAtMs: number;
  end?: CommandEnd;
  /** The messages that the command was meant to affect, or did affect before it was killed. */
  readonly targets: Set<string>;
  /** The messages that a replay leaves out because of this command. */
  readonly leftOut: Set<string>;
  /** The messages for which the command has reported success. */
  readonly confirmed: Set<string>;
  /** Whether the command as a whole has reported success. */
  isConfirmed: boolean;
}

export interface ShownLetter extends Pick<LetterChange, 'letterId' | 'id' | 'reason'> {
  readonly outOfOrder: OutOfOrder | undefined;
}

/** What the diagnostic tools showed at one moment. */
export interface Look {
  readonly atMs: number;
  readonly messages: readonly { readonly key: string; readonly diagnosis: Diagnosis }[];
  readonly streams: readonly Pick<StreamReport, 'stream' | 'diagnosis' | 'squares'>[];
  /** The list of dead letters, which offers each of them for a retry. */
  readonly letters: readonly ShownLetter[];
}

/** The directives of the subscription, from a given time on. */
export interface Standing {
  readonly atMs: number;
  readonly isPaused: boolean;
  readonly isReplaying: boolean;
}

export interface Seen {
  /** When each publish was confirmed to the publisher, by message id. */
  readonly accepted: Map<string, number>;
  readonly machines: Machine[];
  /** The calls of the schema, with which each attempt begins. */
  readonly attempts: Run[];
  readonly runs: HandlerRun[];
  readonly effects: Commit[];
  /** The writes that leave a dedup record `done`. */
  readonly completions: { readonly key: string; readonly atMs: number }[];
  readonly replays: Replay[];
  readonly standings: Standing[];
  readonly letters: LetterChange[];
  readonly commands: Command[];
  readonly looks: Look[];
  /** The messages that Pub/Sub's dead-letter policy has removed. */
  readonly forwarded: Pick<Publication, 'id' | 'atMs'>[];
}

export const nothingSeen = (): Seen => ({
  accepted: new Map(),
  machines: [],
  attempts: [],
  runs: [],
  effects: [],
  completions: [],
  replays: [],
  standings: [],
  letters: [],
  commands: [],
  looks: [],
  forwarded: [],
});

export interface Outcome extends Seen {
  readonly plan: Plan;
  readonly published: readonly Publication[];
  /** What the diagnosis still reports at the end. */
  readonly findings: readonly string[];
  readonly left: Readonly<Record<string, number>>;
  readonly misfortunes: readonly string[];
  readonly story: readonly string[];
}

/** The id in a message's body, which is empty for a tombstone. */
export const idIn = (body: Uint8Array): string => Buffer.from(body).toString().replaceAll('"', '');

export const about = <T extends { readonly id: string }>(all: readonly T[], id: string): T[] =>
  all.filter((one) => one.id === id);

/** The state of each dead letter at an instant. */
export function lettersAt({ letters }: Seen, atMs: number): LetterChange[] {
  const changes = letters.filter((change) => change.atMs <= atMs);
  return [...new Map(changes.map((change) => [change.letterId, change])).values()];
}

/** A message, and the conflicting messages with the same key. */
export function sharingKey({ plan: { items } }: Outcome, id: string): string[] {
  const { key } = items.find((item) => item.id === id) ?? {};
  return items.flatMap((item) => (item.key === key ? item.id : []));
}

export const covers = ({ published }: Outcome, { of }: Replay, { id, stream }: Item): boolean =>
  about(published, id).some(({ atMs, seq }) =>
    'fromMs' in of ? atMs >= of.fromMs : stream === of.stream && seq >= of.fromSeq,
  );

export const commandsOf = ({ commands }: Seen, ...kinds: readonly CommandKind[]): Command[] =>
  commands.filter(({ kind }) => kinds.includes(kind));

/** Whether an operator has tried to erase or discard a message by an instant. */
export const mayBeRemoved = (seen: Seen, id: string, byMs = Number.POSITIVE_INFINITY): boolean =>
  commandsOf(seen, 'erase', 'discard').some(
    ({ targets, beganAtMs }) => targets.has(id) && beganAtMs <= byMs,
  );

/** Whether a message is handled, or an operator has given up on it. */
export const isFinished = (seen: Seen, { id }: Item): boolean =>
  about(seen.effects, id).length > 0 || mayBeRemoved(seen, id);
