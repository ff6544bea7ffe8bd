import type { DeadLetter, DeadLetterReason } from './dead-letter.ts';
import {
  asHandlerFailure,
  type ErrorCode,
  errorCodeOf,
  type Failure,
  failureOf,
  isHandlerFailure,
  keptFailureOf,
  textOf,
} from './errors.ts';
import { attribute, type Message, traceIdOf } from './message.ts';
import type { MetricName } from './metrics.ts';
import type { Log, Meter, System } from './ports.ts';
import type { Wait } from './wait.ts';

export type { DeadLetter, DeadLetterReason };

/** What a handler is given beside the message. */
export type Context = {
  /** Aborts when the run must stop: its lease is over or another run took over. */
  readonly signal: AbortSignal;
  /** The same on every delivery of one message: the dedup key, or another one where an operator let it run in place of a message with that key. */
  readonly idempotencyKey?: string;
  /** Grows with every run of the key or stream; a resource that remembers the highest one refuses an outlived run. */
  readonly fence?: number;
  /** How many deliveries the transport handles at once, if it says so: a layer that lets deliveries wait leaves places for others. */
  readonly places?: number;
  /** For the same layers, where the transport lets a delivery wait without a place. */
  readonly aside?: () => Aside;
  /** Grows when an operator has the numbers of a stream handled again; a dedup key counts for one round. */
  readonly round?: number;
  /** Counts from 1, and grows with each failure and each crash. A wait that the handler asked for does not count. */
  readonly attempt?: number;
  /** For the layers: how often a stored message is known to have failed. */
  readonly failures?: number;
};

/** One delivery's way out of its place. After `leave` it does no work until `back` has resolved, or `inherit` is called. */
export type Aside = {
  hasRoom(): boolean;
  leave(): void;
  /** Waits for a place. */
  back(): Promise<void>;
  /** Has a place at once: the work that it goes on with has one already. */
  inherit(): void;
};

/** A throw is a failure. A returned `Verdict` is passed on; anything else means that the message is processed. */
export type Handler<C extends Context = Context> = (message: Message, context: C) => Promise<unknown>;
/** A handler that says what becomes of the delivery; it does not throw. */
export type VerdictHandler = (message: Message, context: Context) => Promise<Verdict>;

/** What happens to a delivery, and why. */
export type Verdict =
  | { readonly kind: 'ack'; readonly reason: AckReason }
  | { readonly kind: 'nack'; readonly reason: NackReason; readonly retryAfterMs?: number; readonly wait?: Wait }
  | DeadLetter;

export type AckReason = 'processed' | 'duplicate' | 'old' | 'parked' | 'tombstone' | 'scheduled' | 'superseded' | 'skipped';
export type NackReason = 'inProgress' | 'early' | 'blocked' | 'failed' | 'storeUnavailable' | 'leaseLost' | 'retry';

/** A symbol of the registry, so that a verdict made by a second copy of this package is known too. Its value is the failure behind the verdict, if any. */
const brand = Symbol.for('pubsub-toolkit.verdict');

const branded = (verdict: Verdict, failure?: Failure): Verdict =>
  Object.freeze(Object.defineProperty(verdict, brand, { value: failure ?? true }));

/** Why the handler failed whose error became this verdict. */
export function failureBehind(verdict: Verdict): Failure | undefined {
  const failure: unknown = Reflect.get(verdict, brand);
  return typeof failure === 'object' ? (failure as Failure) : undefined;
}

/** One object a reason: most messages end in one of a few verdicts. */
function each<Reason extends string>(make: (reason: Reason) => Verdict): (reason: Reason) => Verdict {
  const made = new Map<Reason, Verdict>();
  return (reason) => {
    const verdict = made.get(reason) ?? make(reason);
    made.set(reason, verdict);
    return verdict;
  };
}

/** A verdict for a handler to return: `return ack('processed')`. */
export const ack: (reason: AckReason) => Verdict = each<AckReason>((reason) => branded({ kind: 'ack', reason }));
const nackAtOnce = each<NackReason>((reason) => branded({ kind: 'nack', reason }));
/** Gives the delivery back without counting a failure: `return nack('inProgress', 5_000)`. */
export const nack = (reason: NackReason, retryAfterMs?: number): Verdict =>
  retryAfterMs === undefined ? nackAtOnce(reason) : branded({ kind: 'nack', reason, retryAfterMs });
