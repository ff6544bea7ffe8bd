import type { CommandOutcome, FifoCommands } from '../../operator/streams/commands.ts';
import { NoDeadLetterTopic } from '../../runtime/context/dead-letters.ts';
import { invalid, malformed } from '../../shared/core/errors.ts';
import type { Log, Stored } from '../../shared/core/ports.ts';
import { pause } from '../../shared/core/time.ts';
import { type Cursor, freshCursor } from '../../shared/fifo/cursor.ts';
import { streamLeaseRemainingMs } from '../../shared/fifo/decide.ts';
import type { Action, ActionResult, View } from '../view/view.ts';

/** The state of a stream as its page showed it. Each form posts these values back. */
export type Shown = {
  readonly consumer: string;
  readonly stream: string;
  readonly epoch: number;
  readonly round: number;
  /**
   * The version of the record with the consumer's position in the stream; empty if there was none.
   */
  readonly version: string;
  /** The sequence number that the button names. */
  readonly number: number;
};

/**
 * How the stream's current state affects a posted action. `over`: a second click or another
 * operator has already done the action. `moved`: the stream has changed, so the action would have a
 * different effect. `held`: a running handler prevents the action.
 */
type ActionValidity = 'as shown' | 'over' | 'moved' | 'held';

type StreamState = {
  readonly cursor: Cursor;
  readonly isSameVersion: boolean;
  /** Whether another operator command briefly holds the stream's lease. */
  readonly isHeldByCommand: boolean;
  readonly isRunning: boolean;
};

type Plan = {
  readonly standing: (now: StreamState, shown: Shown) => ActionValidity;
  readonly run: (commands: FifoCommands, shown: Shown) => Promise<CommandOutcome>;
  /** The text that reports the action's success. */
  readonly told: (shown: Shown) => string;
};

export const noTakeOver =
  'A live process keeps its message, so no other process can run it. If its handler is hung, restart that process: the message is then redelivered.';

const isPast = ({ cursor: { epoch, last } }: StreamState, shown: Shown): boolean =>
  epoch > shown.epoch || (epoch === shown.epoch && last >= shown.number);
const unlessMoved = ({ isSameVersion }: StreamState): ActionValidity =>
  isSameVersion ? 'as shown' : 'moved';
/**
 * Whether the stream sends its messages to a side topic instead of the handler, starting at the
 * sequence number that the form names.
 */
const isDivertedAt = ({ cursor: { blocked } }: StreamState, { number }: Shown) =>
  blocked?.lane !== undefined && blocked.seq === number;

const plans: Readonly<Record<string, Plan>> = {
  'fifo.resume': {
    standing: (now, shown) =>
      isDivertedAt(now, shown) || !(now.isRunning || isPast(now, shown)) ? 'as shown' : 'over',
    run: (commands, { stream }) => commands.resume(stream),
    told: ({ number }) => `Sequence number ${number} will be retried.`,
  },
  'fifo.takeOver': {
    // Refuse while the handler's process is alive. That process also holds the message and its
    // deduplication key, so a takeover would run nothing, and would only hide the hung handler.
    standing: (now, shown) => (isPast(now, shown) ? 'over' : now.isRunning ? 'held' : 'as shown'),
    run: (commands, { stream }) => commands.resume(stream),
    told: ({ number }) =>
      `No process holds the stream any longer. Sequence number ${number} will be retried.`,
  },
  'fifo.skip': {
    standing: (now, shown) => (isPast(now, shown) ? 'over' : unlessMoved(now)),
    run: (commands, { stream, number }) => commands.skip(stream, number),
    told: ({ number }) => `Sequence number ${number} was skipped.`,
  },
  'fifo.reset': {
    standing: (now, shown) => (now.cursor.epoch > shown.epoch ? 'over' : unlessMoved(now)),
    run: (commands, { stream }) => commands.reset(stream, {}),
    told: () => 'The stream was reset to the publisher’s new counter.',
  },
  'fifo.replay': {
    standing: ({ cursor: { epoch, round } }, shown) =>
      epoch !== shown.epoch ? 'moved' : round > shown.round ? 'over' : 'as shown',
    run: (commands, { stream, number }) => commands.replay(stream, number),
    told: ({ number }) =>
      `Messages from sequence number ${number} on run again when they are redelivered. Now seek the subscription to a time before them.`,
  },
};

/** The actions on a stream, by name. */
export const streamActions: Readonly<Record<string, Action>> = Object.fromEntries(
  Object.entries(plans).map(([name, plan]): [string, Action] => [
    name,
    async (view, form) => change(view, shownIn(form), plan),
  ]),
);

