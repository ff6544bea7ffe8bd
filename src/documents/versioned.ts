import { hash as digest } from 'node:crypto';
import type { Context, LayerParts, Verdict, VerdictHandler } from '../shared/core/delivery.ts';
import { ack, deadLetter, nack, neverThrowing, telemetry, verdictOf } from '../shared/core/delivery.ts';
import { errorCodeOf, malformed, ToolkitError } from '../shared/core/errors.ts';
import { checkParts } from '../shared/core/guards.ts';
import { attribute, callUserFunction, dedupKeyOf, instantMsOf, isTombstone, type KeyOf, type Message } from '../shared/core/message.ts';
import { keyOnward } from '../shared/core/onward.ts';
import { type Options, readOptions } from '../shared/core/options.ts';
import type { Clock, Version } from '../shared/core/ports.ts';
import { type Formatted, isReadable } from '../shared/core/records.ts';
import { jittered, pause, timed, within } from '../shared/core/time.ts';
import { versionedOptions } from '../shared/dedup/options.ts';
import { consumerScope } from '../shared/dedup/run.ts';

/** An event that a document has seen: a digest of its key, and when it was first published. */
type ProcessedEvent = { readonly hash: string; readonly atMs: number };

/** What a document knows of the events that changed it (**wire**, in the field `processedEvents`). */
export type ProcessedEvents = {
  /** In the order in which they were applied. */
  readonly events: readonly ProcessedEvent[];
  /** The latest instant of an event that has been dropped from the list; 0 while none has. */
  readonly watermarkMs: number;
};

/** A document of the user's with what it knows of the events that changed it. */
export type Marked<D extends object> = D & { readonly processedEvents?: ProcessedEvents };

/** Whole documents by their id, each changed only if nobody changed it since. No two of them change together. */
export interface VersionedDocuments<D extends object> {
  /**
   * What is stored under the id, as it was saved.
   * @throws STORE_UNAVAILABLE; MALFORMED_MESSAGE for an id that no document can have
   */
  load(id: string): Promise<{ readonly data: D; readonly version: Version } | undefined>;
  /**
   * Replaces the document if the stored version is `expected` ('absent': nothing is stored). Never partial. What is saved differs
   * from what it replaces.
   * @throws STORE_UNAVAILABLE and then it may have been saved, may be later, or never; REFUSED for what the store does not hold;
   *   MALFORMED_MESSAGE for an id that no document can have
   */
  save(id: string, data: D, expected: Version | 'absent'): Promise<'saved' | 'conflict'>;
}

export type VersionedParts<D extends object> = LayerParts & {
  readonly documents: VersionedDocuments<Marked<D>>;
  readonly documentOf: (message: Message) => string;
  /**
   * When the event happened, ms since 1970: the same for every copy of it. By default when it was first published, or released from a delay: a
   * publisher that tries again gives its copy an instant of its own, so such a copy is known only while its key is remembered. What an operator
   * let run though it was too old counts from then on.
   */
  readonly orderOf?: (message: Message) => number | undefined;
  readonly keyOf?: KeyOf;
  readonly options?: Partial<Options<typeof versionedOptions>>;
};

/**
 * What an event makes of its document; `undefined`: there is none yet. May run several times for one event, so it does nothing else.
 * A `Verdict` instead of data writes nothing and is passed on.
 */
export type Apply<D extends object> = (message: Message, data: D | undefined, context: Context) => Promise<D | Verdict> | D | Verdict;

const firstPauseMs = 20;
const longestPauseMs = 200;
/** A message that came back at once would meet the same contention. */
const contendedRetryMs = 1_000;

/**
 * Changes a document once per event, where a store can change only one document at a time: the document itself holds the keys of the events
 * that changed it. A copy of an event is a `duplicate` as long as its key is remembered. One from before that time is a dead letter (`tooOld`),
 * since the document no longer tells whether it was applied.
 *
 * ```ts
 * const versioned = createVersioned<Account>({ consumer: 'ledger', documents, documentOf: (message) => message.orderingKey, system, log });
 * const handle = versioned((message, account) => ({ cents: (account?.cents ?? 0) + centsOf(message) }));
 * ```
 * @throws INVALID_SETTINGS here, and never while messages are handled
 */
