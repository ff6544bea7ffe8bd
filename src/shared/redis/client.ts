import { createHash } from 'node:crypto';
import { ToolkitError, textOf } from '../core/errors.ts';
import { nameOf } from '../core/guards.ts';
import type { Clock } from '../core/ports.ts';
import { pause, system, within } from '../core/time.ts';

type ScriptArguments = { keys: string[]; arguments: string[] };

type Sender = {
  eval(script: string, options: ScriptArguments): Promise<unknown>;
  evalSha(sha1: string, options: ScriptArguments): Promise<unknown>;
};

/**
 * What the stores need of a client: one of the `redis` package (single, cluster, pool or sentinel) as it is, one of `ioredis` through
 * `ioredisClient`. The caller connects and closes it.
 */
export type RedisClient = Sender & {
  readonly isOpen: boolean;
  readonly isReady?: boolean;
  /** Only a client with one connection has it; `isReady` of the others says nothing of the connection that a command takes. */
  readonly isPubSubActive?: boolean;
  /** Of a cluster: the client that a key's commands go to. */
  getNodeClientForKey?(key: string): Promise<object>;
  withCommandOptions?(options: { readonly timeout: number }): Sender;
};

/** How long a connection may be silent before its client replaces it. */
export const silentMs = 8_000;

/**
 * Options for a client of the `redis` package by which a connection that died without a word is replaced within 20 s, and not after a
 * quarter of an hour: `createClient(redisClientOptions({ url }))`, `createCluster({ rootNodes, defaults: redisClientOptions() })`.
 * The client needs a listener for `error`, where it also reports a ping that `destroy()` cuts short.
 *
 * @param own options, which come first, those of `socket` one by one
 */
export function redisClientOptions<const Own extends object>(own?: Own): WaitsFor<Own> {
  const { socket } = (own ?? {}) as { readonly socket?: object };
  return {
    // An idle connection that lives answers these in time.
    pingInterval: Math.ceil(silentMs / 3),
    ...own,
    socket: { socketTimeout: silentMs, reconnectStrategy, ...socket },
  } as WaitsFor<Own>;
}

type WaitsFor<Own> = { readonly pingInterval: number } & Own & {
    readonly socket: { readonly socketTimeout: number; readonly reconnectStrategy: (retries: number) => number };
  };

/** The client's own strategy never connects again once a connection was silent; the pauses are the same. */
const reconnectStrategy = (retries: number): number => Math.min(2 ** retries * 50, 2_000) + Math.floor(system.random() * 200);

/** What is needed of a `Redis` or a `Cluster` of `ioredis`, whichever version of it is installed. */
export type IoredisClient = {
  /** `end`: closed for good. Until then it connects by itself. */
  readonly status: string;
  eval(script: string, keys: number, ...keysAndArguments: string[]): Promise<unknown>;
  evalsha(sha1: string, keys: number, ...keysAndArguments: string[]): Promise<unknown>;
};

/**
 * Options for a client of `ioredis` by which a connection that died without a word is replaced within 20 s: `new Redis(ioredisOptions({ host }))`, `new Cluster(nodes, { redisOptions: ioredisOptions() })`.
 *
 * @param own options, which come first
 */
export const ioredisOptions = <const Own extends object>(own?: Own): { readonly socketTimeout: number } & Own =>
  ({ socketTimeout: silentMs, ...own }) as { readonly socketTimeout: number } & Own;

/**
 * A client of `ioredis` as `redisRecordStore`, `redisDoneCache` and `checkRedis` take it: `redisRecordStore(ioredisClient(new Redis()), 'ptk:dedup:')`.
 * @throws INVALID_SETTINGS for anything else, and for a client that is closed
 */
export function ioredisClient(client: IoredisClient): RedisClient {
  const { status, evalsha, evalSha } = (client ?? {}) as Readonly<Record<string, unknown>>;
  const given =
    typeof evalSha === 'function'
      ? 'a client of the redis package; pass it to redisRecordStore as it is'
      : typeof evalsha !== 'function' || typeof status !== 'string'
        ? nameOf(client)
        : status === 'end' && 'a client that is closed';
  if (given) throw new ToolkitError('INVALID_SETTINGS', `ioredisClient takes a Redis or a Cluster of ioredis, and was given ${given}`);
  return {
    get isOpen() {
      return client.status !== 'end';
    },
    get isReady() {
      return client.status === 'ready';
    },
    eval: (script, { keys, arguments: args }) => client.eval(script, keys.length, ...keys, ...args),
    evalSha: (sha1, { keys, arguments: args }) => client.evalsha(sha1, keys.length, ...keys, ...args),
  };
}

