const deadLetters = (about: string) => ({ fate: 'deadLetter', about }) as const;
const nacks = (about: string) => ({ fate: 'nack', about }) as const;

/**
 * Every error code, and what happens to a message whose handling throws it. Expected outcomes
 * (duplicate, early, in progress) are verdicts, not errors. Any other error comes from the user's
 * handler, and the message is nacked.
 */
export const errorCodes = {
  MALFORMED_MESSAGE: deadLetters('An attribute or the body is invalid.'),
  KEY_MISSING: deadLetters('The message lacks the deduplication key that its consumer expects.'),
  MESSAGE_TOO_LARGE: deadLetters(
    'The message exceeds a limit of Pub/Sub, Firestore or Cloud Tasks.',
  ),
  LEDGER_MISSING: deadLetters('The ledger entry of a delayed message was deleted.'),
  PAYLOAD_MISSING: deadLetters('The stored body of a delayed message is missing or has changed.'),
  REFUSED: deadLetters('A service or sink permanently rejected the request.'),
  STORE_UNAVAILABLE: nacks('The store timed out or returned a transient error.'),
  RECORD_UNREADABLE: nacks('This version cannot read the record that is stored under the key.'),
  IN_PROGRESS: nacks('Another attempt holds the lease on the key.'),
  LEASE_LOST: nacks('Another attempt took over the key, so this result was not recorded.'),
  KEY_CONFLICT: deadLetters('The key was already used for different content.'),
  OUTCOME_UNKNOWN: deadLetters(
    'An attempt crashed, and its external side effects may or may not have happened.',
  ),
  RESULT_NOT_KEPT: nacks('The work of this key is done, but its result was not stored.'),
  SERVICE_UNAVAILABLE: nacks(
    'Pub/Sub, Cloud Tasks or a sink timed out or returned a transient error.',
  ),
  STREAM_CONTENDED: nacks(
    'Too many publishers wrote to one stream at once; no sequence number was assigned.',
  ),
  NOT_FOUND: nacks('A topic, subscription or queue does not exist.'),
  INVALID_SETTINGS: {
    fate: 'exit',
    about: 'An option or setting is missing, unknown or out of range.',
  },
} as const;

export type ErrorCode = keyof typeof errorCodes;

/**
 * The toolkit's error class. Check `code` rather than `instanceof`, because two copies of the
 * package may be loaded.
 */
export class ToolkitError extends Error {
  readonly code: ErrorCode;
  /**
   * How long to wait before the next attempt. For IN_PROGRESS: until the other attempt's lease
   * expires.
   */
  readonly retryAfterMs?: number;
  /**
   * From `ptk.transaction`. `true`: the transaction is committed, `result` is what its function
   * returned, and only the publishing failed. `'unknown'`: the database could not say whether it
   * committed, so check your data before you run it again.
   */
  declare readonly committed?: true | 'unknown';
  /** With `committed: 'unknown'`, awaiting `result` or reading its members throws this error. */
  declare readonly result?: unknown;
  constructor(code: ErrorCode, message: string, cause?: unknown, retryAfterMs?: number) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = 'ToolkitError';
    // Node prints the cause of an uncaught error.
    dropRetryHistory(cause);
    this.code = code;
    if (retryAfterMs !== undefined) this.retryAfterMs = retryAfterMs;
  }
}

/**
 * Returns the code of an error from any copy of the toolkit, or `undefined`:
 * `if (errorCodeOf(error) === 'IN_PROGRESS') …`.
 */
export function errorCodeOf(error: unknown): ErrorCode | undefined {
  const code = (error as { code?: unknown } | undefined)?.code;
  return typeof code === 'string' && Object.hasOwn(errorCodes, code)
    ? (code as ErrorCode)
    : undefined;
}

/** A global symbol, so that other copies of this package recognise it. */
const handlerFailure = Symbol.for('pubsub-toolkit.handlerFailure');

/** Whether an error counts as a failure of the handler that throws it, whatever its code. */
export const isHandlerFailure = (error: unknown): boolean =>
  Reflect.get(Object(error), handlerFailure) === true;

/** By name too, because another copy of the package has its own class. */
export const isToolkitError = (error: unknown): boolean =>
  error instanceof ToolkitError || Object(error).name === 'ToolkitError';

/**
 * Whether the error of a transaction says that the store or a lease failed, as opposed to the
 * handler's writes.
 */
export const isStoreFault = (error: unknown): boolean =>
  !isHandlerFailure(error) &&
  ['STORE_UNAVAILABLE', 'RECORD_UNREADABLE', 'LEASE_LOST'].includes(errorCodeOf(error) ?? '');