export function createVersioned<D extends object>(parts: VersionedParts<D>): (apply: Apply<D>) => VerdictHandler {
  checkParts('createVersioned', parts, { documents: 'documents', system: 'system', log: 'log' });
  const { consumer, documentOf, orderOf = firstPublishedMs, keyOf, system, log } = parts;
  const { clock } = system;
  const { maxEvents, conflictTries, storeTimeoutMs } = readOptions(versionedOptions, parts.options);
  const documents = timed(parts.documents, clock, storeTimeoutMs);
  const scope = consumerScope(consumer);
  const { count } = telemetry(parts);
  const inTurn = createTurns(clock, storeTimeoutMs);

  /** One try; undefined when another change came first. @throws STORE_UNAVAILABLE with the outcome unknown */
  const tryOnce = async (apply: Apply<D>, message: Message, context: Context, id: string, key: string): Promise<Verdict | undefined> => {
    const loaded = await documents.load(id);
    const { processedEvents = noEvents, ...data } = loaded?.data ?? ({} as Marked<D>);
    const fault = processedEventsFault(processedEvents);
    if (fault !== undefined) throw new ToolkitError('RECORD_UNREADABLE', `processedEvents of the document cannot be read: ${fault}`);
    const orderMs = callUserFunction('orderOf', orderOf, message) ?? 0;
    const happenedMs = Number.isFinite(orderMs) && orderMs > 0 ? orderMs : undefined;
    const atMs = happenedMs && Math.max(happenedMs, acceptedMs(message, context) ?? 0);
    const decision = decideEvent(processedEvents, { hash: eventHash(`${scope} ${key}`), atMs }, { maxEvents });
    if (decision.kind === 'duplicate') {
      count('ptk.dedup.duplicates');
      return ack('duplicate');
    }
    if (decision.kind === 'tooOld') {
      const until = `of the events up to ${isoOf(decision.watermarkMs)} the document no longer knows which were applied`;
      return deadLetter('tooOld', `published at ${isoOf(atMs)}; ${until}`, key);
    }
    const made = await apply(message, loaded && (data as unknown as D), { ...context, idempotencyKey: key });
    if (typeof made !== 'object' || made === null) throw new Error('apply returned neither data nor a verdict');
    if (verdictOf(made) === made) return made as Verdict;
    const next: Marked<D> = { ...(made as D), processedEvents: decision.next };
    const saved = await documents.save(id, next, loaded?.version ?? 'absent');
    if (saved === 'conflict') return undefined;
    count('ptk.dedup.handled', { outcome: 'processed' });
    return ack('processed');
  };

  /**
   * Tries until the event is in the document. A conflict is tried again `conflictTries` times. After an error the outcome of the save is open, and the
   * next try finds out: if the save was applied, the document has the event. If it comes late, only one of the two can apply.
   */
  const untilSaved = async (tried: () => Promise<Verdict | undefined>): Promise<Verdict> => {
    let pauseMs = firstPauseMs;
    let conflicts = 0;
    let unclearUntilMs: number | undefined;
    for (;;) {
      try {
        const verdict = await tried();
        if (verdict) return verdict;
        conflicts += 1;
        if (conflicts >= conflictTries) break;
      } catch (error) {
        if (errorCodeOf(error) !== 'STORE_UNAVAILABLE') throw error;
        unclearUntilMs ??= clock.monotonicMs() + storeTimeoutMs;
        if (clock.monotonicMs() >= unclearUntilMs) throw error;
      }
      await pause(clock, jittered(system, pauseMs));
      pauseMs = Math.min(pauseMs * 2, longestPauseMs);
    }
    count('ptk.dedup.in_progress');
    return nack('inProgress', contendedRetryMs);
  };

  return (apply) =>
    neverThrowing(log, async (message, context) => {
      if (isTombstone(message)) return ack('tombstone');
      const id = checkedId(callUserFunction('documentOf', documentOf, message));
      const key = keyOnward(dedupKeyOf(message, keyOf), context.idempotencyKey ?? '');
      return inTurn(id, () => untilSaved(() => tryOnce(apply, message, context, id, key)));
    });
}

export type EventDecision =
  | { readonly kind: 'run'; readonly next: ProcessedEvents }
  | { readonly kind: 'duplicate' }
  /** From a time of which the list is not complete: it may have been applied, or not. */
  | { readonly kind: 'tooOld'; readonly watermarkMs: number };

