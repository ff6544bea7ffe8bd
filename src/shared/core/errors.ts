/**
 * Every error of the toolkit by its code, and what becomes of the message in whose handling it is thrown. Expected outcomes
 * (duplicate, early, in progress) are verdicts and not errors. An error that is not listed came from the user's handler: nack.
 */
export const errorCodes = {
  MALFORMED_MESSAGE: { fate: 'deadLetter', about: 'An attribute or body breaks the wire contract; no retry can mend it.' },
  KEY_MISSING: { fate: 'deadLetter', about: 'The message has no key where its consumer looks for one.' },
  MESSAGE_TOO_LARGE: { fate: 'deadLetter', about: 'A limit of Pub/Sub, Firestore or Cloud Tasks is passed.' },
  LEDGER_MISSING: { fate: 'deadLetter', about: 'Somebody deleted the ledger entry of a delayed message.' },
  PAYLOAD_MISSING: { fate: 'deadLetter', about: 'The stored body of a delayed message is gone, or is not what was stored.' },
  REFUSED: { fate: 'deadLetter', about: 'A service refused the request for good.' },
  STORE_UNAVAILABLE: { fate: 'nack', about: 'The record store did not answer in time, or answered an error that may pass.' },
  RECORD_UNREADABLE: { fate: 'nack', about: 'What is stored under the key is no record that this version reads.' },
  IN_PROGRESS: { fate: 'nack', about: 'Another run holds the key.' },
  LEASE_LOST: { fate: 'nack', about: 'Another run took the key over, so the end of this one is not recorded.' },
  KEY_CONFLICT: { fate: 'deadLetter', about: 'Other work is done under this key.' },
  OUTCOME_UNKNOWN: { fate: 'deadLetter', about: 'A run with effects outside died, and nobody could say whether it had them.' },
  SERVICE_UNAVAILABLE: {
    fate: 'nack',
    about: 'Pub/Sub, Cloud Tasks or a sink did not answer in time, or answered an error that may pass.',
  },
  STREAM_CONTENDED: { fate: 'nack', about: 'Too many publishers number one stream at once; nothing was numbered.' },
  NOT_FOUND: { fate: 'nack', about: 'A topic, subscription or queue is not there; the text says how it is made.' },
  INVALID_SETTINGS: { fate: 'exit', about: 'A setting is missing, unknown or out of range; found at start.' },
} as const;

export type ErrorCode = keyof typeof errorCodes;

/** Told apart by `code`, never by `instanceof`: two copies of the package may be loaded. */
export class ToolkitError extends Error {
  readonly code: ErrorCode;
  /** With IN_PROGRESS: when the other run's lease is over. */
  readonly retryAfterMs?: number;
  /** From `ptk.transaction`: the transaction is committed, `result` is what its function returned, and only the publishing failed. */
  declare readonly committed?: true;
  declare readonly result?: unknown;
  constructor(code: ErrorCode, message: string, cause?: unknown, retryAfterMs?: number) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = 'ToolkitError';
    this.code = code;
    if (retryAfterMs !== undefined) this.retryAfterMs = retryAfterMs;
  }
}

/** The code of an error of the toolkit, whichever copy of it threw: `if (errorCodeOf(error) === 'IN_PROGRESS') …`. */
export function errorCodeOf(error: unknown): ErrorCode | undefined {
  const code = (error as { code?: unknown } | undefined)?.code;
  return typeof code === 'string' && Object.hasOwn(errorCodes, code) ? (code as ErrorCode) : undefined;
}

/** Registered, so that another copy of this package knows it too. */
const handlerFailure = Symbol.for('pubsub-toolkit.handlerFailure');

/** Whether an error counts as a failure of the handler that throws it, whatever its code. */
export const isHandlerFailure = (error: unknown): boolean => Reflect.get(Object(error), handlerFailure) === true;

/** A copy of an error, for which `isHandlerFailure` is true. Other callers may hold the original. */
export function asHandlerFailure(error: unknown): Error {
  const { name, message, stack, code, cause, errors } = Object(error);
  const copy = new Error(message, cause === undefined ? undefined : { cause });
  if (error instanceof Error) Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
  for (const [key, value] of Object.entries({ ...Object(error), name: name ?? 'Error', code, stack }))
    Object.defineProperty(copy, key, { value, writable: true, configurable: true, enumerable: key !== 'stack' });
  if (Array.isArray(errors) && !Object.hasOwn(copy, 'errors')) Object.defineProperty(copy, 'errors', { value: errors });
  if (details in Object(error)) Object.defineProperty(copy, details, { value: Object(error)[details] });
  return Object.defineProperty(copy, handlerFailure, { value: true });
}

