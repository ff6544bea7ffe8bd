import { expect } from 'vitest';
import type { Store } from '../../../src/shared/backends/store/store.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import { endOfTimeMs } from '../../../src/shared/core/time.ts';
import type { Steps } from '../../../src/shared/fifo/store.ts';
import type { Process, Timeline } from './timeline.ts';
import { format, type Transcript } from './transcript.ts';

export type CommitFault = {
  /** The commit is sent once this has resolved. */
  readonly before?: () => Promise<void>;
  /** If set, the transaction is rolled back, and reports a conflict with another transaction. */
  readonly isContended?: boolean;
  readonly losesResponse?: boolean;
};

type Method = (...args: unknown[]) => unknown;

/**
 * Store calls that are not recorded, because they are not part of handling a message: service
 * registration, startup checks and the deletion of expired rows.
 */
const unrecorded = /^(services|expire|waitForConnection|checkSchema|handlerSlots)$/;
const returnsPort = /^(transactionsFor|cursors\.beside)$/;
const returnsList = /^(cursors\.due|streams\.due(Streams|Counters))$/;
const changesStep = /^step\.(mark|keep|discard)$/;
/**
 * These store calls may be synchronous, so the test's scheduler cannot delay them. They are
 * recorded only if they return a promise.
 */
const mayBeSynchronous =
  /\b(isStale|afterCommit|writeCount|callsIn|guessCounter|searchFromMs|nowMs|leaseMs|(append|set|payloads)Within)$/;
const writesResult = /^(records|cursors)\b.*\.put$/;
/** Only Postgres can leave out large bodies. Those reads are recorded like the ones that they replace. */
const sizeLimit = /UpTo$/;

function formatArguments(path: string, args: readonly unknown[]): string {
  const [first, record, expected] = args;
  if (path.endsWith('.put'))
    return `${format(first)} ${format(record)}${expected === 'absent' ? ' if absent' : ''}`;
  if (/\.(ahead|look)(UpTo)?$/.test(path)) return `${format(first)} ${format(record)}`;
  if (path.endsWith('.transact')) {
    const lock = path.startsWith('cursor') ? args[2] : args[3];
    return `${format(first)}${lock ? ' with row locks' : ''}`;
  }
  if (/\.(remove|unpark)$/.test(path)) return `${format(first)}${args[1] ? ' if unchanged' : ''}`;
  if (path.endsWith('.postpone'))
    return `${format(first)} ${format(record)}${expected ? ' if unchanged' : ''}`;
  return args
    .filter((arg) => arg !== undefined && typeof arg !== 'function')
    .map(format)
    .filter((text) => text !== '{}')
    .join(' ');
}

/**
 * Records each asynchronous call of a store. The start and the return of each call are separate
 * events for the test's scheduler, even if the store sends several calls in one request.
 * @param takeFault returns the fault to inject, if any. It is called before each write of a dedup
 * record or stream position, and before each commit
 */
export function recordingStore(
  store: Store<unknown>,
  { add, count }: Pick<Transcript, 'add' | 'count'>,
  { ownTurn, atEndOfTurn }: Pick<Process & Timeline, 'ownTurn' | 'atEndOfTurn'>,
  takeFault: () => CommitFault | undefined,
): Store<unknown> {
  let calls = 0;
  const addCall = (text: string) => {
    count('store calls');
    return add(text);
  };

  const respond = (result: unknown, fault: CommitFault | undefined) => {
    if (fault?.losesResponse) throw new ToolkitError('STORE_UNAVAILABLE', 'the response was lost');
    return result;
  };

  async function put(method: Method, args: unknown[]) {
    const fault = takeFault();
    if (fault?.before) await fault.before();
    return respond(await method(...args), fault);
  }

  async function transact(method: Method, [key, work, ...rest]: unknown[]) {
    let fault: CommitFault | undefined;
    const recordedWork = async (
      first: Steps<unknown> | unknown[] | undefined,
      ...others: unknown[]
    ) => {
      const given =
        first && 'begin' in first ? { begin: () => wrap(first.begin(), 'step.') } : first;
      const writes = await (work as Method)(given, ...others);
      const text = `commit ${format(writes)}`;
      await ownTurn(text);
      add(text);
      fault = takeFault();
      await fault?.before?.();
      if (fault?.isContended) throw new Error('another transaction has won');
      return writes;
    };
    try {
      const result = await method(key, recordedWork, ...rest);
      return respond(result, fault);
    } catch (error) {
      if (fault?.isContended) return 'contended';
      throw error;
    }
  }

  async function* listed(text: string, list: () => unknown) {
    await ownTurn(text);
    const append = addCall(text);
    for await (const item of list() as AsyncIterable<unknown>) {
      await ownTurn(text);
      append(` -> ${format(item)}`);
      yield item;
      await ownTurn(text);
    }
    await ownTurn(text);
  }

  async function requested(text: string, send: () => unknown) {
    await ownTurn(text);
    const append = addCall(text);
    // Calls that share a response return in the order in which they have started.
    const response = `response ${String(++calls).padStart(6, '0')}`;
    const result = send();
    if (!(result instanceof Promise))
      expect.soft(result, `the result of ${text}`).toBeInstanceOf(Promise);
    const outcome = await Promise.resolve(result).then(
      (answer) => format(text.includes('.ahead ') ? (Object(answer).messages ?? answer) : answer),
      (error) => `throws ${error instanceof ToolkitError ? error.code : 'an error'}`,
    );
    await ownTurn(response);
    append(` -> ${outcome}`);
    return result;
  }

  function call(path: string, method: Method, args: unknown[]): unknown {
    if (returnsPort.test(path))
      return wrap(Object(method(...args)), path.includes('.') ? `${path}${format(args[0])}.` : '');
    const text = `${path.replace(sizeLimit, '')} ${formatArguments(path, args)}`.trim();
    if (changesStep.test(path) || path.includes('watch')) {
      // Recorded calls are sorted by label. The `step.*` calls all get one label, so that they keep
      // their original order, which matters.
      atEndOfTurn(changesStep.test(path) ? 'step' : text, () => addCall(text));
      return method(...args);
    }
    if (mayBeSynchronous.test(path)) {
      const result = method(...args);
      if (!(result instanceof Promise)) return result;
      result.catch(() => {});
      return requested(text, () => result);
    }
    // A new worker's search for waiting streams is not recorded. It is not part of handling a
    // message, and would find nothing here.
    if (path === 'cursors.due' && args[1] === endOfTimeMs) return [];
    if (returnsList.test(path)) return listed(text, () => method(...args));
    const send = path.endsWith('.transact') ? transact : writesResult.test(path) && put;
    return requested(text, () => (send ? send(method, args) : method(...args)));
  }

  function wrap<Port extends object>(port: Port, prefix: string): Port {
    const members = Object.entries(port).map(([name, member]) => {
      const path = prefix + name;
      if (unrecorded.test(path) || path === 'step.transaction') return [name, member];
      if (typeof member === 'function')
        return [name, (...args: unknown[]) => call(path, member.bind(port), args)];
      return [name, member?.constructor === Object ? wrap(member, `${path}.`) : member];
    });
    return Object.fromEntries(members);
  }

  return wrap(store, '');
}
