import { ToolkitError } from '../core/errors.ts';
import { attribute, hash, type OutgoingMessage } from '../core/message.ts';
import { sizeOf } from '../core/message-limits.ts';
import type { Revised, Stored, Version } from '../core/ports.ts';
import { refuseUnreadable, unreadable } from '../core/records.ts';

/** The publisher's counter of a stream (**wire**). */
export type Counter = {
  /** Format. */
  readonly v?: 1;
  readonly next: number;
  readonly epoch: number;
  readonly rev: number;
  /** The topic of the stream's numbers, fixed by the first message: in two topics each would have gaps. */
  readonly topic?: string;
  /** The numbers only order the entries and do not go out. A number that went out later would come after a gap. */
  readonly isPlain?: true;
  /** A handler's `send` created the counter. What `send` adds for another topic goes into a stream of its own. */
  readonly bySend?: true;
  /** The run that wrote the counter last in direct mode, where no entry tells. */
  readonly runId?: string;
  /** A write that does not name it leaves it as it is. */
  readonly carried?: Carried | null;
};

/**
 * A group that waits in its counter until it is published (**wire**, protocol 3.9). Its documents in the outbox are written once, as they are to stay,
 * and the counter's next write drops the group. From `dueAtMs` on a relay makes pending entries of it.
 */
export type Carried = { readonly dueAtMs: number; readonly entries: readonly Entry[] };

/** A message in the outbox (**wire**). Once it is published its entry remembers its number. */
export type Entry = {
  /** Format. */
  readonly v?: 1;
  readonly state: 'pending' | 'published' | 'dead';
  /** Empty for an entry without a stream, which has number 0 and no order. */
  readonly stream: string;
  readonly epoch: number;
  readonly seq: number;
  readonly key: string;
  readonly topic: string;
  /** `null` once it is published: the number stays, the body goes, unless `keepBody` is set. */
  readonly message: OutgoingMessage | null;
  /** The entry says so, and no setting of a relay: who publishes decides. */
  readonly keepBody?: boolean;
  /** Digest of the message's data, which outlives the body. May be absent without a stream, and where 0.2.0 or earlier wrote the entry last. */
  readonly fingerprint?: string;
  readonly nextAttemptAtMs: number;
  readonly attempts: number;
  readonly messageId: string | null;
  /** The number waits until then with its message, which the delay ledger holds: the entry is `published` from the beginning, as no relay publishes it. */
  readonly dueAtMs?: number;
  /** `keptAttributesOf` its message, once that is dropped. Absent in entries of 0.2.0. */
  readonly attributes?: OutgoingMessage['attributes'];
};

/** The user's own attributes, which no hop changes, and those that ask for a delay. */
export const isKeptAttribute = (name: string): boolean =>
  name === attribute.deliverAt || name === attribute.delayMs || !/^(ptk-|goog|traceparent$|tracestate$)/.test(name);

/** The attributes by which a consumer tells whether a missing message can still reach it; `undefined` if they are not known. */
export const keptAttributesOf = ({ message, attributes }: Pick<Entry, 'message' | 'attributes'>): Entry['attributes'] =>
  message?.attributes ? Object.fromEntries(Object.entries(message.attributes).filter(([name]) => isKeptAttribute(name))) : attributes;

/** A message that is to be numbered. */
export type Unnumbered = Pick<Entry, 'stream' | 'key' | 'topic' | 'keepBody' | 'dueAtMs' | 'fingerprint'> & {
  readonly message: OutgoingMessage;
  /** The number only orders the entry and does not go out, so messages of one stream may have several topics. */
  readonly plain?: boolean;
};

/** The counter of a stream, or the instant of the read that found none, by the store's clock. */
export type CounterState = { readonly counter: Counter; readonly version: Version } | { readonly absentAtMs: number };

export type Numbering = {
  readonly counter: Counter;
  readonly expected: Version | 'absent';
  readonly entries: readonly Entry[];
  /** The counter carries the entries: they are stored as published ones, for so long. */
  readonly keepMs?: number;
};

const counterOf = (state: CounterState | undefined): Counter | undefined => (state && 'counter' in state ? state.counter : undefined);

const pending = { v: 1, state: 'pending', attempts: 0, messageId: null } as const;