/** A nack whose message must not run before the wait is over, whichever delivery brings it. A transport that cannot store it holds it as long as it can. */
export const waiting = (wait: Wait, reason: NackReason = 'retry', failure?: Failure): Verdict =>
  branded({ kind: 'nack', reason, retryAfterMs: wait.untilMs > 0 ? 1_000 : wait.forMs, wait }, failure);
export const waitOf = (verdict: Verdict): Wait | undefined => (verdict.kind === 'nack' ? verdict.wait : undefined);
export const withWait = (verdict: Verdict, wait: Wait): Verdict =>
  verdict.kind === 'nack' ? waiting(wait, verdict.reason, failureBehind(verdict)) : verdict;

const waitOfError = Symbol.for('pubsub-toolkit.wait');
/** A copy of a handler's error, whose verdict is a failure with this wait. */
export const errorWithWait = (error: unknown, wait: Wait): Error =>
  Object.defineProperty(asHandlerFailure(error), waitOfError, { value: wait });

/** Ends the message here: `` return deadLetter('refused', `no account ${id}`) ``. */
export const deadLetter = (reason: DeadLetterReason, detail: string, key?: string): Verdict =>
  branded({ kind: 'deadLetter', reason, detail, ...(key !== undefined && { key }) });

/** A dead letter whose last run ended with this failure. */
export const failedDeadLetter = (reason: DeadLetterReason, detail: string, failure: Failure | undefined): DeadLetter =>
  branded({ kind: 'deadLetter', reason, detail }, failure) as DeadLetter;

/** A handler may return a verdict of its own; whatever else it returns means that it is done. */
export function verdictOf(returned: unknown): Verdict {
  return typeof returned === 'object' && returned !== null && brand in returned ? (returned as unknown as Verdict) : ack('processed');
}

const kinds: readonly unknown[] = ['ack', 'nack', 'deadLetter'] satisfies Verdict['kind'][];

/** The verdict that a transport acts on: the one returned, also if it was written by hand; a plain handler returns none, and its message is processed. */
export function toldVerdict(returned: unknown): Verdict {
  const { kind } = Object(returned) as { readonly kind?: unknown };
  return kinds.includes(kind) ? (returned as Verdict) : ack('processed');
}

const deadLetterReasons: Readonly<Partial<Record<ErrorCode, DeadLetterReason>>> = {
  MALFORMED_MESSAGE: 'malformed',
  KEY_MISSING: 'malformed',
  MESSAGE_TOO_LARGE: 'tooLarge',
  LEDGER_MISSING: 'ledgerMissing',
  PAYLOAD_MISSING: 'payloadMissing',
  REFUSED: 'refused',
  KEY_CONFLICT: 'conflict',
  OUTCOME_UNKNOWN: 'abandoned',
};
const nackReasons: Readonly<Partial<Record<ErrorCode, NackReason>>> = {
  STORE_UNAVAILABLE: 'storeUnavailable',
  RECORD_UNREADABLE: 'storeUnavailable',
  IN_PROGRESS: 'inProgress',
  LEASE_LOST: 'leaseLost',
};

/** What an error that reached the toolkit means for the delivery; by its code, or `failed` where it came from a handler. */
export function verdictOfError(error: unknown): Verdict {
  const code = isHandlerFailure(error) ? undefined : errorCodeOf(error);
  const reason = code && deadLetterReasons[code];
  if (reason) return failedDeadLetter(reason, textOf(error), keptFailureOf(error));
  const known = code && nackReasons[code];
  const wait: Wait | undefined = Object(error)[waitOfError];
  if (wait) return waiting(wait, 'failed', keptFailureOf(error));
  return known ? nack(known) : branded({ kind: 'nack', reason: 'failed' }, keptFailureOf(error));
}

