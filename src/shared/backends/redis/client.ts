import { createHash } from 'node:crypto';
import { exponentialBackOff } from '../../core/back-off.ts';
import { invalid, ToolkitError, textOf } from '../../core/errors.ts';
import { describeType } from '../../core/guards.ts';
import { asBuffer } from '../../core/message.ts';
import type { Clock } from '../../core/ports.ts';
import { pause, system, withTimeout } from '../../core/time.ts';

type ScriptArguments = { keys: string[]; arguments: string[] };

type Sender = {
  eval(script: string, options: ScriptArguments): Promise<unknown>;
  evalSha(sha1: string, options: ScriptArguments): Promise<unknown>;
};

/**
 * A client from the `redis` package (single, cluster, pool or sentinel), or an `ioredis` client
 * wrapped with `ioredisClient`. The caller connects and closes it.
 */
export type RedisClient = Sender & {
  readonly isOpen: boolean;
  readonly isReady?: boolean;
  /**
   * Present only on single-connection clients. On other clients, `isReady` does not describe the
   * connection that a command will use.
   */
  readonly isPubSubActive?: boolean;
  /** Cluster only: returns the client of the node that owns the key. */
  getNodeClientForKey?(key: string): Promise<object>;
  withCommandOptions?(options: { readonly timeout: number }): Sender;
};

/** How long a connection may be silent before its client replaces it. */
export const silentMs = 8_000;

/**
 * Returns `redis` client options that replace an unresponsive connection within 20 s instead of
 * about 15 minutes: `createClient(redisClientOptions({ url }))`,
 * `createCluster({ rootNodes, defaults: redisClientOptions() })`. Add an `error` listener to the
 * client; it also fires if `destroy()` interrupts a ping.
 * @param own your options, which take precedence; `socket` is merged field by field
 */
export function redisClientOptions<const Own extends object>(own?: Own): WaitsFor<Own> {
  const { socket } = (own ?? {}) as { readonly socket?: object };
  return {
    // Pings keep a healthy idle connection from timing out.
    pingInterval: Math.ceil(silentMs / 3),
    ...own,
    socket: { socketTimeout: silentMs, reconnectStrategy, ...socket },
  } as WaitsFor<Own>;
}

type WaitsFor<Own> = { readonly pingInterval: number } & Own & {
    readonly socket: {
      readonly socketTimeout: number;
      readonly reconnectStrategy: (retries: number) => number;
    };
  };

/**
 * Uses the same back-off as the client's default strategy, which never reconnects after a socket
 * timeout.
 */
const reconnectStrategy = (retries: number): number =>
  exponentialBackOff(retries, 50, 2_000) + Math.floor(system.random() * 200);

/**
 * The members of an `ioredis` `Redis` or `Cluster` that the toolkit uses, independent of its
 * version.
 */
export type IoredisClient = {
  /** `end` means permanently closed. In other states the client connects automatically. */
  readonly status: string;
  eval(script: string, keys: number, ...keysAndArguments: string[]): Promise<unknown>;
  evalsha(sha1: string, keys: number, ...keysAndArguments: string[]): Promise<unknown>;
};

/**
 * Returns `ioredis` options that replace an unresponsive connection within 20 s:
 * `new Redis(ioredisOptions({ host }))`, `new Cluster(nodes, { redisOptions: ioredisOptions() })`.
 * @param own your options, which take precedence
 */
export const ioredisOptions = <const Own extends object>(
  own?: Own,
): { readonly socketTimeout: number } & Own =>
  ({ socketTimeout: silentMs, ...own }) as { readonly socketTimeout: number } & Own;

/**
 * Adapts an `ioredis` client for `redisRecordStore`, `redisDoneCache` and `checkRedis`:
 * `redisRecordStore(ioredisClient(new Redis()), 'ptk:dedup:')`.
 * @throws INVALID_SETTINGS if the value is not an `ioredis` client or is closed
 */