/**
 * Rethrows the error of a call that a handler may make, such as `publish`. It is not about the incoming message, so its code must neither dead-letter
 * that message nor have it retried without a counted attempt and its back-off.
 */
export function failOwnCall(error: unknown): never {
  throw errorCodeOf(error) && !isHandlerFailure(error) ? asHandlerFailure(error) : error;
}

/** Rethrows the error of the toolkit's write of what a handler has sent. A refusal is a failure of that handler; an outage is not. */
export function failOwnWrite(error: unknown): never {
  const code = errorCodeOf(error);
  if (code && errorCodes[code].fate === 'deadLetter') failOwnCall(error);
  throw error;
}

export const invalid = (message: string): ToolkitError => new ToolkitError('INVALID_SETTINGS', message);

export const malformed = (message: string): ToolkitError => new ToolkitError('MALFORMED_MESSAGE', message);

/** What `JSON.parse` tells of the text that it was given: a payload, where a handler calls it. */
const quotedJson = /(?:\.{3})?".*(?= is not valid JSON$)/s;

/** Text for logs; error messages of the toolkit hold no payload. */
export const textOf = (error: unknown): string =>
  (error instanceof Error ? String(error.message) : typeof error === 'object' && error !== null ? describe(error) : String(error)).replace(
    quotedJson,
    '…',
  );

/** A thrown object that is no `Error`, by its `message`, its codes and the names of its members. Other values may be payload. */
function describe(thrown: object): string {
  if (Array.isArray(thrown) || ArrayBuffer.isView(thrown)) return 'an array was thrown';
  const members: Record<string, unknown> = Object(thrown);
  const codes = ['name', 'code', 'status', 'statusCode'].flatMap((name) => {
    const word = wordOf(members[name]);
    // In a payload, `name` is usually that of a person.
    return word === '' || (name === 'name' && !/(Error|Exception)$/.test(word)) ? [] : [`${name} ${word}`];
  });
  const names = Object.keys(thrown).filter((name) => /^[a-z_]{1,32}$/i.test(name));
  const head =
    typeof members.message === 'string' ? members.message.slice(0, 500) : `an object was thrown: { ${names.slice(0, 10).join(', ')} }`;
  return codes.length > 0 ? `${head} (${codes.join(', ')})` : head;
}

/** What is stored of the error of a run. `place` is the user's line that threw it, as `src/bill.ts:17`. Class, code and place may each be empty. */
export type Failure = {
  readonly name: string;
  readonly code: string;
  readonly place: string;
  /** The codes of its causes, outermost first; absent if none has one. */
  readonly causes?: readonly string[];
  /** Stored only with the option `errorDetails`, since they may quote a payload. They are cut to 1,000 and 4,000 characters, and may have several lines. */
  readonly message?: string;
  readonly stack?: string;
};

/** A failure on one line without control characters, for every tool: `TypeError (caused by ECONNREFUSED) at src/bill.ts:17: fetch failed`. */
export function failureLine({ name, code, place, causes = [], message }: Failure): string {
  const codes = [code, causes.length > 0 ? `caused by ${causes.join(', ')}` : ''].filter((part) => part !== '').join(', ');
  const text = message ? `: ${cut(message, longest.inLine)}` : '';
  const line = `${name || 'an error without a name'}${codes && ` (${codes})`}${place ? ` at ${place}` : ''}${text}`;
  return line.replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]+/gu, ' ').trim();
}

/** A failure as a log may have it. */
export const withoutDetails = <F extends Failure>({ message: _, stack: __, ...failure }: F): Omit<F, 'message' | 'stack'> => failure;

const longest = { message: 1_000, stack: 4_000, inLine: 200 };

const cut = (text: string, length: number): string => (text.length > length ? `${text.slice(0, length - 1)}…` : text).toWellFormed();

/** Every database holds it, and a terminal shows it as it is. */
const storable = (text: string, length: number): string =>
  cut(text, length)
    .replace(/\r/g, '')
    .replace(/[^\P{Cc}\n\t]/gu, '\uFFFD');

