import { hash as digest } from 'node:crypto';
import { exponentialBackOff } from '../shared/core/back-off.ts';
import {
  ack,
  type Context,
  deadLetter,
  type LayerParts,
  nack,
  neverThrowing,
  telemetry,
  type Verdict,
  type VerdictHandler,
  verdictOf,
} from '../shared/core/delivery.ts';
import { malformed, rethrowUnless, ToolkitError } from '../shared/core/errors.ts';
import { forwardedKeyOf } from '../shared/core/forwarded-messages.ts';
import { checkedParts } from '../shared/core/guards.ts';
import {
  attribute,
  callUserFunction,
  dedupKeyOf,
  instantMsOf,
  isTombstone,
  type KeyOf,
  type Message,
  senderOf,
} from '../shared/core/message.ts';
import { checkedText } from '../shared/core/message-limits.ts';
import { type Options, readOptions } from '../shared/core/options.ts';
import type { Clock, Version } from '../shared/core/ports.ts';
import { type Formatted, isReadable, versionOrAbsent } from '../shared/core/records.ts';
import { jittered, pause, waitAtMost, withStoreTimeouts } from '../shared/core/time.ts';
import { versionedOptions } from '../shared/dedup/options.ts';
import { consumerScope } from '../shared/dedup/run.ts';
import { keyUnderSender } from '../shared/dedup/senders.ts';

/** An event that a document has seen: a digest of its key, and when it was first published. */
type ProcessedEvent = {
  readonly hash: string;
  readonly atMs: number;
  /** The consumer that derived the event's key with `send`. */
  readonly sender?: string;
};

/** The events that were applied to a document, stored in its `processedEvents` field (**wire**). */
export type ProcessedEvents = {
  /** The events, in the order in which they were applied. */
  readonly events: readonly ProcessedEvent[];
  /** The latest timestamp of any event dropped from the list, or 0 if none was dropped. */
  readonly watermarkMs: number;
};

/** Your document together with its `processedEvents` field. */
export type Marked<D extends object> = D & { readonly processedEvents?: ProcessedEvents };

/** A document store with compare-and-set writes. It needs no multi-document transactions. */
export interface VersionedDocuments<D extends object> {
  /**
   * Returns the document as it was saved.
   * @throws STORE_UNAVAILABLE; MALFORMED_MESSAGE for an invalid id
   */
  load(id: string): Promise<{ readonly data: D; readonly version: Version } | undefined>;
  /**
   * Atomically replaces the document if its version equals `expected`; `'absent'` requires that it
   * does not exist. The new data always differs from the old.
   * @throws STORE_UNAVAILABLE if the write may have been applied or may be applied later; REFUSED
   * if the data cannot be stored; MALFORMED_MESSAGE for an invalid id
   */
  save(id: string, data: D, expected: Version | 'absent'): Promise<'saved' | 'conflict'>;
}

export type VersionedParts<D extends object> = LayerParts & {
  readonly documents: VersionedDocuments<Marked<D>>;
  readonly documentOf: (message: Message) => string;
  /**
   * Returns the event's time in ms since the Unix epoch, which must be the same for all copies.
   * Defaults to the time of the first publish, or of the release for a delayed message. With that
   * default a publisher's retry has a new time, so it is recognised only while its key is
   * remembered. An event that an operator accepted despite its age uses the time of acceptance.
   */
  readonly orderOf?: (message: Message) => number | undefined;
  readonly keyOf?: KeyOf;
  readonly options?: Partial<Options<typeof versionedOptions>>;
};

/**
 * Returns the document after applying an event. `data` is `undefined` if the document does not
 * exist. The function may run several times per event, so it must have no side effects. Return a
 * `Verdict` to settle the message without writing.
 */
export type Apply<D extends object> = (
  message: Message,
  data: D | undefined,
  context: Context,
) => Promise<D | Verdict> | D | Verdict;

const firstPauseMs = 20;
const longestPauseMs = 200;
/** An immediate redelivery would hit the same contention. */
const contendedRetryMs = 1_000;

/**
 * Applies each event to a document once, for stores without multi-document transactions. The
 * document itself stores the keys of its recent events, and a repeated key is a `duplicate`. An
 * event older than that history becomes a `tooOld` dead letter, because it is unknown whether it
 * was applied.
 *
 * ```ts
 * const versioned = createVersioned<Account>({ consumer: 'ledger', documents, documentOf: (message) => message.orderingKey, system, log });
 * const handle = versioned((message, account) => ({ cents: (account?.cents ?? 0) + centsOf(message) }));
 * ```
 *
 * @throws INVALID_SETTINGS at creation, never while handling messages
 */
