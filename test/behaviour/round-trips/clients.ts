import { Channel } from '@grpc/grpc-js';
import pg from 'pg';
import { onTestFinished, vi } from 'vitest';
import { statementIn } from '../../support/databases/pg-calls.ts';
import type { Gate } from './gate.ts';

/**
 * Statements that are not counted. They are sent once for each connection, or once a second, and
 * never for each message.
 */
const upkeep = /^DISCARD PLANS$|WHERE pg_backend_pid\(\) = \$1$|^LISTEN /;
const sqlSteps =
  /\b(BEGIN|COMMIT|ROLLBACK|pg_notify|pg_current_xact_id\w*|txid_current\w*)\b|\b(INSERT INTO|UPDATE|DELETE FROM|FROM|JOIN) "\w+"\.(\w+)/g;

/** Summarizes SQL text as its operations and the tables that they touch. */
function nameOfSql(text: string): string {
  const steps = [...text.matchAll(sqlSteps)].map(([, word, verb = '', table]) => {
    const action = verb === 'FROM' || verb === 'JOIN' ? 'read' : verb.split(' ')[0]?.toLowerCase();
    return word ?? `${action} ${table}`;
  });
  return [...new Set(steps)].join(', ') || text.replace(/\s+/g, ' ').slice(0, 40);
}

/**
 * Until the test ends, routes every query of every `pg` client through `gate`, which holds back
 * responses to count round trips.
 */
export function gatePostgres(gate: Gate): void {
  const prepared = new Map<string, string>();
  const withStatements = (script: string) =>
    script
      .replace(/PREPARE (\w+) AS (.*?); (?=EXECUTE \1)/gs, (_, name, text) => {
        prepared.set(name, text);
        return '';
      })
      .replace(/EXECUTE (\w+)/g, (all, name) => prepared.get(name) ?? all);
  const { query, connect } = pg.Client.prototype;

  function gatedQuery(this: pg.Client, ...args: unknown[]) {
    const callback = typeof args.at(-1) === 'function' ? args.pop() : undefined;
    const text = withStatements(statementIn(args).text);
    const answered: Promise<unknown> = Reflect.apply(query, this, args);
    const turn = Promise.withResolvers<void>();
    const release = () => {
      turn.resolve();
      return answered.catch(() => {});
    };
    if (upkeep.test(text)) gate.waitFor(release());
    else gate.hold({ name: () => nameOfSql(text), answered, release });
    const result = turn.promise.then(() => answered);
    if (typeof callback !== 'function') return result;
    return void result.then(
      (rows) => callback(undefined, rows),
      (error) => callback(error),
    );
  }

  function awaitedConnect(this: pg.Client, callback?: (error?: unknown) => void) {
    // Drops Postgres notifications. They arrive at unpredictable times and cause extra reads, which
    // would disturb the count.
    const emit = this.emit.bind(this);
    this.emit = (event, ...details) => event !== 'notification' && emit(event, ...details);
    const connected: Promise<unknown> = Reflect.apply(connect, this, []);
    gate.waitFor(connected);
    return callback ? void connected.then(() => callback(), callback) : connected;
  }

  Object.assign(pg.Client.prototype, { query: gatedQuery, connect: awaitedConnect });
  onTestFinished(() => void Object.assign(pg.Client.prototype, { query, connect }));
}

const collections = /(?:documents\/|[^\w-])(?:ptk-|(?=effects))([a-z]+(?:-[a-z]+)*)\//g;
/** Matches the field `collection_id` in a protobuf-encoded query: its tag, length and value. */
const queried = new RegExp(`${String.fromCharCode(0x12)}.ptk-([a-z]+)(?![\\w-]*/)`, 'gs');

/** Summarizes a Firestore request as its RPC name and the collections that it mentions. */
function nameOfRpc(rpc: string, request: string): string {
  const names = [...request.matchAll(rpc.includes('Query') ? queried : collections)];
  return `${rpc} ${[...new Set(names.map(([, name]) => name))].sort().join(', ')}`.trim();
}

/**
 * Until the test ends, routes every Firestore RPC except a listener's stream through `gate`, which
 * holds back responses to count round trips.
 */
export function gateFirestore(gate: Gate): void {
  const { createCall } = Channel.prototype;
  const spy = vi.spyOn(Channel.prototype, 'createCall');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(function (this: Channel, ...args) {
    const call = createCall.apply(this, args);
    const [, rpc] = /\.Firestore\/(\w+)$/.exec(args[0]) ?? [];
    if (rpc === undefined || rpc === 'Listen') return call;
    const [start, send] = [call.start.bind(call), call.sendMessageWithContext.bind(call)];
    let request = '';
    call.sendMessageWithContext = (context, message) => {
      request += message.toString('latin1');
      send(context, message);
    };
    call.start = (metadata, listener) => {
      const answer = Promise.withResolvers<void>();
      const turn = Promise.withResolvers<void>();
      const end = Promise.withResolvers<void>();
      const inTurn = (deliver: () => void) => {
        answer.resolve();
        void turn.promise.then(deliver);
      };
      start(metadata, {
        onReceiveMetadata: (headers) => inTurn(() => listener.onReceiveMetadata(headers)),
        onReceiveMessage: (message) => inTurn(() => listener.onReceiveMessage(message)),
        onReceiveStatus: (status) =>
          inTurn(() => {
            listener.onReceiveStatus(status);
            end.resolve();
          }),
      });
      gate.hold({
        name: () => nameOfRpc(rpc, request),
        answered: answer.promise,
        release() {
          turn.resolve();
          return end.promise;
        },
      });
    };
    return call;
  });
}