/**
 * Gives a group the next numbers of its stream (protocol 3.3). A new counter starts at 1, in an epoch that is the instant at
 * which none was found: a deleted counter cannot come back with an old one.
 * @throws RECORD_UNREADABLE where the numbers have run out
 */
export function planNumbers(
  state: CounterState,
  group: readonly Unnumbered[],
  { nowMs, handoffMs, isSent }: { nowMs: number; handoffMs: number; isSent?: boolean },
): Numbering {
  const before: Counter = 'counter' in state ? state.counter : { next: 1, epoch: state.absentAtMs, rev: 0 };
  const { epoch } = before;
  const next = before.next + group.length;
  // Above it two numbers are one to JavaScript.
  if (next > Number.MAX_SAFE_INTEGER)
    throw new ToolkitError(
      'RECORD_UNREADABLE',
      `stream ${group[0]?.stream} has no ${group.length} numbers left below 2^53; delete its counter: a new one begins at 1, in a new epoch`,
    );
  const entries = group.map(({ plain, ...unnumbered }, index): Entry => {
    const seq = before.next + index;
    const message = plain ? unnumbered.message : numbered(unnumbered, { epoch, seq }, nowMs);
    const state = unnumbered.dueAtMs === undefined ? 'pending' : 'published';
    return { ...unnumbered, ...pending, state, epoch, seq, message, nextAttemptAtMs: nowMs + handoffMs };
  });
  const topic = topicOf(state, group);
  const kind = { ...(topic !== undefined && { topic }), ...(group.every(({ plain }) => plain) && { isPlain: true as const }) };
  const origin = ('counter' in state ? before.bySend : isSent && !kind.isPlain) && { bySend: true as const };
  const counter: Counter = { v: 1, next, epoch, rev: before.rev + 1, ...kind, ...origin };
  return { counter, expected: 'version' in state ? state.version : 'absent', entries };
}

/** A counter is one document, which holds 1 MiB with the names of its fields. */
export const carriedBytes = 768_000;

export const carriedBy = (state: CounterState | undefined): Carried | undefined => counterOf(state)?.carried ?? undefined;

/** Whether the counter carries exactly these entries. */
export function carries(state: CounterState | undefined, entries: readonly Entry[]): boolean {
  const there = carriedBy(state)?.entries;
  const isThere = ({ epoch, seq, key }: Entry, at: number) =>
    there?.[at]?.seq === seq && there[at].epoch === epoch && there[at].key === key;
  return there?.length === entries.length && entries.every(isThere);
}

/**
 * Has the counter carry a group, where that fits and no other one waits there; else the group gets pending entries.
 * @param published the group that this publisher has published last, which the counter may drop
 */
export function planCarrying(state: CounterState, planned: Numbering, published: readonly Entry[], keepMs: number): Numbering {
  if (carriedBy(state) && !carries(state, published)) return planned;
  const { counter, entries } = planned;
  const bytes = entries.reduce((sum, { message, topic }) => sum + topic.length + (message ? sizeOf(message) : 0), 0);
  if (!entries[0] || bytes > carriedBytes) return { ...planned, counter: { ...counter, carried: null } };
  return { ...planned, counter: { ...counter, carried: { dueAtMs: entries[0].nextAttemptAtMs, entries } }, keepMs };
}

/** The message with the place that it has in its stream. */
export function numbered(
  { message, stream }: Pick<Unnumbered, 'message' | 'stream'>,
  { epoch, seq }: Pick<Entry, 'epoch' | 'seq'>,
  nowMs: number,
): OutgoingMessage {
  const place = { [attribute.stream]: stream, [attribute.sequence]: String(seq), [attribute.epoch]: String(epoch) };
  return { ...message, attributes: { [attribute.originTime]: new Date(nowMs).toISOString(), ...message.attributes, ...place } };
}

/** An entry without a stream: no other comes before or after it, and it is due at once. */
export const unorderedEntry = ({ plain: _, ...unnumbered }: Unnumbered, nowMs: number): Entry => ({
  ...unnumbered,
  ...pending,
  epoch: 0,
  seq: 0,
  nextAttemptAtMs: nowMs,
});

/** The stream in which the outbox keeps the messages of an ordering key (**wire**, protocol 3.10); `undefined` without an ordering key. */
export const orderingStreamOf = ({ topic, message: { orderingKey } }: Pick<Unnumbered, 'topic' | 'message'>): string | undefined =>
  orderingKey === undefined ? undefined : `ptk-ordering-key~${hash(`${topic} ${orderingKey}`)}`;

