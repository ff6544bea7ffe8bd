import type { Store } from '../../../src/shared/backends/store/store.ts';
import { ToolkitError } from '../../../src/shared/core/errors.ts';
import type { Steps } from '../../../src/shared/fifo/store.ts';
import { format, type Transcript } from './transcript.ts';

export type CommitFault = {
  /** The commit is sent once this has resolved. */
  readonly before?: () => Promise<void>;
  /** A transaction is rolled back, and reports that another transaction has won. */
  readonly isContended?: boolean;
  readonly losesResponse?: boolean;
};

type Method = (...args: unknown[]) => unknown;

/** The registry, startup checks and the deletion of expired rows are not part of a message's path. */
const unrecorded = /^(services|expire|waitForConnection|checkSchema|handlerSlots)$/;
const returnsPort = /^(transactionsFor|cursors\.beside)$/;
const writesResult = /^(records|cursors)\b.*\.put$/;

function formatArguments(path: string, args: readonly unknown[]): string {
  const [first, record, expected] = args;
  if (path.endsWith('.put'))
    return `${format(first)} ${format(record)}${expected === 'absent' ? ' if absent' : ''}`;
  if (path === 'inbox.transact') return `${format(first)}${args[3] ? ' without a handler' : ''}`;
  if (path.endsWith('.transact')) {
    const lock = path.startsWith('cursor') ? args[2] : args[3];
    return `${format(first)}${lock ? ' with row locks' : ''}`;
  }
  if (/\.(remove|unpark)$/.test(path)) return `${format(first)}${args[1] ? ' if unchanged' : ''}`;
  return args
    .filter((arg) => arg !== undefined && typeof arg !== 'function')
    .map(format)
    .filter((text) => text !== '{}')
    .join(' ');
}

/**
 * Records each asynchronous call of a store, in the order of the calls.
 * @param takeFault is asked before each write of a dedup record or cursor, and before each commit
 */
export function recordingStore(
  store: Store<unknown>,
  { add, count }: Pick<Transcript, 'add' | 'count'>,
  takeFault: () => CommitFault | undefined,
): Store<unknown> {
  const addCall = (path: string, args: readonly unknown[]) => {
    count('store calls');
    return add(`${path} ${formatArguments(path, args)}`.trim());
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
      add(`commit ${format(writes)}`);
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

  async function* listed(items: AsyncIterable<unknown>, append: (text: string) => void) {
    for await (const item of items) {
      append(` -> ${format(item)}`);
      yield item;
    }
  }

  function call(path: string, method: Method, args: unknown[]): unknown {
    if (returnsPort.test(path))
      return wrap(Object(method(...args)), path.includes('.') ? `${path}${format(args[0])}.` : '');
    const send = path.endsWith('.transact') ? transact : writesResult.test(path) && put;
    const result = send ? send(method, args) : method(...args);
    if (/watch|^step\.(mark|keep|discard)$/.test(path)) addCall(path, args);
    else if (result instanceof Promise) {
      const append = addCall(path, args);
      result.then(
        (value) => append(` -> ${format(value)}`),
        (error) => append(` -> throws ${error instanceof ToolkitError ? error.code : 'an error'}`),
      );
    } else if (Symbol.asyncIterator in Object(result))
      return listed(result as AsyncIterable<unknown>, addCall(path, args));
    return result;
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