export const noEvents: ProcessedEvents = { events: [], watermarkMs: 0 };

/** 132 bits: no two of a document's keys share them. */
export const eventHash = (key: string): string => digest('sha256', key, 'base64url').slice(0, 22);

/**
 * Decides whether an event is applied to its document, and what the document knows afterwards.
 *
 * An event in the list is a duplicate, at whatever instant. Above the watermark the list is complete, so an event that is not in it is
 * new. At the watermark itself it is not complete: of several events of that instant one has been dropped.
 *
 * Of those that were there before, the earliest is dropped (of several, the one applied first). The event itself stays, however old:
 * its copies are on their way, and a save whose answer was lost is recognised by it. One without an instant is never too old; it takes the
 * latest that is known, and ages with it.
 */
export function decideEvent(
  { events, watermarkMs }: ProcessedEvents,
  { hash, atMs }: { readonly hash: string; readonly atMs: number | undefined },
  { maxEvents }: { readonly maxEvents: number },
): EventDecision {
  if (events.some((event) => event.hash === hash)) return { kind: 'duplicate' };
  if (atMs !== undefined && atMs <= watermarkMs) return { kind: 'tooOld', watermarkMs };
  const latestMs = events.reduce((latest, event) => Math.max(latest, event.atMs), watermarkMs);
  const drops = Math.max(events.length + 1 - maxEvents, 0);
  const dropped = new Set(events.toSorted((a, b) => a.atMs - b.atMs).slice(0, drops));
  return {
    kind: 'run',
    next: {
      events: [...events.filter((event) => !dropped.has(event)), { hash, atMs: atMs ?? latestMs }],
      watermarkMs: [...dropped].reduce((watermark, event) => Math.max(watermark, event.atMs), watermarkMs),
    },
  };
}

/** Why what stands in the field cannot be one that this version wrote. */
export function processedEventsFault(value: unknown): string | undefined {
  const { v, events, watermarkMs } = (value ?? {}) as Formatted & { readonly [Name in keyof ProcessedEvents]?: unknown };
  if (!isReadable({ v })) return `it is of format ${v}; this version reads format 1`;
  if (!Array.isArray(events) || typeof watermarkMs !== 'number') return 'it lacks events or watermarkMs';
  const isEvent = (event: Partial<ProcessedEvent> | null) => typeof event?.hash === 'string' && typeof event.atMs === 'number';
  return events.every(isEvent) ? undefined : 'one of its events lacks hash or atMs';
}

/**
 * Deliveries of this process for one document go one after the other: at the same time all but one would lose. One that takes longer than `mostMs` is
 * not waited for: it may hang.
 */
function createTurns(clock: Clock, mostMs: number): <T>(id: string, work: () => Promise<T>) => Promise<T> {
  const last = new Map<string, Promise<unknown>>();
  return (id, work) => {
    const before = last.get(id);
    const turn = before && within(clock, mostMs, 'SERVICE_UNAVAILABLE', 'the event before', before).catch(() => {});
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
 * When the event was first published, which `ptk-origin-time` keeps over hops; no event is published again before that. One that was delayed happens
 * when it is released: it was not to be applied before.
 */
function firstPublishedMs({ attributes, publishTimeMs }: Message): number | undefined {
  const originMs = attributes[attribute.delayCount] === undefined ? instantMsOf(attributes[attribute.originTime]) : undefined;
  if (originMs === undefined || publishTimeMs === undefined) return originMs ?? publishTimeMs;
  return Math.min(originMs, publishTimeMs);
}

/** When an operator let the event run: though it was too old; or in place of another one, which in the same process its key alone says. */
const acceptedMs = ({ attributes, publishTimeMs }: Message, { idempotencyKey = '' }: Context): number | undefined =>
  instantMsOf(attributes[attribute.acceptedAt]) ?? (keyOnward('', idempotencyKey) === '' ? undefined : publishTimeMs);

function checkedId(id: string): string {
  if (typeof id !== 'string' || id === '') throw malformed('the document id made by documentOf is empty');
  if (!id.isWellFormed()) throw malformed('the document id made by documentOf holds a lone surrogate');
  return id;
}

/** ISO 8601; a number that no date can hold stays as it is. */
const isoOf = (atMs = 0): string => (Number.isNaN(new Date(atMs).getTime()) ? String(atMs) : new Date(atMs).toISOString());