/**
 * A copy of an error, for which `isHandlerFailure` is true. Other callers may hold the original.
 */
export function asHandlerFailure(error: unknown): Error {
  const { name, message, stack, code, cause, errors } = Object(error);
  const copy = new Error(message, cause === undefined ? undefined : { cause });
  if (error instanceof Error) Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
  for (const [key, value] of Object.entries({
    ...Object(error),
    name: name ?? 'Error',
    code,
    stack,
  }))
    Object.defineProperty(copy, key, {
      value,
      writable: true,
      configurable: true,
      enumerable: key !== 'stack',
    });
  if (Array.isArray(errors) && !Object.hasOwn(copy, 'errors'))
    Object.defineProperty(copy, 'errors', { value: errors });
  return Object.defineProperty(copy, handlerFailure, { value: true });
}

/**
 * Rethrows the error of a call that a handler may make, such as `publish`. It is not about the
 * incoming message, so its code must neither dead-letter that message nor have it retried without a
 * counted attempt and its back-off.
 */
export function failOwnCall(error: unknown): never {
  // Protection: a failed publish in a handler is a failure of the handler.
  throw errorCodeOf(error) && !isHandlerFailure(error) ? asHandlerFailure(error) : error;
}

export const invalid = (message: string): ToolkitError =>
  new ToolkitError('INVALID_SETTINGS', message);

export const closedConnection = (): ToolkitError =>
  new ToolkitError(
    'SERVICE_UNAVAILABLE',
    'this connection is closed: close() was called, or a concurrent test has ended. Under useEmulator, run tests one at a time',
  );

export const malformed = (message: string): ToolkitError =>
  new ToolkitError('MALFORMED_MESSAGE', message);

/** The input that a `JSON.parse` error quotes. If a handler made the call, that is payload data. */
const quotedJson = /(?:\.{3})?".*(?= is not valid JSON$)/s;

/** Google's clients append the error of every attempt, which can be thousands of characters. */
const withoutRetryHistory = (text: string): string =>
  text.replace(/ : Previous errors : \[.*\]/s, '');

function dropRetryHistory(error: unknown): void {
  if (!(error instanceof Error) || typeof error.message !== 'string') return;
  const { message, stack } = error;
  const short = withoutRetryHistory(message);
  if (short === message) return;
  Reflect.set(
    error,
    'stack',
    stack?.replace(message, () => short),
  );
  Reflect.set(error, 'message', short);
}

/** An error's message for logs. The toolkit's own messages contain no payload data. */
export const textOf = (error: unknown): string =>
  withoutRetryHistory(
    error instanceof Error
      ? String(error.message)
      : typeof error === 'object' && error !== null
        ? describe(error)
        : String(error),
  ).replace(quotedJson, '…');

/**
 * Describes a thrown object that is not an `Error` by its `message`, codes and property names.
 * Other values may be payload data.
 */
function describe(thrown: object): string {
  if (Array.isArray(thrown) || ArrayBuffer.isView(thrown)) return 'an array was thrown';
  const members: Record<string, unknown> = Object(thrown);
  const codes = ['name', 'code', 'status', 'statusCode'].flatMap((name) => {
    const word = wordOf(members[name]);
    // In a payload, `name` is usually that of a person.
    return word === '' || (name === 'name' && !/(Error|Exception)$/.test(word))
      ? []
      : [`${name} ${word}`];
  });
  const names = Object.keys(thrown).filter((name) => /^[a-z_]{1,32}$/i.test(name));
  const head =
    typeof members.message === 'string'
      ? members.message.slice(0, 500)
      : `an object was thrown: { ${names.slice(0, 10).join(', ')} }`;
  return codes.length > 0 ? `${head} (${codes.join(', ')})` : head;
}

/**
 * The stored form of a handler's error. `place` is the line of user code that threw, such as
 * `src/bill.ts:17`. `name`, `code` and `place` may be empty.
 */
export type Failure = {
  /** The error's class. */
  readonly name: string;
  /** The error's `code`; empty if it has none. */
  readonly code: string;
  /** Where the error was thrown. */
  readonly place: string;
  /** The codes of its causes, outermost first; absent if none has one. */
  readonly causes?: readonly string[];
  /**
   * Up to 1,000 characters, possibly on several lines. Stored only with the option `errorDetails`,
   * since it may quote a payload, or if it says why a stream's message cannot be read.
   */
  readonly message?: string;
  /** Up to 4,000 characters. Stored only with `errorDetails`. */
  readonly stack?: string;
};