export function createVersioned<D extends object>(
  parts: VersionedParts<D>,
): (apply: Apply<D>) => VerdictHandler {
  parts = checkedParts('createVersioned', parts, { documents: 'documents' });
  const { consumer, documentOf, orderOf = firstPublishedMs, keyOf, system, log } = parts;
  const { clock } = system;
  const { maxEvents, conflictTries, storeTimeoutMs } = readOptions(versionedOptions, parts.options);
  const documents = withStoreTimeouts(parts.documents, clock, storeTimeoutMs);
  const scope = consumerScope(consumer);
  const { count } = telemetry(parts);
  const inTurn = createTurns(clock, storeTimeoutMs);

  /**
   * Makes one attempt. Returns `undefined` on a write conflict.
   * @throws STORE_UNAVAILABLE if the outcome is unknown
   */
  const tryOnce = async (
    apply: Apply<D>,
    message: Message,
    context: Context,
    id: string,
    key: string,
  ): Promise<Verdict | undefined> => {
    const loaded = await documents.load(id);
    const { processedEvents = noEvents, ...data } = loaded?.data ?? ({} as Marked<D>);
    const fault = processedEventsFault(processedEvents);
    if (fault !== undefined)
      throw new ToolkitError(
        'RECORD_UNREADABLE',
        `processedEvents of the document cannot be read: ${fault}`,
      );
    const orderMs = callUserFunction('orderOf', orderOf, message) ?? 0;
    const happenedMs = Number.isFinite(orderMs) && orderMs > 0 ? orderMs : undefined;
    const atMs = happenedMs && Math.max(happenedMs, acceptedMs(message, context) ?? 0);
    const [hash, sender] = [eventHash(`${scope} ${key}`), senderOf(message, key)];
    const decision = decideEvent(processedEvents, { hash, atMs, sender }, { maxEvents });
    if (decision.kind === 'duplicate') {
      count('ptk.dedup.duplicates');
      return ack('duplicate');
    }
    if (decision.kind === 'tooOld') {
      const until = `of the events up to ${isoOf(decision.watermarkMs)} the document no longer knows which were applied`;
      return deadLetter('tooOld', `published at ${isoOf(atMs)}; ${until}`, key);
    }
    const isKeyTaken =
      sender !== undefined && processedEvents.events.some((event) => event.hash === hash);
    const idempotencyKey = isKeyTaken ? keyUnderSender(sender, key) : key;
    const made = await apply(message, loaded && (data as unknown as D), {
      ...context,
      idempotencyKey,
    });
    if (typeof made !== 'object' || made === null)
      throw new Error('apply returned neither data nor a verdict');
    if (verdictOf(made) === made) return made as Verdict;
    const next: Marked<D> = { ...(made as D), processedEvents: decision.next };
    const saved = await documents.save(id, next, versionOrAbsent(loaded));
    if (saved === 'conflict') return undefined;
    count('ptk.dedup.handled', { outcome: 'processed' });
    return ack('processed');
  };

  /**
   * Retries until the event is saved, for up to `conflictTries` conflicts. If a save has an unknown
   * outcome, the next attempt checks whether the document contains the event. If the first save
   * arrives late, only one of the two can apply.
   */
  const untilSaved = async (tried: () => Promise<Verdict | undefined>): Promise<Verdict> => {
    let conflicts = 0;
    let unclearUntilMs: number | undefined;
    for (let pauses = 0; ; pauses++) {
      try {
        const verdict = await tried();
        if (verdict) return verdict;
        conflicts += 1;
        if (conflicts >= conflictTries) break;
      } catch (error) {
        rethrowUnless(error, 'STORE_UNAVAILABLE');
        unclearUntilMs ??= clock.monotonicMs() + storeTimeoutMs;
        if (clock.monotonicMs() >= unclearUntilMs) throw error;
      }
      await pause(
        clock,
        jittered(system, exponentialBackOff(pauses, firstPauseMs, longestPauseMs)),
      );
    }
    count('ptk.dedup.in_progress');
    return nack('inProgress', contendedRetryMs);
  };

  return (apply) =>
    neverThrowing(log, async (message, context) => {
      if (isTombstone(message)) return ack('tombstone');
      const id = checkedId(callUserFunction('documentOf', documentOf, message));
      const key = forwardedKeyOf(dedupKeyOf(message, keyOf), context.idempotencyKey ?? '');
      return inTurn(id, () => untilSaved(() => tryOnce(apply, message, context, id, key)));
    });
}

export type EventDecision =
  | { readonly kind: 'run'; readonly next: ProcessedEvents }
  | { readonly kind: 'duplicate' }
  /** The event predates the retained history, so it may or may not have been applied. */
  | { readonly kind: 'tooOld'; readonly watermarkMs: number };

export const noEvents: ProcessedEvents = { events: [], watermarkMs: 0 };