/** @throws MALFORMED_MESSAGE if a field is invalid, which no form of the console causes */
function shownIn(form: URLSearchParams): Shown {
  const text = (name: string) => form.get(name) ?? '';
  const number = (name: string, preset = '') => {
    const given = text(name) || preset;
    if (!/^\d{1,16}$/.test(given))
      throw malformed(`${name} is "${given.slice(0, 100)}"; it must be a whole number`);
    return Number(given);
  };
  const [consumer, stream, version] = [text('consumer'), text('stream'), text('version')];
  return {
    consumer,
    stream,
    version,
    number: number('number'),
    epoch: number('epoch', '0'),
    round: number('round', '0'),
  };
}

/**
 * The pause between attempts to change a stream that another operator action has locked, as after a
 * double click. Once the lock is free, the request reports that the work is done, or does it.
 */
const pauseMs = 100;
const mostTries = 30;

async function change(view: View, shown: Shown, plan: Plan): Promise<ActionResult> {
  const { consumer, stream, number } = shown;
  const readCursor = () => view.operator.streams.cursor({ consumer, stream });
  for (let tries = 1; ; tries++) {
    const current = await readCursor();
    const now = streamStateOf(current, shown);
    const about = { consumer, stream, number, before: placeOf(now.cursor) };
    const standing = plan.standing(now, shown);
    if (standing === 'over')
      return { kind: 'nothing', text: `Nothing was left to do. ${placeText(now)}`, about };
    if (standing === 'held')
      return { kind: 'refused', text: `Nothing was changed. ${noTakeOver}`, about };
    const isLastTry = tries === mostTries;
    if (!now.isHeldByCommand || isLastTry) {
      const moved = 'the stream has changed since the page was loaded';
      if (standing === 'moved')
        return { kind: 'refused', text: `Nothing was changed: ${moved}. ${placeText(now)}`, about };
      const { outcome, isSent } = await run(view, shown, plan, current);
      if (outcome.kind === 'done') {
        const { status } = outcome;
        const waiting =
          status.lowestParked && 'Parked messages run with the next sweep, within a minute.';
        const next = isSent
          ? `Sequence number ${status.last + 1} was redelivered to ${consumer}.`
          : waiting;
        return {
          kind: 'done',
          text: [plan.told(shown), next].filter(Boolean).join(' '),
          about: { ...about, after: placeOf(status) },
        };
      }
      const isUnchanged = (await readCursor())?.version === current?.version;
      if (isUnchanged || isLastTry)
        return { kind: 'refused', text: `Nothing was changed: ${outcome.reason}.`, about };
    }
    await pause(view.system.clock, pauseMs);
  }
}

/** Drops debug and info lines, because the console logs its own line for each action. */
export const withoutInfo = (log: Log): Log => ({
  debug() {},
  info() {},
  warn: (fields, text) => log.warn(fields, text),
  error: (fields, text) => log.error(fields, text),
});

/**
 * Runs an operator's command on a stream.
 * @returns the outcome, and `isSent`: whether the stream's next message was redelivered
 */
async function run(
  { operator: { streams }, log }: View,
  shown: Shown,
  plan: Plan,
  current: Stored<Cursor> | undefined,
) {
  let isSent = false;
  const commands = await streams.commandsAt(shown.consumer, current, {
    log: withoutInfo(log),
    async bring(message) {
      await streams.redeliver(message);
      isSent = true;
    },
  });
  const outcome = await plan.run(commands, shown).catch((error: unknown) => {
    throw error instanceof NoDeadLetterTopic
      ? invalid('its message is parked, and DEAD_LETTER_TOPIC is not set')
      : error;
  });
  return { outcome, isSent };
}

function streamStateOf(current: Stored<Cursor> | undefined, { version }: Shown): StreamState {
  const cursor = current?.record ?? freshCursor(0, 1);
  const isHeld = streamLeaseRemainingMs(current) > 0;
  // An operator's command locks a stream without a delivery (`by` is 0) and without starting a
  // handler (`started` is 0). The background sweep also has `by` at 0, but sets `started`.
  const isHeldByCommand = isHeld && cursor.by === 0 && cursor.started === 0;
  return {
    cursor,
    isSameVersion: (current?.version ?? '') === version,
    isHeldByCommand,
    isRunning: isHeld && !isHeldByCommand,
  };
}

/** The fields of a consumer's position in a stream that are logged with an action. */
const placeOf = ({ epoch, last, blocked }: Pick<Cursor, 'epoch' | 'last' | 'blocked'>) => ({
  epoch,
  last,
  ...(blocked && { blocked: blocked.seq }),
});

function placeText({ cursor: { last, blocked }, isRunning }: StreamState): string {
  if (isRunning) return `Sequence number ${last + 1} is running.`;
  return blocked && blocked.lane === undefined
    ? `The stream is blocked at sequence number ${blocked.seq}.`
    : `The stream is done up to sequence number ${last}.`;
}
