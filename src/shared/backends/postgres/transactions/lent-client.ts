import { AsyncResource } from 'node:async_hooks';
import type { Queryable } from '../connection/driver.ts';
import { controlsTransaction, nestedCommandOf } from '../decide.ts';
import { type LentHooks, type LoanEvents, loanEventsKey } from './lent-hooks.ts';
import type { LentOrder } from './lent-order.ts';
import type { TransactionScope } from './scope.ts';
import { transactionScopeKey } from './transaction-scope.ts';

type Loan = {
  readonly scope: TransactionScope;
  readonly order: LentOrder;
  readonly hooks: LentHooks;
  isEnded(): boolean;
  /** Called when a statement is sent. @returns a function for its error, or `undefined` on success */
  onStatement(text: unknown): (error: unknown) => void;
};

export const endedError = () =>
  new Error('the transaction has ended: await every statement before the handler returns');

const savepointCommands = {
  begin: 'SAVEPOINT ptk_nested',
  commit: 'RELEASE ptk_nested',
  rollback: 'ROLLBACK TO ptk_nested',
};

const textIn = (query: unknown): unknown =>
  typeof query === 'string' ? query : Object(query).text;

/** Sends a statement, and reports its end unless it is a stream, such as a cursor. */
function sendTracked(
  send: (args: unknown[]) => unknown,
  args: unknown[],
  onEnd: (error: unknown) => void,
): unknown {
  const callback = args.at(-1);
  if (typeof callback === 'function')
    return send(
      args.with(-1, (error: unknown, ...results: unknown[]) => {
        onEnd(error ?? undefined);
        return callback(error, ...results);
      }),
    );
  const result = send(args);
  if (typeof Object(result).then === 'function') Object(result).then(() => onEnd(undefined), onEnd);
  return result;
}

/** `pg` calls a callback in the async context of its socket, which is outside the transaction. */
function withBoundCallback(args: unknown[]): unknown[] {
  const callback = args.at(-1);
  return typeof callback === 'function'
    ? args.with(-1, AsyncResource.bind(callback as () => void))
    : args;
}

/** Returns at once what `query` would return: a stream, nothing for a callback, or else a promise. */
function sendLater(
  client: Queryable,
  args: unknown[],
  send: () => unknown,
  inTurn: (send: () => void) => void,
): unknown {
  const { promise, resolve, reject } = Promise.withResolvers();
  const query = Object(args[0]);
  const isStream = typeof query.submit === 'function';
  const callback = [args.at(-1), query.callback].find((value) => typeof value === 'function');
  inTurn(() => {
    try {
      resolve(send());
    } catch (error) {
      if (callback) callback(error);
      else if (isStream) query.handleError(error, Object(client).connection);
      else reject(error);
    }
  });
  if (isStream) return query;
  return callback ? undefined : promise;
}

/**
 * Wraps a transaction's client for the user's code. It tracks statements, turns an ORM's nested
 * transaction into a savepoint, and rejects any other call that would end the transaction.
 */
export function lendClient<Client extends Queryable>(client: Client, loan: Loan) {
  /** `interleaved`: a second nested transaction began, whose rollback may have hit the first. */
  let nested: 'none' | 'open' | 'aborted' | 'interleaved' = 'none';

  /** @returns the statement to send instead, if any, or why the call is rejected */
  const translate = (name: PropertyKey, text: unknown): string | Error | undefined => {
    if (loan.isEnded()) return endedError();
    if (name !== 'rollback' && !(typeof text === 'string' && controlsTransaction(text)))
      return undefined;
    const command = typeof text === 'string' ? nestedCommandOf(text) : undefined;
    if (command === 'begin' && nested !== 'none') nested = 'interleaved';
    if (nested === 'interleaved') return nestingError();
    const isAllowed = { begin: true, commit: nested === 'open', rollback: nested !== 'none' };
    if (!command || !isAllowed[command])
      return new Error(
        'the toolkit begins and ends this transaction: throw to roll it back. For a nested one, use SAVEPOINT, or a separate BEGIN without options',
      );
    nested = command === 'begin' ? 'open' : 'none';
    return savepointCommands[command];
  };

  const call = (name: PropertyKey, send: (args: unknown[]) => unknown, given: unknown[]) => {
    const args = withBoundCallback(given);
    const [query] = args;
    const text = translate(name, textIn(query));
    if (text instanceof Error) {
      if (typeof args.at(-1) === 'function') throw text;
      return Promise.reject(text);
    }
    const onEnd = loan.onStatement(textIn(query));
    const sent =
      text === undefined
        ? args
        : args.with(
            0,
            typeof query === 'string' ? text : { ...Object(query), text, name: undefined },
          );
    const sendNow = (onError: () => void) => {
      if (loan.isEnded()) throw endedError();
      return sendTracked(send, sent, (error) => {
        if (error) onError();
        // The ORM rolls back after a failed commit.
        if (error && text === savepointCommands.commit && nested === 'none') nested = 'aborted';
        onEnd(error);
      });
    };
    return loan.order.add({
      // PGlite's `sql` takes a template.
      text: String(Array.isArray(query) ? query.join('?') : textIn(sent[0])),
      send: sendNow,
      hold: (onError, inTurn) => sendLater(client, sent, () => sendNow(onError), inTurn),
    });
  };

  const events: LoanEvents = {
    isEnded: loan.isEnded,
    watchRollback: loan.order.watchRollback,
    beforeCommit: (hook) => void loan.hooks.before.push(hook),
    afterEnd: (hook) => void loan.hooks.after.push(hook),
  };

  /** Prisma 8 watches each lent client for a lost connection, and never removes its listeners. */
  const listen = (event: unknown, listener: unknown): unknown => {
    if (event === 'error' || event === 'end')
      events.afterEnd(() => Object(client).off(event, listener));
    return Object(client).on(event, listener);
  };

  return {
    transaction: new Proxy(client, {
      get(target, name) {
        if (name === transactionScopeKey) return loan.scope;
        if (name === loanEventsKey) return events;
        // A query builder releases the client that it has borrowed.
        if (name === 'release' || name === 'end') return async () => {};
        const member: unknown = Reflect.get(target, name, target);
        if (typeof member !== 'function' || name === 'constructor') return member;
        if (name === 'on') return listen;
        if (!['query', 'exec', 'sql', 'rollback'].includes(String(name)))
          return member.bind(target);
        return (...args: unknown[]) => call(name, (sent) => member.apply(target, sent), args);
      },
    }),
    /** @throws if a commit would include a nested transaction that has not committed */
    checkNesting(): void {
      if (nested !== 'none') throw nestingError();
    },
  };
}

const nestingError = () =>
  new Error(
    'a nested transaction has not ended: await each one before you begin another, and before the handler returns',
  );