/** Makes a layer's delivery end in a verdict always: an error that it throws is logged and judged by its code. */
export const neverThrowing =
  (log: Log, deliver: VerdictHandler): VerdictHandler =>
  (message, context) => {
    const judged = (error: unknown) => {
      const about = { messageId: message.messageId, traceId: traceIdOf(message), stream: message.attributes[attribute.stream] };
      log.warn({ ...about, ...failureOf(error) }, 'delivery not handled');
      return verdictOfError(error);
    };
    try {
      return deliver(message, context).catch(judged);
    } catch (error) {
      return Promise.resolve(judged(error));
    }
  };

type Known = { readonly [Name in Exclude<keyof Context, 'signal'>]?: Context[Name] | undefined };

/**
 * A context whose signal is made when it is first read; most handlers never read it, and a signal costs more than all else. The property
 * is its own, so that `{ ...context }` keeps it, and its getter is one for all: a literal with a getter would get a hidden class of its
 * own from V8, which keeps all that the getter sees until the next full collection.
 */
class LazyContext implements Context {
  static readonly #signalProperty: PropertyDescriptor = {
    enumerable: true,
    configurable: true,
    get(this: LazyContext) {
      this.#signal ??= this.#makeSignal();
      return this.#signal;
    },
    set(this: LazyContext, signal: AbortSignal) {
      this.#signal = signal;
    },
  };
  declare readonly signal: AbortSignal;
  readonly idempotencyKey?: string;
  readonly fence?: number;
  readonly places?: number;
  declare readonly aside?: () => Aside;
  readonly round?: number;
  declare readonly attempt?: number;
  declare readonly failures?: number;
  readonly #makeSignal: () => AbortSignal;
  #signal: AbortSignal | undefined;

  constructor(makeSignal: () => AbortSignal, { idempotencyKey, fence, places, aside, round, attempt, failures }: Known) {
    this.#makeSignal = makeSignal;
    if (idempotencyKey !== undefined) this.idempotencyKey = idempotencyKey;
    if (fence !== undefined) this.fence = fence;
    if (places !== undefined) this.places = places;
    if (aside !== undefined) this.aside = aside;
    if (round !== undefined) this.round = round;
    if (attempt !== undefined) this.attempt = attempt;
    if (failures !== undefined) this.failures = failures;
    Object.defineProperty(this, 'signal', LazyContext.#signalProperty);
  }
}

export const lazyContext = (makeSignal: () => AbortSignal, known: Known = {}): Context => new LazyContext(makeSignal, known);

const { aborted, reason } = Object.getOwnPropertyDescriptors(AbortSignal.prototype);
const { throwIfAborted } = AbortSignal.prototype;

/**
 * The signal, which looks whether it should abort each time that it is asked. A process that was frozen reads what has come in before any timer of
 * its own runs, and its handler would go on by a signal that only a timer aborts.
 */
export const askingSignal = (signal: AbortSignal, look: () => void): AbortSignal =>
  Object.defineProperties(signal, {
    aborted: asking(look, aborted?.get),
    reason: asking(look, reason?.get),
    throwIfAborted: {
      value(this: AbortSignal) {
        look();
        throwIfAborted.call(this);
      },
    },
  });

const asking = (look: () => void, answer: (() => unknown) | undefined): PropertyDescriptor => ({
  get(this: AbortSignal) {
    look();
    return answer?.call(this);
  },
});

/** Aborts with the first of them, each of which is asked when this one is. */
export const anySignal = (...signals: readonly AbortSignal[]): AbortSignal =>
  askingSignal(AbortSignal.any([...signals]), () => {
    for (const signal of signals) if (signal.aborted) return;
  });

/** What every layer of a consumer is made with. */
export type LayerParts = {
  /** Whose messages these are: two consumers of one message each handle it once. */
  readonly consumer: string;
  readonly system: System;
  readonly log: Log;
  readonly meter?: Meter;
};

/** The log of a consumer's layers, and their counters, which carry the consumer's name. */
export type Telemetry = { readonly log: Log; count(name: MetricName, attributes?: Readonly<Record<string, string>>): void };

export const telemetry = ({ consumer, log, meter }: Pick<LayerParts, 'consumer' | 'log' | 'meter'>): Telemetry => ({
  log,
  count: meter ? (name, attributes) => meter.record(name, { consumer, ...attributes }) : () => {},
});
