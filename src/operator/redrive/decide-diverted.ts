import { diverterOf } from '../../shared/core/forwarded-messages.ts';
import { attribute, type Message, type SequenceRef } from '../../shared/core/message.ts';
import { quoted } from '../../shared/core/quoted.ts';
import { toolkitCommand } from '../diagnosis/toolkit-command.ts';

// A cursor passes the messages that it diverts, so their consumer drops them as duplicates until its
// stream is replayed. A redrive must not ack such a message, because the diversion topic has the only
// copy.

/** Why a redrive must not ack a dead letter. */
export interface Objection {
  readonly why: string;
  /** The message is published all the same, because a consumer may be waiting for it. */
  readonly publishes: boolean;
}

/** What a redrive knows about a consumer that has a cursor in the message's stream. */
export interface StreamConsumer {
  readonly consumer: string;
  /** The name of its cursor. */
  readonly stream: string;
  /** Whether it receives the topic of the redrive; `undefined` if that is not known. */
  readonly readsTopic: boolean | undefined;
  /** Whether it would ack the message without running it. */
  readonly drops: boolean;
  /** Whether its dedup record shows that it has handled the message since its latest replay. */
  readonly hasHandled: boolean;
  readonly wasReplayed: boolean;
  /** Whether a replay has moved its cursor back before the message. */
  readonly awaitsMessage: boolean;
  /** Where it diverts the stream, or did before its replay; `undefined` if its cursor does not say. */
  readonly divertsTo: 'thisTopic' | 'otherTopic' | undefined;
  /** Whether it has failed at a message of this stream without making that message a dead letter. */
  readonly hasFailed: boolean;
  /** The sequence number for a replay; `undefined` if the cursor has left the message's epoch. */
  readonly replayFrom: number | undefined;
}

function recoveryOf(one: StreamConsumer, consumer = one.consumer): string {
  const { stream, replayFrom, divertsTo } = one;
  if (replayFrom === undefined)
    return 'its stream has begun a new epoch, and would drop it as a duplicate; name another topic with --topic';
  const state =
    divertsTo === 'thisTopic'
      ? 'its stream is still diverted'
      : 'its stream has continued without it, and would drop it as a duplicate';
  const unknownTopic =
    one.readsTopic === undefined
      ? "if this is not its consumer's topic, the message has been moved, and this copy can be left to expire. Otherwise "
      : '';
  return `${unknownTopic}${state}; first run \`${toolkitCommand('streams replay', { from: replayFrom, consumer }, stream)}\``;
}

const wouldLose = ({ drops, hasHandled, readsTopic }: StreamConsumer): boolean =>
  drops && !hasHandled && readsTopic !== false;

/** For a numbered message whose stream has no cursor in the command's database. */
export function objectionWithoutCursor(
  message: Pick<Message, 'attributes'>,
): Objection | undefined {
  const diverter = diverterOf(message);
  if (diverter)
    return {
      why: `consumer ${quoted(diverter.consumer)} diverted it, and has no cursor in this database; run this command with that consumer's database settings`,
      publishes: true,
    };
  // A diverted message may lack the consumer's name, and is then marked only as forwarded.
  if (!(attribute.originId in message.attributes)) return undefined;
  return {
    why: "it may have been diverted, and this database has no cursor of its stream; run this command with its consumer's database settings",
    publishes: true,
  };
}

/** For a message that names the consumer that diverted it. */
export function objectionOfDiverter(own: StreamConsumer): Objection | undefined {
  return wouldLose(own)
    ? { why: recoveryOf(own), publishes: own.readsTopic === undefined }
    : undefined;
}

const isLikelyDiverter = ({ divertsTo, hasFailed }: StreamConsumer): boolean =>
  divertsTo ? divertsTo === 'thisTopic' : hasFailed;

/**
 * For a message that does not name the consumer that diverted it. The topic's other consumers have
 * passed the message too, so their cursors alone prove nothing.
 */
export function objectionOfAnyConsumer(all: readonly StreamConsumer[]): Objection | undefined {
  const dropping = all.filter(wouldLose);
  const diverters = dropping.filter(isLikelyDiverter);
  const waiting = all.filter(({ drops, readsTopic }) => !drops && readsTopic !== false);
  const recovering = waiting.filter(
    (one) => one.divertsTo !== 'otherTopic' && (one.awaitsMessage || one.hasFailed),
  );
  const stillDiverted = diverters.find(({ divertsTo }) => divertsTo === 'thisTopic');
  const isRecovered =
    diverters.length === 0
      ? recovering.length > 0 || all.some((one) => one.hasHandled && one.wasReplayed)
      : !stillDiverted && recovering.some(({ divertsTo }) => divertsTo === 'thisTopic');
  const suspects = diverters.length > 0 ? diverters : dropping;
  const suspect = stillDiverted ?? suspects[0];
  if (!suspect || isRecovered) return undefined;
  return {
    why:
      stillDiverted || suspects.length === 1
        ? recoveryOf(suspect)
        : recoveryOf(suspect, 'CONSUMER'),
    publishes:
      suspect.readsTopic === undefined || (diverters.length > 0 ? recovering : waiting).length > 0,
  };
}

/** A dedup or fifo function in front of the consumer does not forward a message a second time. */
export const objectionOfForwarder = (consumer: string): Objection => ({
  why: `consumer ${quoted(consumer)} has already forwarded it, and would drop it as a duplicate; with --topic, name the topic from which it was diverted`,
  publishes: false,
});

/** A stream that was replayed to receive its diverted messages. */
export interface Recovery extends Pick<SequenceRef, 'stream'> {
  readonly consumer: string;
  /** The cursor when the redrive began, and before the replay. */
  readonly last: number;
  readonly formerLast: number;
  readonly published: readonly number[];
}

/**
 * A replayed stream also waits for the messages that it handled after a resume, which no redrive
 * brings back. Returns an instruction for each such range.
 * @param pulled the sequence numbers on the diversion's subscription, which must not be passed
 */
export function remainingStepsOf(recovery: Recovery, pulled: readonly number[]): string[] {
  const { consumer, stream, last, formerLast, published } = recovery;
  const ends = [...published.toSorted((a, b) => a - b), formerLast + 1];
  return ends.flatMap((end, index) => {
    const [from, to] = [(ends[index - 1] ?? last) + 1, end - 1];
    if (from > to || pulled.some((sequence) => from <= sequence && sequence <= to)) return [];
    const numbers = from === to ? `number ${to}` : `numbers ${from} to ${to}`;
    return `the replayed stream also waits for sequence ${numbers}, which the diversion topic does not have; if the consumer handled them before the replay, and no earlier redrive has sent them, wait until its cursor is at ${from - 1}, and run \`${toolkitCommand('streams reset', { to, consumer }, stream)}\``;
  });
}