/**
 * A failure on one line without control characters, for every tool:
 * `TypeError (caused by ECONNREFUSED) at src/bill.ts:17: fetch failed`.
 */
export function failureLine({ name, code, place, causes = [], message }: Failure): string {
  const codes = [code, causes.length > 0 ? `caused by ${causes.join(', ')}` : '']
    .filter((part) => part !== '')
    .join(', ');
  const text = message ? `: ${cut(message, longest.inLine)}` : '';
  const line = `${name || 'an error without a name'}${codes && ` (${codes})`}${place ? ` at ${place}` : ''}${text}`;
  return line.replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]+/gu, ' ').trim();
}

/** A failure without the fields that are unsafe to log. */
export const withoutDetails = <F extends Failure>({
  message: _,
  stack: __,
  ...failure
}: F): Omit<F, 'message' | 'stack'> => failure;

const longest = { message: 1_000, stack: 4_000, inLine: 200 };

const cut = (text: string, length: number): string =>
  (text.length > length ? `${text.slice(0, length - 1)}…` : text).toWellFormed();

/** Makes a string safe to store in any database and to print on a terminal. */
const storable = (text: string, length: number): string =>
  cut(text, length)
    .replace(/\r/g, '')
    .replace(/[^\P{Cc}\n\t]/gu, '\uFFFD');

/** The message and stack of an error, each followed by the messages of its causes. */
function detailsOf(error: unknown): Pick<Failure, 'message' | 'stack'> {
  const { message, stack } = Object(error);
  const text = typeof message === 'string' ? message : textOf(error);
  const causes = causesOf(error)
    .filter(({ message }) => message)
    .map((cause) => `\n${cut(causeLine(cause, true), longest.inLine)}`)
    .join('');
  // A long message must leave room for the causes and the stack frames.
  const followed = (head: string, length: number) =>
    storable(cut(head, length - causes.length) + causes, length);
  return {
    message: followed(withoutRetryHistory(text), longest.message),
    ...(typeof stack === 'string' && {
      stack: followed(
        stack.replace(text, () => cut(withoutRetryHistory(text), longest.inLine)),
        longest.stack,
      ),
    }),
  };
}

/** The first few causes of an error, outermost first. */
function causesOf(error: unknown): Error[] {
  const causes: Error[] = [];
  for (
    let { cause } = Object(error);
    cause instanceof Error && causes.length < maxCauses;
    cause = cause.cause
  )
    causes.push(cause);
  return causes;
}

const causeLine = (cause: Error, hasDetails: boolean) =>
  `caused by ${cause.name}${hasDetails && cause.message ? `: ${textOf(cause)}` : ''}`;

/** A name or code is a single word; anything else may be payload data. */
const wordOf = (value: unknown = ''): string =>
  typeof value !== 'object' && /^[\w.-]{1,64}$/.test(String(value)) ? String(value) : '';

/** Matches the folder, file and line of the first stack frame outside Node and node_modules. */
const ownCall =
  /^ +at (?!.*(?:node:|[/\\]node_modules[/\\])).*?((?:[^\s()<>/\\]+[/\\])?[^\s()<>/\\]+:\d+):\d+\)?$/m;

/** A cause outside the toolkit, such as a sink's answer. `message` may quote a payload. */
type ExternalCause = Pick<Failure, 'name' | 'code'> & { readonly message: string };

const externalCauses = new WeakMap<object, ExternalCause>();

/** Stores `cause` as the error's failure, because the toolkit's own stack would explain nothing. */
export function withExternalCause<E extends Error>(error: E, cause: ExternalCause): E {
  externalCauses.set(error, cause);
  return error;
}

export function keptFailureOf(error: unknown, hasDetails = false): Failure {
  const external = externalCauses.get(Object(error));
  if (external)
    return {
      name: external.name,
      code: external.code,
      place: '',
      ...(hasDetails && { message: storable(external.message, longest.message) }),
    };
  const { name, code, message, stack } = Object(error);
  // The message precedes the stack frames, and may look like a frame.
  const calls = String(stack).split(`${message}\n`).slice(1).join('\n');
  const causes = causeCodesOf(error);
  const place = storable(ownCall.exec(calls)?.[1] ?? '', longest.inLine);
  return {
    name: wordOf(name),
    code: wordOf(code),
    place,
    ...(causes.length > 0 && { causes }),
    ...(hasDetails && detailsOf(error)),
  };
}

/**
 * Includes the members of an `AggregateError`, which a connection to several addresses throws. Each
 * code is listed once.
 */