export function ioredisClient(client: IoredisClient): RedisClient {
  const { status, evalsha, evalSha } = (client ?? {}) as Readonly<Record<string, unknown>>;
  const given =
    typeof evalSha === 'function'
      ? 'a client of the redis package; pass it to redisRecordStore as it is'
      : typeof evalsha !== 'function' || typeof status !== 'string'
        ? describeType(client)
        : status === 'end' && 'a client that is closed';
  if (given)
    throw invalid(`ioredisClient takes a Redis or a Cluster of ioredis, and was given ${given}`);
  return {
    get isOpen() {
      return client.status !== 'end';
    },
    get isReady() {
      return client.status === 'ready';
    },
    eval: (script, { keys, arguments: args }) => client.eval(script, keys.length, ...keys, ...args),
    evalSha: (sha1, { keys, arguments: args }) =>
      client.evalsha(sha1, keys.length, ...keys, ...args),
  };
}

export type RedisStoreOptions = {
  readonly clock?: Clock;
  /**
   * How long a command may wait for its connection. Defaults to 5,000 ms, like the client. Keep it
   * below `storeTimeoutMs`.
   */
  readonly patienceMs?: number;
};

export type Script = { readonly text: string; readonly sha1: string };
export const script = (text: string): Script => ({
  text,
  sha1: createHash('sha1').update(text).digest('hex'),
});

/**
 * Runs a script on the server that owns the key and returns the reply.
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export type SendScript = (script: Script, key: string, args: string[]) => Promise<string>;

/** How often the server's clock is re-read, which limits drift to a few ms. */
const clockKnownMs = 60_000;
/**
 * The server's deadline is this much earlier than the caller's, because clocks drift and timers may
 * fire early.
 */
const marginMs = 10;
const refusalMs = 50;

/**
 * Runs scripts on a client. `run` takes one round trip, or two if the server has not cached the
 * script.
 *
 * `write` ensures that a script is applied promptly or never. Some clients queue commands while
 * disconnected and send them long after the caller has timed out. For those clients the last
 * argument is a deadline by the server's clock, which costs a `TIME` call. After the deadline the
 * script only returns `late` and the server's time.
 * @throws INVALID_SETTINGS unless the client is connected
 */
