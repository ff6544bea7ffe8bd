import type { Http2Session } from 'node:http2';
import type { Journal } from '../core/journal.ts';
import { realTime, type Time } from '../core/time.ts';

/**
 * Lets a publish response reach the client before the messages are delivered, because tests compare
 * a received message with the id that the publish returned. Only sending is delayed: messages are
 * stored and leased at once, so deadlines and inspection are unaffected.
 */
export type HeadStart = ReturnType<typeof createHeadStart>;

/**
 * Waits two turns of the event loop, even under manual time. That is all that `settled` does on a
 * real clock without timers.
 */
const twoTurns = realTime().settled;

/**
 * Publishes that arrive at about the same time. Deliveries wait for all their responses together.
 */
type Round = { readonly connections: Set<Http2Session>; messages: number };

/**
 * If concurrent publishes total at least this many messages, deliveries do not wait until the
 * publishers have read their responses, because that would reduce throughput under bulk load.
 */
const bulkMessageCount = 100;

export function createHeadStart(time: Time, journal: Journal) {
  let open: Round | undefined;
  let latest: Promise<void> | undefined;

  const pass = async (round: Round, earlier: Promise<void> | undefined) => {
    await twoTurns();
    open = undefined;
    // A failed write to the data folder is reported to the publisher, so ignore it here.
    await journal.saved()?.catch(() => {});
    // Node sends a response's body and its trailers in separate turns of the event loop.
    await twoTurns();
    if (round.messages < bulkMessageCount) await Promise.all([...round.connections].map(receipt));
    await earlier;
  };
  const begin = (): Round => {
    const round: Round = { connections: new Set(), messages: 0 };
    const own: Promise<void> = pass(round, latest).then(() => {
      if (latest === own) latest = undefined;
    });
    latest = own;
    // Manual time must not advance until subscribers have had time to read the held-back messages.
    void time.track(own.then(twoTurns));
    return round;
  };
  return {
    /**
     * Holds back deliveries until a publisher has had time to read its response. Call it after the
     * publish is applied and before the response is sent.
     */
    give(messages: number, connection: Http2Session | undefined): void {
      open ??= begin();
      open.messages += messages;
      if (connection) open.connections.add(connection);
    },
    /**
     * Resolves once deliveries no longer have to wait for the response of any publish so far;
     * undefined if nothing is held back. The promises resolve in order.
     */
    over: (): Promise<void> | undefined => latest,
  };
}

const systemTime = realTime();

/**
 * How long to wait for a client's reply to a PING. A client that is blocked or paused in a debugger
 * must not delay others.
 */
const pingTimeoutMs = 100;

/**
 * Resolves once the client has read everything sent so far, which its reply to an HTTP/2 PING
 * proves.
 */
function receipt(connection: Http2Session): Promise<void> | undefined {
  if (connection.destroyed) return undefined;
  return new Promise((resolve) => {
    const cancel = systemTime.after(pingTimeoutMs, resolve);
    connection.ping(() => {
      cancel();
      resolve();
    });
  });
}

/**
 * Sends the responses of one StreamingPull in order. Each is held back until earlier publishers
 * have had time to read the responses to their publishes.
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
    /**
     * Sends all held responses when the stream ends. Otherwise their messages would stay leased
     * until the ack deadline.
     */
    flush(): void {
      for (const answer of held.splice(0)) send(answer);
    },
  };
}