export function causeCodesOf(error: unknown): string[] {
  const errors = [error];
  for (const one of errors) {
    const { cause, errors: members } = Object(one);
    const inner = [cause, ...(Array.isArray(members) ? members.slice(0, maxSearched) : [])].filter(
      Boolean,
    );
    errors.push(...inner.slice(0, maxSearched - errors.length));
  }
  const codes = errors.slice(1).map((one) => wordOf(Object(one).code));
  return [...new Set(codes)].filter((code) => code !== '').slice(0, maxCauses);
}

/** Causes may form a cycle. */
const maxSearched = 20;

/** The maximum number of causes reported for an error. */
const maxCauses = 3;

/**
 * The log fields for an error. For an error from user code they include its class, its code, the
 * codes of its causes, and `stack_trace`, which Cloud Error Reporting reads. The messages of causes
 * need `hasDetails`, because they may quote the payload.
 * @param hasDetails the option `errorDetails`; omit it for an error to which that option does not apply
 */
export function failureOf(
  error: unknown,
  hasDetails?: boolean,
): {
  readonly reason: string;
  readonly error?: string;
  readonly code?: string;
  readonly causes?: readonly string[];
  readonly hint?: string;
  readonly stack_trace?: string;
} {
  const reason = textOf(error);
  if (!(error instanceof Error) || (errorCodeOf(error) && !isHandlerFailure(error)))
    return { reason };
  const lines = [
    `${error.name}: ${reason}`,
    ...sourceLocationsOf(error),
    ...causesOf(error).flatMap((one) => [
      causeLine(one, hasDetails ?? false),
      ...sourceLocationsOf(one),
    ]),
  ];
  const [code, causes] = [wordOf(Object(error).code), causeCodesOf(error)];
  const hidesText = hasDetails === false && causesOf(error).some(({ message }) => message);
  return {
    reason,
    error: error.name,
    ...(code !== '' && { code }),
    ...(causes.length > 0 && { causes }),
    ...(hidesText && { hint: 'set errorDetails to log the text of the causes' }),
    stack_trace: lines.join('\n'),
  };
}

/** The frames of an error's stack, without the first lines, which repeat the message. */
const sourceLocationsOf = ({ stack = '' }: Error): string[] =>
  stack.split('\n').filter((line) => /^\s+at /.test(line));

/**
 * The error of a user's transaction whose commit was sent, and whose outcome the database could not
 * report.
 */
export function unknownCommit(database: string, cause: unknown): ToolkitError {
  const text = `${database}: the transaction may or may not be committed, so check its writes before you run it again: ${textOf(cause)}`;
  const error = Object.assign(new ToolkitError('STORE_UNAVAILABLE', text, cause), {
    committed: 'unknown' as const,
  });
  // Inherited and not enumerable, so that loggers and serializers do not find it.
  const result = { value: missingResult(error), writable: true };
  return Object.setPrototypeOf(error, Object.create(ToolkitError.prototype, { result }));
}

/**
 * `if (error.committed) return error.result` must not confirm a transaction of unknown outcome, but
 * `const { committed, result } = error` must work. So this value can be passed around and printed,
 * and throws the error when it is used. Awaiting it reads `then`.
 */
function missingResult(error: ToolkitError): unknown {
  const forLogs: Record<PropertyKey, unknown> = {
    constructor: Object,
    [Symbol.toPrimitive]: () => undefined,
  };
  const get = (_: object, name: PropertyKey) => {
    if (Object.hasOwn(forLogs, name)) return forLogs[name];
    if (typeof name !== 'symbol' || name === Symbol.iterator) throw error;
    return undefined;
  };
  const ownKeys = () => {
    throw error;
  };
  return new Proxy({}, { get, ownKeys });
}

/** For a `catch` that expects one error code. */
export function rethrowUnless(error: unknown, code: ErrorCode): void {
  if (errorCodeOf(error) !== code) throw error;
}

/** Catches the error of a record that this version cannot read, which must not hide the others. */
export function unlessUnreadable(error: unknown): undefined {
  rethrowUnless(error, 'RECORD_UNREADABLE');
}

/** `withoutDetails` for a record that may hold a failure. */
export function withoutFailureDetails<Holder extends { readonly failure?: Failure }>(
  holder: Holder,
): Holder {
  return holder.failure ? { ...holder, failure: withoutDetails(holder.failure) } : holder;
}

/** The result of `compute`; `undefined` if it throws. */
export function attempted<T>(compute: () => T): T | undefined {
  try {
    return compute();
  } catch {
    return undefined;
  }
}