export function scriptsOn(
  client: RedisClient,
  taker: string,
  { clock = system.clock, patienceMs = 5_000 }: RedisStoreOptions = {},
): { readonly run: SendScript; readonly write: SendScript } {
  checkRedisClient(client, taker);
  const isSingle = client.isPubSubActive !== undefined;
  // Single-connection clients skip the deadline, which adds 50% to the cost of a write. Dedup
  // releases claims that are applied late.
  const holdsBack = !isSingle && client.isReady !== undefined;
  /*
   * The `redis` package starts a timer for every command. It only affects commands that wait for a connection, and doubles the cost,
   * so it is disabled while connected. While disconnected it is needed, or a claim could be applied long after its delivery was nacked.
   */
  const untimed = (isSingle && client.withCommandOptions?.({ timeout: 0 })) || client;
  const onlyConnection = isSingle ? connectionOf(client) : undefined;

  const run: SendScript = async ({ text, sha1 }, key, args) => {
    const connection = onlyConnection ?? (await connectionFor(client, key));
    if (connection && !beginsCommand(connection, clock.monotonicMs(), patienceMs)) {
      // Pause, because immediate retries would starve the event loop and keep the client from
      // reconnecting.
      await pause(clock, refusalMs);
      throw new ToolkitError(
        'STORE_UNAVAILABLE',
        `Redis has not answered for more than ${patienceMs} ms`,
      );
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
    withTimeout(clock, Math.max(untilMs - clock.monotonicMs(), 1), 'Redis', work);
  /**
   * The server's clock minus the local clock, measured when a reply arrives so that it is never
   * overestimated.
   */
  let server = { aheadMs: 0, untilMs: Number.NEGATIVE_INFINITY };
  return {
    run: (...call) => bounded(clock.monotonicMs() + patienceMs, run(...call)),
    async write(wanted, key, args) {
      const untilMs = clock.monotonicMs() + patienceMs;
      for (;;) {
        const latestMs =
          clock.monotonicMs() < server.untilMs
            ? Math.floor(untilMs + server.aheadMs - marginMs)
            : 0;
        const reply = await bounded(untilMs, run(wanted, key, [...args, String(latestMs)]));
        if (!reply.startsWith('late ')) return reply;
        const nowMs = clock.monotonicMs();
        server = { aheadMs: Number(reply.slice(5)) - nowMs, untilMs: nowMs + clockKnownMs };
      }
    },
  };
}

/**
 * Validates the client at startup. A wrong client would fail at the first message, or silently
 * ignore unknown options.
 * @throws INVALID_SETTINGS unless the client is connected
 */
function checkRedisClient(client: unknown, taker: string): void {
  const { isOpen, evalSha, evalsha, then } = (client ?? {}) as Readonly<Record<string, unknown>>;
  let given = describeType(client);
  if (typeof then === 'function') given = 'a promise; await it';
  else if (typeof evalSha === 'function' && typeof isOpen === 'boolean') {
    if (isOpen) return;
    given = 'one that is not connected; await its connect()';
  } else if (typeof evalsha === 'function')
    given = 'a client of ioredis; pass ioredisClient(client) of pubsub-toolkit/ioredis';
  throw invalid(`${taker} takes a connected client of the redis package, and was given ${given}`);
}

/** A connection's number of pending commands, and the time since which it has owed a reply. */
type Connection = { waiting: number; silentSinceMs: number };
/** Connection state by client, because several stores may share a client. */
const connections = new WeakMap<object, Connection>();

function connectionOf(client: object): Connection {
  return connections.getOrInsertComputed(client, () => ({ waiting: 0, silentSinceMs: 0 }));
}

async function connectionFor(client: RedisClient, key: string): Promise<Connection | undefined> {
  const node = await client.getNodeClientForKey?.(key).catch(() => undefined);
  return node && connectionOf(node);
}

/**
 * Rejects commands on a connection whose replies are overdue. `socketTimeout` closes a dead
 * connection only if it is idle, and every written command counts as activity. The client belongs
 * to the caller, so it is not modified.
 */
function beginsCommand(connection: Connection, nowMs: number, patienceMs: number): boolean {
  const unansweredMs = nowMs - connection.silentSinceMs;
  // A reply that the client lost must not block other commands forever.
  if (connection.waiting === 0 || unansweredMs > patienceMs * 4) {
    connection.waiting = 0;
    connection.silentSinceMs = nowMs;
  }
  // Slightly longer than the client's own timeout for unsent commands.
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
  if (reply instanceof Uint8Array) return asBuffer(reply).toString();
  throw unexpectedReplyError(reply === null ? 'null' : typeof reply);
}

export const unexpectedReplyError = (given: string): ToolkitError =>
  new ToolkitError('STORE_UNAVAILABLE', `Redis: the client gave ${given} as the reply to a script`);

async function storeError(client: Sender, key: string, error: unknown): Promise<ToolkitError> {
  const message = textOf(error);
  if (!message.includes('WRONGTYPE'))
    return new ToolkitError('STORE_UNAVAILABLE', `Redis: ${message}`, error);
  const asked = client.eval(`return redis.call('TYPE',KEYS[1])`, { keys: [key], arguments: [] });
  return unreadableValueError(
    key,
    `a ${await asked.then(textOfReply, () => 'value of another type')}`,
  );
}

export const unreadableValueError = (key: string, found: string): ToolkitError =>
  new ToolkitError(
    'RECORD_UNREADABLE',
    `the Redis key ${key} holds ${found} instead of a toolkit record`,
  );
