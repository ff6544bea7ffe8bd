import { once } from 'node:events';
import {
  createServer,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request as send,
} from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { seededRandom } from '../../../../src/emulator/core/faults.ts';
import {
  type EndSignal,
  type Exit,
  type Instance,
  type InstanceState,
  startInstance,
} from './instance.ts';

type Variables = Readonly<Record<string, string>>;

export type HostOptions = {
  /** The arguments of `node`: a script that listens on PORT, and its own arguments. */
  readonly args: readonly string[];
  /**
   * The variables of each instance, beside PORT and Cloud Run's K_SERVICE, K_REVISION and
   * K_CONFIGURATION.
   */
  readonly env?: Variables | ((url: string) => Variables);
  readonly cwd?: string;
  /** How many requests one instance serves at once; 80 by default. */
  readonly concurrency?: number;
  /**
   * The largest number of instances, not counting those that are shutting down; 3 by default.
   * Requests wait while all instances are full.
   */
  readonly maxInstances?: number;
  /** An instance is shut down after this time without a request; never by default. */
  readonly idleMs?: number;
  /** The time from SIGTERM to SIGKILL; by default 10 s, as on Cloud Run. */
  readonly graceMs?: number;
  /**
   * An unanswered request gets status 504 after this time, and no longer keeps its instance
   * running; by default 300 s, as on Cloud Run.
   */
  readonly requestTimeoutMs?: number;
  /** The seed with which `endRandom` chooses an instance. */
  readonly seed?: number;
  readonly onLine?: (line: string, instance: number) => void;
};

export type FreezingHost = {
  readonly url: string;
  /** What the instances have written to stdout and stderr. */
  readonly lines: readonly string[];
  /** One entry for each instance that has ended. */
  readonly exits: readonly Exit[];
  /** The instances that have not exited. */
  instances(): readonly {
    readonly id: number;
    readonly state: InstanceState;
    readonly requests: number;
  }[];
  /**
   * Ends a random instance that is not shutting down yet, if there is one. The instance gets no new
   * request, and requests that it has not answered when it exits get status 503. Resolves once the
   * instance has exited.
   */
  endRandom(signal: EndSignal): Promise<Exit | undefined>;
  /** Scales to zero; the next request starts an instance again. */
  endAll(signal: EndSignal): Promise<readonly Exit[]>;
  /** Kills all instances and stops listening. */
  close(): Promise<void>;
};

type Answer = {
  readonly status: number;
  readonly headers?: OutgoingHttpHeaders;
  readonly body: Buffer | string;
};

/**
 * Runs a Node program behind one loopback URL, as Cloud Run does with request-based billing: it
 * scales from zero, and an instance has CPU only while it has a request. SIGSTOP is harsher than
 * Cloud Run's throttling, and is sent before the caller gets the answer.
 */
export async function startFreezingHost(options: HostOptions): Promise<FreezingHost> {
  const {
    args,
    cwd,
    env = {},
    concurrency = 80,
    maxInstances = 3,
    idleMs = Number.POSITIVE_INFINITY,
  } = options;
  const { graceMs = 10_000, requestTimeoutMs = 300_000, seed = 1 } = options;
  const random = seededRandom(seed);
  const instances = new Set<Instance>();
  const lines: string[] = [];
  const exits: Exit[] = [];
  const waiting: ((instance: Instance) => void)[] = [];
  let started = 0;
  let isClosed = false;

  const usable = () => [...instances].filter((instance) => instance.state() !== 'ending');
  const scaleUp = () => {
    const id = ++started;
    const platform = {
      K_SERVICE: 'service',
      K_REVISION: 'service-00001',
      K_CONFIGURATION: 'service',
    };
    // A program that was given no metadata server must not look for Google's.
    const own = typeof env === 'function' ? env(url) : env;
    const metadata = own.GCE_METADATA_HOST ? {} : { METADATA_SERVER_DETECTION: 'none' };
    const onLine = (line: string) => {
      lines.push(line);
      options.onLine?.(line, id);
    };
    const instance = startInstance({
      id,
      args,
      cwd,
      env: { ...platform, ...metadata, ...own },
      idleMs,
      graceMs,
      onLine,
    });
    instances.add(instance);
    void instance.exited.then((exit) => {
      instances.delete(instance);
      exits.push(exit);
      assign();
    });
    return instance;
  };
  /** The oldest instance with room gets a request, so that the others become idle. */
  const assign = () => {
    while (waiting.length > 0 && !isClosed) {
      const free = usable().find((instance) => instance.requests() < concurrency);
      if (!free && usable().length >= maxInstances) return;
      waiting.shift()?.(free ?? scaleUp());
    }
  };
  const answerTo = async (request: IncomingMessage): Promise<Answer> => {
    const body = await buffer(request);
    return new Promise<Answer>((resolve) => {
      waiting.push((instance) =>
        resolve(instance.serve((port) => forward(request, body, port, requestTimeoutMs))),
      );
      assign();
    }).finally(assign);
  };
  const server = createServer({ keepAliveTimeout: 0 }, async (request, response) => {
    const { status, headers, body } = await answerTo(request).catch(failureOf);
    response.writeHead(status, headers).end(body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

  const end = (instance: Instance, signal: EndSignal) => {
    const ended = instance.end(signal, 'asked');
    assign();
    return ended;
  };
  const endAll = (signal: EndSignal) =>
    Promise.all([...instances].map((instance) => end(instance, signal)));
  return {
    url,
    lines,
    exits,
    instances: () =>
      [...instances].map(({ id, state, requests }) => ({
        id,
        state: state(),
        requests: requests(),
      })),
    async endRandom(signal) {
      const chosen = usable()[Math.floor(random() * usable().length)];
      return chosen && end(chosen, signal);
    },
    endAll,
    async close() {
      isClosed = true;
      const closed = new Promise((resolve) => server.close(resolve));
      server.closeAllConnections();
      await Promise.all([closed, endAll('SIGKILL')]);
    },
  };
}

const failureOf = (error: Error): Answer =>
  error.name === 'AbortError'
    ? { status: 504, body: 'the request timed out' }
    : { status: 503, body: `the instance is gone: ${error.message}` };

/**
 * Forwards a request on a new connection. A server that has just been unfrozen would close an old,
 * idle connection just as the request arrives.
 */
async function forward(
  { method, url: path, headers }: IncomingMessage,
  body: Buffer,
  port: number,
  timeoutMs: number,
): Promise<Answer> {
  const signal = AbortSignal.timeout(timeoutMs);
  const sent = send({
    host: '127.0.0.1',
    port,
    method,
    path,
    headers: { ...headers, connection: 'close' },
    agent: false,
    signal,
  });
  const answer = await new Promise<IncomingMessage>((resolve, reject) =>
    sent.on('response', resolve).on('error', reject).end(body),
  );
  const { connection: _, ...others } = answer.headers;
  return { status: answer.statusCode ?? 502, headers: others, body: await buffer(answer) };
}