export type RedisStoreOptions = {
  readonly clock?: Clock;
  /** How long a command may wait for its connection; below the `storeTimeoutMs` of the store's user. 5 s by default, as the client's. */
  readonly patienceMs?: number;
};

export type Script = { readonly text: string; readonly sha1: string };
export const script = (text: string): Script => ({ text, sha1: createHash('sha1').update(text).digest('hex') });

/** Runs a script on the server that has the key, and answers its text. @throws STORE_UNAVAILABLE, RECORD_UNREADABLE */
export type SendScript = (script: Script, key: string, args: string[]) => Promise<string>;

/** After that the server's clock is asked again: one that runs fast or slow is off by no more than a few ms then. */
const clockKnownMs = 60_000;
/** The server stops taking a command so long before its caller gives it up: clocks drift, and a timer may fire early. */
const marginMs = 10;
const refusalMs = 50;

/**
 * Runs scripts on a client: `run` in one round trip, and a second one where the server does not know the script yet.
 *
 * `write` is for a script that writes: it is applied soon, or never. Some clients hold a command back while there is no connection, and send it when
 * its caller has long given up. With those the last argument is the latest instant at which the script may be applied, by the server's clock, which
 * costs the server a `TIME`; later than that the script answers `late` and its clock.
 * @throws INVALID_SETTINGS for anything but a connected client
 */
export function scriptsOn(
  client: RedisClient,
  taker: string,
  { clock = system.clock, patienceMs = 5_000 }: RedisStoreOptions = {},
): { readonly run: SendScript; readonly write: SendScript } {
  checkClient(client, taker);
  const isSingle = client.isPubSubActive !== undefined;
  // A single connection does without that instant, which costs half as much again as the write: dedup takes back a claim that lands late.
  const holdsBack = !isSingle && client.isReady !== undefined;
  /*
   * For every command the `redis` package sets a timer that ends only one which still waits for a connection, and that costs as much as the
   * rest of it: where there is a connection it is left out. Where there is none it is needed, or a claim would land long after its
   * delivery was given back.
   */
  const untimed = (isSingle && client.withCommandOptions?.({ timeout: 0 })) || client;
  const onlyConnection = isSingle ? connectionOf(client) : undefined;

  const run: SendScript = async ({ text, sha1 }, key, args) => {
    const connection = onlyConnection ?? (await connectionFor(client, key));
    if (connection && !beginsCommand(connection, clock.monotonicMs(), patienceMs)) {
      // Who asks again at once would leave the client no turn of the event loop in which to replace its connection.
      await pause(clock, refusalMs);
      throw new ToolkitError('STORE_UNAVAILABLE', `Redis has not answered for more than ${patienceMs} ms`);
    }
    const sender = client.isReady ? untimed : client;
    const command = { keys: [key], arguments: args };
    let reply: unknown;
    try {
      reply = await sender.evalSha(sha1, command);
    } catch (error) {
      if (!textOf(error).startsWith('NOSCRIPT')) throw await storeError(sender, key, error);
      reply = await sender.eval(text, command).catch(async (again: unknown) => {
        throw await storeError(sender, key, again);
      });
    } finally {
      if (connection) endCommand(connection, clock.monotonicMs());
    }
    return textOfReply(reply);
  };
  if (!holdsBack) return { run, write: run };

  const bounded = (untilMs: number, work: Promise<string>) =>
    within(clock, Math.max(untilMs - clock.monotonicMs(), 1), 'STORE_UNAVAILABLE', 'Redis', work);
  /** The server's clock less this process's own, when it was told: never ahead of it. */
  let server = { aheadMs: 0, untilMs: Number.NEGATIVE_INFINITY };
  return {
    run: (...call) => bounded(clock.monotonicMs() + patienceMs, run(...call)),
    async write(wanted, key, args) {
      const untilMs = clock.monotonicMs() + patienceMs;
      for (;;) {
        const latestMs = clock.monotonicMs() < server.untilMs ? Math.floor(untilMs + server.aheadMs - marginMs) : 0;
        const reply = await bounded(untilMs, run(wanted, key, [...args, String(latestMs)]));
        if (!reply.startsWith('late ')) return reply;
        const nowMs = clock.monotonicMs();
        server = { aheadMs: Number(reply.slice(5)) - nowMs, untilMs: nowMs + clockKnownMs };
      }
    },
  };
}