/** 132 bits, enough to rule out collisions within a document. */
export const eventHash = (key: string): string => digest('sha256', key, 'base64url').slice(0, 22);

/**
 * Decides whether to apply an event, and computes the document's new event list.
 *
 * A listed event is a duplicate, whatever its time. The list is complete above the watermark, so an
 * unlisted event there is new. It is incomplete at the watermark itself, because an event with that
 * timestamp was dropped.
 *
 * A full list drops its earliest event, breaking ties by order of application. The new event is
 * always kept, because its duplicates may be in flight and it identifies a save whose response was
 * lost. An event without a time is never too old and takes the latest known timestamp.
 */
export function decideEvent(
  { events, watermarkMs }: ProcessedEvents,
  {
    hash,
    atMs,
    sender,
  }: {
    readonly hash: string;
    readonly atMs: number | undefined;
    readonly sender?: string | undefined;
  },
  { maxEvents }: { readonly maxEvents: number },
): EventDecision {
  if (
    events.some(
      (event) => event.hash === hash && (!sender || !event.sender || event.sender === sender),
    )
  )
    return { kind: 'duplicate' };
  if (atMs !== undefined && atMs <= watermarkMs) return { kind: 'tooOld', watermarkMs };
  const latestMs = events.reduce((latest, event) => Math.max(latest, event.atMs), watermarkMs);
  const drops = Math.max(events.length + 1 - maxEvents, 0);
  const dropped = new Set(events.toSorted((a, b) => a.atMs - b.atMs).slice(0, drops));
  return {
    kind: 'run',
    next: {
      events: [
        ...events.filter((event) => !dropped.has(event)),
        { hash, atMs: atMs ?? latestMs, ...(sender && { sender }) },
      ],
      watermarkMs: [...dropped].reduce(
        (watermark, event) => Math.max(watermark, event.atMs),
        watermarkMs,
      ),
    },
  };
}

/**
 * Returns the reason why a `processedEvents` value is unreadable, or `undefined` if it is valid.
 */
export function processedEventsFault(value: unknown): string | undefined {
  const { v, events, watermarkMs } = (value ?? {}) as Formatted & {
    readonly [Name in keyof ProcessedEvents]?: unknown;
  };
  if (!isReadable({ v })) return `it is of format ${v}; this version reads format 1`;
  if (!Array.isArray(events) || typeof watermarkMs !== 'number')
    return 'it lacks events or watermarkMs';
  const isEvent = (event: Partial<ProcessedEvent> | null) =>
    typeof event?.hash === 'string' && typeof event.atMs === 'number';
  return events.every(isEvent) ? undefined : 'one of its events lacks hash or atMs';
}

/**
 * Serializes this process's deliveries for each document, because concurrent writes would conflict.
 * A delivery waits at most `mostMs`, in case its predecessor hangs.
 */
function createTurns(
  clock: Clock,
  mostMs: number,
): <T>(id: string, work: () => Promise<T>) => Promise<T> {
  const last = new Map<string, Promise<unknown>>();
  return (id, work) => {
    const before = last.get(id);
    const turn = before && waitAtMost(clock, mostMs, before);
    const done = (turn ?? Promise.resolve()).then(work);
    const ended = done
      .catch(() => {})
      .finally(() => {
        if (last.get(id) === ended) last.delete(id);
      });
    last.set(id, ended);
    return done;
  };
}

/**
 * The time of the first publish, which `ptk-origin-time` preserves across hops; it cannot be later
 * than this publish. A delayed event uses its release time, because it could not be applied
 * earlier.
 */
function firstPublishedMs({ attributes, publishTimeMs }: Message): number | undefined {
  const originMs =
    attributes[attribute.delayCount] === undefined
      ? instantMsOf(attributes[attribute.originTime])
      : undefined;
  if (originMs === undefined || publishTimeMs === undefined) return originMs ?? publishTimeMs;
  return Math.min(originMs, publishTimeMs);
}

/**
 * When an operator accepted the event, despite its age or as a replacement. In the same process,
 * only the key marks a replacement.
 */
const acceptedMs = (
  { attributes, publishTimeMs }: Message,
  { idempotencyKey = '' }: Context,
): number | undefined =>
  instantMsOf(attributes[attribute.acceptedAt]) ??
  (forwardedKeyOf('', idempotencyKey) === '' ? undefined : publishTimeMs);

function checkedId(id: string): string {
  if (typeof id !== 'string' || id === '')
    throw malformed('the document id made by documentOf is empty');
  return checkedText(id, 'the document id made by documentOf');
}

/** Formats a timestamp as ISO 8601. A number outside the range of `Date` is printed as a number. */
const isoOf = (atMs = 0): string => new Date(atMs).toJSON() ?? String(atMs);
