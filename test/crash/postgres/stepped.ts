import { createHash } from 'node:crypto';
import type { Socket } from 'node:net';
import { PubSub } from '@google-cloud/pubsub';
import { type CallProperties, InterceptingCall, type Interceptor } from '@grpc/grpc-js';
import pg from 'pg';
import { pubsubSettings } from '../../../src/shared/google/broker.ts';
import { projectId } from './plan.ts';

// Clients with a step before and after each call, made with the options that pg and gRPC offer for
// it.

/** @param socket the connection that is about to send a statement */
export type Step = (what: string, socket?: Socket) => Promise<void>;

/** The same for a statement in every schema, such as `UPDATE dedup 3fa1`. */
function nameOf(statement: string, schema: string): string {
  const text = statement.replaceAll(`"${schema}"`, schema).replaceAll(schema, 'ptk').trim();
  const [end] = /\b(COMMIT|ROLLBACK)$/.exec(text) ?? [];
  if (end) return end;
  const [verb] =
    /^BEGIN|\b(INSERT|DELETE|(?<!FOR |KEY )UPDATE)\b/i.exec(text) ?? /^\w*/.exec(text) ?? [];
  const [, table] = /\bptk\."?(\w+)/.exec(text) ?? /\b(orders|effects)\b/.exec(text) ?? [];
  const digest = createHash('sha1')
    .update(text.replace(/'[^']*'|\d+/g, ''))
    .digest('hex');
  return [verb?.toUpperCase(), table, `#${digest.slice(0, 4)}`].filter(Boolean).join(' ');
}

/**
 * The toolkit makes its own connections from the options of this pool, so they have the steps too.
 */
export function steppedPool(config: pg.PoolConfig, schema: string, step: Step): pg.Pool {
  class Client extends pg.Client {
    // biome-ignore lint/suspicious/noExplicitAny: it stands for all overloads of pg's query
    override query(...args: any[]): any {
      // These come by the clock or once for a connection, so a second run would not reach the same
      // step. They write nothing.
      if (/^(DISCARD PLANS|SELECT 1 WHERE pg_backend_pid)/.test(args[0]))
        return Reflect.apply(super.query, this, args);
      const callback = typeof args.at(-1) === 'function' ? args.pop() : undefined;
      const name = nameOf(args[0].text ?? args[0], schema);
      const send = async () => {
        await step(`${name} sent`, this.connection.stream as Socket);
        try {
          return await Reflect.apply(super.query, this, args);
        } finally {
          await step(`${name} done`);
        }
      };
      const answer = send();
      if (!callback) return answer;
      void answer.then((result) => callback(undefined, result), callback);
    }
  }
  // Idle connections stay, because a login is the first thing that times out on a busy machine.
  return new pg.Pool({ ...config, Client, max: 3, idleTimeoutMillis: 0 }).on('error', () => {});
}

export function steppedPubsub(host: string, step: Step): PubSub {
  const interceptor: Interceptor = (options, nextCall) => {
    const { path, responseStream } = options.method_definition;
    const name = path.replace(/.*\//, '');
    const after =
      (what: string) =>
      <Value>(value: Value, next: (value: Value) => void) =>
        void step(what).then(() => next(value));
    return new InterceptingCall(nextCall(options), {
      start: (metadata, _, next) =>
        next(metadata, {
          onReceiveMessage(message, pass) {
            if (!responseStream) after(`${name} done`)(message, pass);
            else if (message?.receivedMessages?.length > 0) after('received')(message, pass);
            else pass(message);
          },
        }),
      ...(!responseStream && { sendMessage: after(`${name} sent`) }),
    });
  };
  const transform = (call: CallProperties<unknown, unknown>) => ({
    ...call,
    callOptions: { ...call.callOptions, interceptors: [interceptor] },
  });
  return new PubSub({
    ...pubsubSettings(projectId, host),
    ...{ 'grpc.callInvocationTransformer': transform },
  });
}