/**
 * The entry of a message with an ordering key and no stream. The store's clock orders it: a counter would make all transactions of the key contend.
 * @param last the entry that this process made before, under any ordering key
 */
export const orderedEntry = (unnumbered: Unnumbered, last: Pick<Entry, 'epoch' | 'seq'>, nowMs: number): Entry => ({
  ...unorderedEntry(unnumbered, Math.floor(nowMs)),
  stream: orderingStreamOf(unnumbered) ?? '',
  epoch: Math.max(last.epoch, Math.round(nowMs * 1_000)),
  seq: last.seq + 1,
});

/** Whether the stream fixes the message's topic: its number goes out, and no delay brings it to another topic first. */
const isBound = ({ plain, message }: Unnumbered): boolean => !plain && message.attributes[attribute.deliverAt] === undefined;

/** The topic of a stream's numbers: as its counter says, else that of the first message to be numbered. */
const topicOf = (state: CounterState, group: readonly Unnumbered[]): string | undefined =>
  counterOf(state)?.topic ?? group.find(isBound)?.topic;

/** Why a message may not be numbered in its stream, or `undefined`: numbers of one stream go out, all of them, to one topic. */
export function streamConflict(state: CounterState, group: readonly Unnumbered[], message: Unnumbered): string | undefined {
  const { stream, topic } = message;
  const counter = counterOf(state);
  const named = `stream ${stream.slice(0, 100)}`;
  if (message.plain && counter?.topic !== undefined)
    return `${named} is numbered, and a message without a number would be a gap in it; take another stream`;
  if (!message.plain && counter?.isPlain)
    return `${named} has messages without numbers, which would be gaps before this one; take another stream`;
  const own = topicOf(state, group);
  if (!isBound(message) || own === undefined || isSameTopic(own, topic)) return undefined;
  const fix = `in the whole database, so give this one another name, such as ${stream.slice(0, 100)}@${topic.split('/').at(-1)}`;
  return `${named} is numbered for topic ${own}, not ${topic}: a stream has one topic ${fix}`;
}

/** One may be given by its short name, the other by its full one. */
function isSameTopic(one: string, other: string): boolean {
  if (one === other) return true;
  const [short, full] = one.length < other.length ? [one, other] : [other, one];
  return !short.includes('/') && full.endsWith(`/topics/${short}`);
}

/** What is wrong with a counter as it is stored, or `undefined`. */
export function counterFault({ next, epoch, rev, topic, ...counter }: Partial<Record<keyof Counter, unknown>>): string | undefined {
  const later = unreadable(counter, 'it');
  if (later) return later.message;
  if (!isWhole(next, 1)) return `next is ${shown(next)}, which is no whole number from 1`;
  if (!isWhole(epoch, 0)) return `epoch is ${shown(epoch)}, which is no whole number`;
  if (!isWhole(rev, 0)) return `rev is ${shown(rev)}, which is no whole number`;
  return topic === undefined || (typeof topic === 'string' && topic !== '') ? undefined : `topic is ${shown(topic)}, which is no name`;
}

const isWhole = (value: unknown, least: number): boolean => Number.isSafeInteger(value) && (value as number) >= least;
const shown = (value: unknown): string =>
  value === undefined ? 'missing' : typeof value === 'number' ? String(value) : `a ${typeof value}`;

/** Whether a counter as read would give numbers again that were given: then a person set it back by hand. */
export function isSetBack(known: CounterState | undefined, seen: CounterState): boolean {
  const [before, now] = [counterOf(known), counterOf(seen)];
  return before !== undefined && now?.epoch === before.epoch && now.next < before.next;
}

/** Which relay works on a stream (**wire**); `runId` is empty when none does. */
export type RelayLease = Revised & {
  /** Format. */
  readonly v?: 1;
  readonly leaseMs: number;
  /** With an empty `runId`: for how long from this write no relay need look, since the lowest entry backs off. */
  readonly restMs?: number;
};

/**
 * The lease to write, or `undefined` while another relay holds the stream or its lowest entry backs off.
 * @param isAsked somebody asked for this very stream: what backs off is tried all the same
 * @throws RECORD_UNREADABLE
 */