/**
 * The wrong client would be found at the first message, or never: some ignore options that they do not know.
 * @throws INVALID_SETTINGS for anything but a connected client
 */
export function checkClient(client: unknown, taker: string): void {
  const { isOpen, evalSha, evalsha, then } = (client ?? {}) as Readonly<Record<string, unknown>>;
  let given = nameOf(client);
  if (typeof then === 'function') given = 'a promise; await it';
  else if (typeof evalSha === 'function' && typeof isOpen === 'boolean') {
    if (isOpen) return;
    given = 'one that is not connected; await its connect()';
  } else if (typeof evalsha === 'function') given = 'a client of ioredis; pass ioredisClient(client) of pubsub-toolkit/ioredis';
  throw new ToolkitError('INVALID_SETTINGS', `${taker} takes a connected client of the redis package, and was given ${given}`);
}

/** How many commands of a connection have no answer, and since when none was answered while one was due. */
type Connection = { waiting: number; silentSinceMs: number };
/** Several stores may use one client. */
const connections = new WeakMap<object, Connection>();

function connectionOf(client: object): Connection {
  const connection = connections.get(client) ?? { waiting: 0, silentSinceMs: 0 };
  connections.set(client, connection);
  return connection;
}

async function connectionFor(client: RedisClient, key: string): Promise<Connection | undefined> {
  const node = await client.getNodeClientForKey?.(key).catch(() => undefined);
  return node && connectionOf(node);
}

/**
 * Refuses a command on a connection whose answers have been due for too long. `socketTimeout` closes a connection that died without a word, but only
 * an idle one, and each command that is written to it counts as life. The client itself is left alone: it belongs to the caller.
 */
function beginsCommand(connection: Connection, nowMs: number, patienceMs: number): boolean {
  const unansweredMs = nowMs - connection.silentSinceMs;
  // An answer that the client has lost must not hold the others up for ever.
  if (connection.waiting === 0 || unansweredMs > patienceMs * 4) {
    connection.waiting = 0;
    connection.silentSinceMs = nowMs;
  }
  // Above what the client itself lets a command wait that it has not written.
  else if (unansweredMs > patienceMs * 1.2) return false;
  connection.waiting += 1;
  return true;
}

function endCommand(connection: Connection, nowMs: number): void {
  connection.waiting = Math.max(connection.waiting - 1, 0);
  connection.silentSinceMs = nowMs;
}

function textOfReply(reply: unknown): string {
  if (typeof reply === 'string') return reply;
  if (reply instanceof Uint8Array) return Buffer.from(reply.buffer, reply.byteOffset, reply.byteLength).toString();
  throw notAnAnswer(reply === null ? 'null' : typeof reply);
}

export const notAnAnswer = (given: string): ToolkitError =>
  new ToolkitError('STORE_UNAVAILABLE', `Redis: the client gave ${given} as the answer of a script`);

async function storeError(client: Sender, key: string, error: unknown): Promise<ToolkitError> {
  const message = textOf(error);
  if (!message.includes('WRONGTYPE')) return new ToolkitError('STORE_UNAVAILABLE', `Redis: ${message}`, error);
  const asked = client.eval(`return redis.call('TYPE',KEYS[1])`, { keys: [key], arguments: [] });
  return unreadable(key, `a ${await asked.then(textOfReply, () => 'value of another type')}`);
}

export const unreadable = (key: string, found: string): ToolkitError =>
  new ToolkitError('RECORD_UNREADABLE', `the Redis key ${key} holds ${found} and no record of this toolkit`);
