import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type CallProperties, InterceptingCall, type Interceptor } from '@grpc/grpc-js';
import pg from 'pg';
import type { RedisClient } from '../../../src/shared/backends/redis/client.ts';
import type { Case } from '../case.ts';
import type { PostgresProxy } from './proxy.ts';
import type { Steps } from './steps.ts';
import { beginRequest } from './time.ts';

// Adds fault injection points ("steps") to the real clients, through the options that those clients
// offer.

/** Matches the writes of statistics and service registrations, on which no guarantee depends. */
const bookkeeping = /services|duplicates|lateness|releases/;

type FirestoreWrite = { readonly update?: { readonly name: string }; readonly delete?: string };

/**
 * Names a gRPC call: for example `Publish`, or `write cursors+dedup` for a Firestore commit to
 * those two collections.
 */
function nameOfCall({ methodDefinition: { path }, argument }: CallProperties<unknown, unknown>) {
  const writes: readonly FirestoreWrite[] = Object(argument).writes ?? [];
  const collections = writes
    .map((write) => /documents\/(?:ptk-)?([^/]+)/.exec(write.update?.name ?? write.delete ?? ''))
    .flatMap((match) => match?.[1] ?? [])
    .filter((collection) => !bookkeeping.test(collection));
  if (collections.length > 0) return `write ${[...new Set(collections)].sort().join('+')}`;
  return /\/(Publish|Acknowledge)$/.exec(path)?.[1];
}

/** Settings for the clients of Pub/Sub and Firestore. */
export function grpcWithSteps(
  { pass }: Steps,
  latency?: Case['latency'],
  outerInterceptorsOf: (call: CallProperties<unknown, unknown>) => Interceptor[] = () => [],
): object {
  const transform = (call: CallProperties<unknown, unknown>) => {
    const name = nameOfCall(call);
    const isSlow = latency && call.methodDefinition.path.endsWith(latency.method);
    let hasEnded = false;
    let isCancelled = false;
    let endRequest = () => {};
    const interceptor: Interceptor = (options, nextCall) =>
      new InterceptingCall(nextCall(options), {
        start: (metadata, _, start) =>
          start(metadata, {
            async onReceiveMessage(message, next) {
              const isDelivery = message?.receivedMessages?.length > 0;
              if (isDelivery && isSlow) await sleep(latency.ms);
              if (isDelivery) await pass('after delivery');
              else if (name) await pass(`after ${name}`);
              // The client replaces a silent stream, and crashes if the old stream then delivers.
              if (!(isCancelled && call.methodDefinition.requestStream)) next(message);
            },
            onReceiveStatus(status, next) {
              hasEnded = true;
              endRequest();
              next(status);
            },
          }),
        cancel(next) {
          isCancelled = true;
          next();
        },
        async sendMessage(message, next) {
          if (!call.methodDefinition.requestStream) {
            await pass(name && `before ${name}`);
            if (!hasEnded) endRequest = beginRequest();
            if (isSlow) await sleep(latency.ms);
          }
          next(message);
        },
      });
    const interceptors = [...outerInterceptorsOf(call), interceptor];
    return { ...call, callOptions: { ...call.callOptions, interceptors } };
  };
  return { 'grpc.callInvocationTransformer': transform };
}

export const redisWithSteps = (client: RedisClient, { around }: Steps): RedisClient => ({
  isOpen: true,
  eval: (...args) => around('Redis script', () => client.eval(...args)),
  // Always reports a script cache miss, so that the sequence of Redis calls does not depend on
  // which scripts the server has cached.
  evalSha: () => Promise.reject(new Error('NOSCRIPT')),
});

/** A short name for an SQL statement, for example `COMMIT` or `UPDATE dedup`. */
function nameOfStatement(text: string): string | undefined {
  const [boundary] = /\bCOMMIT$/.exec(text) ?? /^BEGIN/.exec(text) ?? [];
  if (boundary) return boundary;
  const [, verb, table] = /\b(INSERT|UPDATE|DELETE)(?: INTO| FROM)? \S+\."?(\w+)/.exec(text) ?? [];
  const isExpiry = verb === 'DELETE' && table === 'dedup';
  return table && !bookkeeping.test(table) && !isExpiry ? `${verb} ${table}` : undefined;
}

/** The toolkit makes its own connections from the pool's options, so they use this class too. */
export function pgClientWithSteps({ around }: Steps, proxy: PostgresProxy): typeof pg.Client {
  return class extends pg.Client {
    constructor(config?: string | pg.ClientConfig) {
      super(config);
      const endLogin = beginRequest();
      this.once('connect', endLogin).once('end', endLogin);
    }

    // biome-ignore lint/suspicious/noExplicitAny: it stands for all overloads of pg's query
    override query(...args: any[]): any {
      const callback = typeof args.at(-1) === 'function' ? args.pop() : undefined;
      const response = around(
        nameOfStatement(args[0].text ?? args[0]),
        async () => Reflect.apply(super.query, this, args),
        (how) => proxy.arm(this.connection.stream as Socket, how),
      );
      if (!callback) return response;
      void response.then((result) => callback(undefined, result), callback);
    }
  };
}