export function decideRelay(
  current: Stored<RelayLease> | undefined,
  { runId, leaseMs }: Pick<RelayLease, 'runId' | 'leaseMs'>,
  isAsked = false,
): RelayLease | undefined {
  if (current) refuseUnreadable(current.record, 'the lease of a relay');
  const held = current && (current.record.runId ? current.record.leaseMs : isAsked ? 0 : current.record.restMs);
  if (current && held && current.nowMs < current.writtenAtMs + held) return undefined;
  return { v: 1, rev: (current?.record.rev ?? 0) + 1, runId, leaseMs };
}

/**
 * What a relay does with the pending entries of a stream, given from the lowest number: publish all of them, or wait for the lowest.
 * `restMs`: for how long no relay need look, since the lowest entry backs off. It is 0 for an entry that never failed: its own publisher may be at it.
 */
export function planRelay(pending: readonly Entry[], nowMs: number): { kind: 'publish' } | { kind: 'wait'; restMs: number } {
  const lowest = pending[0];
  if (!lowest) return { kind: 'wait', restMs: 0 };
  if (lowest.nextAttemptAtMs <= nowMs) return { kind: 'publish' };
  return { kind: 'wait', restMs: lowest.attempts > 0 ? lowest.nextAttemptAtMs - nowMs : 0 };
}

/** How long a relay leaves an entry to the process that wrote it. That process is normally woken within 100 ms. */
export const headStartMs = 2_000;

/** Whether an entry became due so recently that a relay which has never published to its topic leaves it to its writer. */
export const isInHeadStart = (entry: Pick<Entry, 'nextAttemptAtMs'>, nowMs: number): boolean =>
  Math.abs(nowMs - entry.nextAttemptAtMs) < headStartMs;

/** When a relay stands by (`docs/cost.md`). */
export const standbyRules = {
  /** It begins after so many wake-ups in vain within `vainWithinMs`. */
  vainCount: 3,
  vainWithinMs: 5_000,
  durationMs: 60_000,
  pollMs: 2_000,
  /** An entry that has been due for this long is not being published by its writer. */
  abandonedMs: 2_000,
  /** After an abandoned entry or a failure, the relay listens for this long. */
  neededMs: 600_000,
} as const;

/** @param vainAtMs when the relay was woken by entries that it did not publish @returns those that still count */
export const recentVain = (vainAtMs: readonly number[], nowMs: number): number[] =>
  vainAtMs.filter((atMs) => nowMs - atMs < standbyRules.vainWithinMs).slice(-standbyRules.vainCount);

/** 1 s, doubled each time, 5 min at most. */
export const relayBackoffMs = (attempts: number): number => Math.min(1_000 * 2 ** (attempts - 1), 300_000);

/** Why a publisher that gives a key again does not get its number: the topic refused the message for good, or a later version wrote the entry. */
export function refusalOf(entry: Entry | undefined): ToolkitError | undefined {
  const later = entry && unreadable(entry, 'the entry of the key');
  if (later || entry?.state !== 'dead') return later;
  const { seq, stream, topic } = entry;
  return new ToolkitError('REFUSED', `number ${seq} of stream ${stream} is dead: topic ${topic} refused its message for good`);
}

/** The error for a message whose key already belongs to other data in its stream. An entry without a fingerprint matches any data. */
export function keyConflictOf(first: Pick<Entry, 'fingerprint'> | undefined, message: Unnumbered): ToolkitError | undefined {
  const { key, stream, fingerprint } = message;
  if (first?.fingerprint === undefined || fingerprint === undefined || first.fingerprint === fingerprint) return undefined;
  const used = `key ${JSON.stringify(key.slice(0, 100))} is already used for other data in stream ${JSON.stringify(stream.slice(0, 100))}`;
  return new ToolkitError('KEY_CONFLICT', `${used}; this message was not published. Give it a key of its own, or retry with the same data`);
}

/** The revisions of a schema that a topic accepts, of a list with the newest first. A bound that was deleted excludes none, so that no sound message is refused. */
export function allowedRevisions<Revision extends { readonly revisionId: string }>(
  revisions: readonly Revision[],
  { firstRevisionId, lastRevisionId }: { readonly firstRevisionId?: string; readonly lastRevisionId?: string },
): Revision[] {
  const indexOf = (id: string | undefined) => revisions.findIndex(({ revisionId }) => revisionId === id);
  return revisions.slice(Math.max(indexOf(lastRevisionId), 0), indexOf(firstRevisionId) + 1 || undefined);
}