/** Registered, so that another copy of this package knows it too. */
const details = Symbol.for('pubsub-toolkit.errorDetails');

/** A copy of what a handler threw, whose message and stack `keptFailureOf` keeps. The original may be shared with a subscription that did not opt in. */
export function withDetails(error: unknown): unknown {
  const { name, message, stack, code } = Object(error);
  const text = typeof message === 'string' ? message : textOf(error);
  const kept = {
    message: storable(text, longest.message),
    // A long message must leave room for the calls.
    ...(typeof stack === 'string' && {
      stack: storable(
        stack.replace(text, () => cut(text, longest.inLine)),
        longest.stack,
      ),
    }),
  };
  const isPrimitive = typeof error !== 'object' || error === null;
  const original: object = isPrimitive ? { message: text } : error;
  // Getters of the original, as a `DOMException` has them, do not work on a copy.
  const read = Object.entries({ name, message, stack, code }).flatMap(([key, value]) =>
    value === undefined ? [] : [[key, { value, enumerable: Object.prototype.propertyIsEnumerable.call(original, key) }]],
  );
  const members = { ...Object.getOwnPropertyDescriptors(original), ...Object.fromEntries(read), [details]: { value: kept } };
  return Array.isArray(error) || ArrayBuffer.isView(error) ? error : Object.create(Object.getPrototypeOf(original), members);
}

/** A name or a code is one word; what is not may be data. */
const wordOf = (value: unknown = ''): string => (typeof value !== 'object' && /^[\w.-]{1,64}$/.test(String(value)) ? String(value) : '');

/** Of the first call in a stack that is neither Node's nor a package's: its folder, file and line. */
const ownCall = /^ +at (?!.*(?:node:|[/\\]node_modules[/\\])).*?((?:[^\s()<>/\\]+[/\\])?[^\s()<>/\\]+:\d+):\d+\)?$/m;

export function keptFailureOf(error: unknown): Failure {
  const { name, code, message, stack } = Object(error);
  // The text stands in front of the calls, and may look like one.
  const calls = String(stack).split(`${message}\n`).slice(1).join('\n');
  const causes = causeCodesOf(error);
  const place = storable(ownCall.exec(calls)?.[1] ?? '', longest.inLine);
  return { name: wordOf(name), code: wordOf(code), place, ...(causes.length > 0 && { causes }), ...Object(error)[details] };
}

/** Also of the members of an `AggregateError`, as a connection to several addresses throws it. Each code is told once. */
function causeCodesOf(error: unknown): string[] {
  const errors = [error];
  for (const one of errors) {
    const { cause, errors: members } = Object(one);
    const inner = [cause, ...(Array.isArray(members) ? members.slice(0, mostSearched) : [])].filter(Boolean);
    errors.push(...inner.slice(0, mostSearched - errors.length));
  }
  const codes = errors.slice(1).map((one) => wordOf(Object(one).code));
  return [...new Set(codes)].filter((code) => code !== '').slice(0, mostCauses);
}

/** Causes may form a cycle. */
const mostSearched = 20;

/** Causes that are told of one error. */
const mostCauses = 3;

/**
 * What a log tells of an error. Of one that the user's own code threw also its class, its code, the codes of its causes, and in `stack_trace`,
 * which Cloud Error Reporting reads, where it was thrown. Causes are told without their text: a key function's may quote the payload.
 */
export function failureOf(error: unknown): {
  readonly reason: string;
  readonly error?: string;
  readonly code?: string;
  readonly causes?: readonly string[];
  readonly stack_trace?: string;
} {
  const reason = textOf(error);
  if (!(error instanceof Error) || (errorCodeOf(error) && !isHandlerFailure(error))) return { reason };
  const told = [[`${error.name}: ${reason}`, ...placesOf(error)].join('\n')];
  for (let { cause } = error; cause instanceof Error && told.length <= mostCauses; cause = cause.cause)
    told.push([`caused by ${cause.name}`, ...placesOf(cause)].join('\n'));
  const [code, causes] = [wordOf(Object(error).code), causeCodesOf(error)];
  return { reason, error: error.name, ...(code !== '' && { code }), ...(causes.length > 0 && { causes }), stack_trace: told.join('\n') };
}

/** Without the head of the stack, which repeats the message. */
const placesOf = ({ stack = '' }: Error): string[] => stack.split('\n').filter((line) => /^\s+at /.test(line));
