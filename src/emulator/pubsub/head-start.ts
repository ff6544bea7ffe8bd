import type { Http2Session } from 'node:http2';
import type { Journal } from '../core/journal.ts';
import { realTime, type Time } from '../core/time.ts';
import { receipt } from './receipt.ts';

/**
 * The answer to a publish travels ahead of its messages, since tests compare a message with the id
 * that they were given. Only the sending waits: a message is stored and leased at once, so
 * deadlines and inspection do not notice.
 */
export type HeadStart = {
  /** A publish has been applied and is about to be answered. */
  give(messages: number, connection: Http2Session | undefined): void;
  /**
   * Resolves once every publish so far has had its head start; undefined where none is under way.
   * They resolve in their order.
   */
  over(): Promise<void> | undefined;
};

/**
 * A clock without timers settles in two turns of the event loop, whatever time the emulator keeps.
 */
const twoTurns = realTime().settled;

/** Publishes that come at about the same moment share one head start. */
type Round = { readonly connections: Set<Http2Session>; messages: number };

/** So many messages at once are load, which a wait for its publishers would slow down. */
const bulk = 100;

export function createHeadStart(time: Time, journal: Journal): HeadStart {
  let open: Round | undefined;
  let latest: Promise<void> | undefined;

  const pass = async (round: Round, earlier: Promise<void> | undefined) => {
    await twoTurns();
    open = undefined;
    // The publisher hears of a folder that cannot be written.
    await journal.saved()?.catch(() => {});
    // The body of an answer and its trailers leave in turns of their own.
    await twoTurns();
    if (round.messages < bulk) await Promise.all([...round.connections].map(receipt));
    await earlier;
  };
  const begin = (): Round => {
    const round: Round = { connections: new Set(), messages: 0 };
    const own: Promise<void> = pass(round, latest).then(() => {
      if (latest === own) latest = undefined;
    });
    latest = own;
    // Manual time moves on only when subscribers could read what was held back.
    void time.track(own.then(twoTurns));
    return round;
  };
  return {
    give(messages, connection) {
      open ??= begin();
      open.messages += messages;
      if (connection) open.connections.add(connection);
    },
    over: () => latest,
  };
}

/**
 * Sends the answers of one stream in their order, each after the head start that was under way when
 * it came up.
 */
export function createHeldAnswers(headStart: HeadStart, send: (answer: object) => void) {
  const held: object[] = [];
  const sendNext = () => {
    const next = held.shift();
    if (next) send(next);
  };
  return {
    add(answer: object): void {
      held.push(answer);
      const over = headStart.over();
      if (over !== undefined) void over.then(sendNext);
      else sendNext();
    },
    /** The stream ends, and what it has leased would else be stuck until its deadline. */
    flush(): void {
      for (const answer of held.splice(0)) send(answer);
    },
  };
}
