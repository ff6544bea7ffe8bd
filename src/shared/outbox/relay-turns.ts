import { type BisectStep, bisect } from '../core/bisect.ts';
import { type Denials, HeldError, lacksRole } from '../core/denials.ts';
import { ToolkitError, textOf } from '../core/errors.ts';
import { Lease } from '../core/lease.ts';
import { logFailure } from '../core/log-failure.ts';
import { attribute } from '../core/message.ts';
import { checkedMessage, checkedText } from '../core/message-limits.ts';
import { type Options, readOptions } from '../core/options.ts';
import type { Log, Publisher, RecordStore, System } from '../core/ports.ts';
import { versionOrAbsent } from '../core/records.ts';
import { withStoreClock, withStoreTimeouts } from '../core/time.ts';
import {
  decideRelay,
  isAfter,
  type Position,
  planRelay,
  type RelayLease,
  relayBackoffMs,
} from './decide.ts';
import type { HeadStart } from './head-start.ts';
import { outboxOptions } from './options.ts';
import {
  createMarker,
  destinationOf,
  isPermanentPublishError,
  publisherWithTopicBackOff,
  publishRequest,
  publishTombstoneFor,
  requestsOf,
} from './publishing.ts';
import { endRejected, type KeepsRejected } from './rejected.ts';
import {
  type Mark,
  type PendingEntry,
  relayLeaseKeepMs,
  relayLeaseOf,
  type StreamStore,
  sharesCalls,
} from './store.ts';

export type RelayParts = {
  readonly streams: StreamStore;
  readonly leases: RecordStore<RelayLease>;
  readonly publisher: Publisher;
  readonly system: System;
  readonly log: Log;
  readonly options?: Partial<Options<typeof outboxOptions>>;
};

/**
 * Resolves a relay's options and wraps its ports. Store calls need timeouts: the lease keeps being
 * renewed, so a hung call would hold its stream forever.
 */
export function resolveRelayParts(given: RelayParts & KeepsRejected) {
  const options = readOptions(outboxOptions, given.options);
  const system = withStoreClock(given.streams, given.system);
  const streams = withStoreTimeouts(given.streams, system.clock, options.storeTimeoutMs);
  const publisher = publisherWithTopicBackOff(given.publisher, system);
  const keepMs = options.stubTtlSeconds * 1000;
  // A store that gets each stream's marks separately can keep a locked entry from failing others.
  const mark = sharesCalls(streams)
    ? (marks: readonly Mark[]) => streams.markPublished(marks, keepMs)
    : createMarker(streams, keepMs);
  return { ...given, ...options, system, streams, publisher, mark };
}

/**
 * `denials`: the topics that this relay leaves alone. Without it every topic is tried, and the
 * caller reports a denial.
 */
export type TurnParts = ReturnType<typeof resolveRelayParts> & {
  readonly denials?: Denials;
  readonly headStart?: HeadStart | undefined;
  /** How long before its due time the entry of a stream may be published. */
  readonly earlyMs?: number;
};

/**
 * The result of one turn of a stream. `isLeft`: time ran out with entries remaining. `error`: the
 * last failure.
 */
export type RelayTurn = {
  published: number;
  failed: number;
  dead: number;
  isLeft: boolean;
  /** The lowest pending entry is not due yet. */
  isWaiting?: boolean;
  /** The last entry that the turn has published. No earlier entry was left pending. */
  last?: Position;
  error?: unknown;
};

export const emptyTurn = (): RelayTurn => ({ published: 0, failed: 0, dead: 0, isLeft: false });

/**
 * The time slice per stream, because a single stream may always have more entries than a relay can
 * publish.
 */
const turnMs = 1_000;
export const entriesAtOnce = 100;
export const streamsAtOnce = 16;
/** If another relay claims some of the entries first, the next read returns different entries. */
const claimTries = 20;
/** A denied entry that has been due for this long belongs to no running service. */
const ownerlessMs = 600_000;

/** The lowest pending entries of a stream, and when their read began. */
interface Page {
  readonly pending: readonly PendingEntry[];
  readonly readAtMs: number;
}

interface HeldStream {
  readonly lease: Lease<RelayLease>;
  isHeld(): Promise<boolean>;
  readonly firstPage: Promise<Page> | undefined;
}

/**
 * Publishes a stream's pending entries in sequence order under an exclusive lease (protocol 3.6, L2
 * to L7). A relay that outlives its lease publishes one request of duplicates, with the same keys
 * and sequence numbers.
 *
 * @param isAsked for explicitly requested streams: every pending entry is due, even if it has just
 * failed
 * @returns a function that runs one turn of a stream. It resolves to `undefined` if another relay
 * holds the stream, or the lowest entry is in back-off or left to its writer. With `needed`, the turn
 * ends once no entry up to that position is pending
 */
export function createStreamRelay(parts: TurnParts, isAsked = false) {
  const { streams, publisher, mark, system, log, relayLeaseMs: leaseMs } = parts;
  const { clock } = system;
  const storeParts = { ...parts, store: parts.leases };
  const earlyMs = isAsked ? Number.POSITIVE_INFINITY : (parts.earlyMs ?? 0);

  const isDenied = (pending: PendingEntry | undefined) =>
    pending && parts.denials?.has(pending.entry.topic);

  const readPage = async (stream: string): Promise<Page> => ({
    readAtMs: clock.monotonicMs(),
    pending: await streams.pending(stream, entriesAtOnce),
  });

  const claim = async (stream: string): Promise<HeldStream | undefined> => {
    const accessor = relayLeaseOf(stream);
    const current = await accessor.settledGet(storeParts);
    const record = decideRelay(current, { runId: system.randomId(), leaseMs }, isAsked);
    if (!record) return undefined;
    // A caller is waiting, so the first page is read during the claim. If the claim succeeds, no
    // other relay has held the stream since the lease was read.
    const firstPage = isAsked ? readPage(stream) : undefined;
    firstPage?.catch(() => {});
    const put = await accessor.settledPut(storeParts, record, versionOrAbsent(current));
    if (put.kind === 'outdated') return undefined;
    const lease = new Lease(storeParts, log, {
      ...put,
      key: accessor.id,
      record,
      keepMs: relayLeaseKeepMs,
    });
    // The claim counts as the first renewal, which saves one call per stream.
    let renewedAtMs = put.sentAtMs;
    /**
     * Calls the store only after a third of the lease has elapsed. No other relay can have taken
     * over before then.
     */
    const isHeld = async (): Promise<boolean> => {
      const nowMs = clock.monotonicMs();
      if (nowMs - renewedAtMs < leaseMs / 3) return true;
      renewedAtMs = nowMs;
      return lease.renew();
    };
    return { lease, isHeld, firstPage };
  };

  /** @param sinceMs when the read of the entries began */
  const publish = async (entries: readonly PendingEntry[], sinceMs: number): Promise<void> => {
    // Protection: an entry is marked only after its message is published.
    const messageIds = await publishRequest(publisher, entries);
    // After a long freeze, the database may have been restored and the key numbered again.
    const isLate = clock.monotonicMs() - sinceMs >= leaseMs;
    await mark(
      entries.map(({ id, entry, version }, index) => ({
        id,
        entry,
        messageId: messageIds[index] ?? '',
        ...(isLate && { version }),
      })),
    ).catch((error: unknown) => {
      // The publish succeeded, so no store error may be reported as a refusal by the topic.
      throw new ToolkitError(
        'STORE_UNAVAILABLE',
        `published, but not marked in the outbox: ${textOf(error)}`,
        error,
      );
    });
  };

  /**
   * Publishes page by page until nothing is pending, an entry must wait, the lease is lost or the
   * turn ends.
   * @returns the stream's back-off
   */
  const drain = async (
    stream: string,
    turn: RelayTurn,
    { isHeld, firstPage }: HeldStream,
    signal?: AbortSignal,
    needed?: Position,
  ): Promise<number> => {
    const untilMs = clock.monotonicMs() + turnMs;
    let restMs = 0;
    let readAtMs = 0;
    const attempt = async (
      entries: readonly PendingEntry[],
      invalid: unknown,
    ): Promise<BisectStep> => {
      const [lowest] = entries;
      if (!lowest || signal?.aborted || isDenied(lowest) || !(await isHeld())) return 'stop';
      try {
        if (invalid) throw invalid;
        await publish(entries, readAtMs);
        turn.published += entries.length;
        const { epoch, seq } = (entries.at(-1) ?? lowest).entry;
        turn.last = { epoch, seq };
        return 'done';
      } catch (error) {
        // Protection: a relay that is denied a topic leaves the entry to others.
        if (lacksRole(error)) {
          noteDenial(parts, lowest, error, turn);
          return 'stop';
        }
        if (isPermanentPublishError(error) && entries.length > 1) return 'split';
        // A failed entry blocks the entries behind it; a dead entry does not.
        restMs = await noteFailure(parts, lowest, error, turn);
        return restMs > 0 ? 'stop' : 'done';
      }
    };
    for (let next = firstPage; !turn.isLeft; next = undefined) {
      const page = await (next ?? readPage(stream));
      const { pending } = page;
      ({ readAtMs } = page);
      const entries = pending.map(({ entry }) => entry);
      if (needed && entries[0] && isAfter(entries[0], needed)) return 0;
      const plan = planRelay(entries, clock.nowMs() + earlyMs);
      turn.isWaiting = plan.kind === 'wait' && entries.length > 0;
      if (plan.kind === 'wait') return plan.restMs;
      for (const { entries, error } of relayRequestsOf(pending))
        if ((await bisect(entries, (part) => attempt(part, error))) === 'stop') return restMs;
      if (pending.length < entriesAtOnce) return 0;
      turn.isLeft = clock.monotonicMs() >= untilMs;
    }
    return 0;
  };

  return async (
    stream: string,
    signal?: AbortSignal,
    needed?: Position,
  ): Promise<RelayTurn | undefined> => {
    // Taking the lease would hold up the relay that may publish the stream.
    if (parts.denials?.hasAny() || parts.headStart?.mayApplyTo(stream)) {
      const [lowest] = await streams.pending(stream, 1);
      if (isDenied(lowest)) return emptyTurn();
      if (lowest && parts.headStart?.appliesTo(lowest.entry)) return undefined;
    }
    const held = await claim(stream);
    if (!held) return undefined;
    const turn = emptyTurn();
    let restMs = 0;
    try {
      restMs = await drain(stream, turn, held, signal, needed);
      return turn;
    } finally {
      // `restMs` is written even if it is 0, because a put keeps omitted fields.
      const freed = (record: RelayLease): RelayLease => ({ ...record, runId: '', restMs });
      await held.lease
        .end(freed, relayLeaseKeepMs)
        .catch(logFailure(log, 'warn', 'stream not freed', { stream }));
    }
  };
}

/** Publishes claimed entries without a stream. `before` has them as they were before the claim. */
export async function publishClaimed(
  parts: TurnParts,
  claimed: readonly PendingEntry[],
  before: readonly PendingEntry[],
  turn: RelayTurn,
): Promise<void> {
  const { streams, publisher, mark } = parts;
  const unclaimed = (pending: PendingEntry) =>
    before.find(({ id }) => id === pending.id) ?? pending;

  const publish = async (entries: typeof claimed, invalid: unknown): Promise<BisectStep> => {
    let messageIds: readonly string[];
    try {
      if (invalid) throw invalid;
      messageIds = await publishRequest(publisher, entries);
    } catch (error) {
      if (entries[0] && lacksRole(error)) {
        noteDenial(parts, unclaimed(entries[0]), error, turn);
        // Undoes the claim, which has counted an attempt and hides the entries from other relays.
        const restore = (pending: PendingEntry) => {
          const { attempts, nextAttemptAtMs } = unclaimed(pending).entry;
          return streams.note(pending, { attempts, nextAttemptAtMs });
        };
        await Promise.all(entries.map(restore));
        return 'done';
      }
      if (isPermanentPublishError(error) && entries.length > 1) return 'split';
      if (!isPermanentPublishError(error) || !entries.some(isTombstone)) {
        await Promise.all(entries.map((pending) => noteFailure(parts, pending, error, turn)));
        return 'done';
      }
      // As in `publishTombstone`: no retry of a dead letter could succeed.
      const fields = { topic: entries[0]?.entry.topic, reason: textOf(error) };
      parts.log.error(fields, 'a number was not given back to its stream');
      messageIds = [];
    }
    // The mark is conditional on the version: an entry that was added again meanwhile still has to
    // be published.
    await mark(entries.map((one, index) => ({ ...one, messageId: messageIds[index] ?? '' })));
    turn.published += entries.length;
    return 'done';
  };

  const places = [...Map.groupBy(claimed, ({ entry }) => destinationOf(entry)).values()];
  const send = ({ entries, error }: RelayRequest) =>
    bisect(entries, (part) => publish(part, error), 'concurrent');
  await Promise.all(places.flatMap(relayRequestsOf).map(send));
}

/**
 * Publishes entries without a stream. A relay claims entries by postponing them for the lease
 * duration, so no separate lease record is needed. A failing entry does not block others.
 * @param isTaken whether this process is publishing an entry already
 * @param fromMs entries that were due earlier may be left out
 */
export async function relayUnordered(
  parts: TurnParts,
  signal: AbortSignal,
  isTaken: (id: string) => boolean,
  fromMs?: number,
): Promise<RelayTurn> {
  const { streams, relayLeaseMs, denials, headStart } = parts;
  const { clock } = parts.system;
  const turn = emptyTurn();
  const untilMs = clock.monotonicMs() + turnMs;
  /** Entries that were locked. They must not hide those behind them. */
  const locked = new Set<string>();
  const accepts = ({ id, entry }: PendingEntry) =>
    !denials?.has(entry.topic) && !headStart?.appliesTo(entry) && !locked.has(id) && !isTaken(id);
  for (let tries = 0; tries < claimTries && !turn.isLeft && !signal.aborted;) {
    const due = await streams.dueUnordered(clock.nowMs(), entriesAtOnce, accepts, fromMs);
    if (due.length === 0) break;
    const claimed = await streams.claimUnordered(due, clock.nowMs() + relayLeaseMs);
    if (!claimed) {
      tries += 1;
      continue;
    }
    for (const { id } of due) locked.add(id);
    for (const { id } of claimed) locked.delete(id);
    await publishClaimed(parts, claimed, due, turn);
    if (due.length < entriesAtOnce) break;
    turn.isLeft = claimed.length > 0 && clock.monotonicMs() >= untilMs;
  }
  return turn;
}

const isTombstone = ({ entry }: PendingEntry): boolean =>
  entry.message?.attributes?.[attribute.tombstone] !== undefined;

/** Entries that are published together, or a single invalid entry with its `error`. */
type RelayRequest = { readonly entries: readonly PendingEntry[]; readonly error?: unknown };

/**
 * Splits pending entries into requests, in order. Validates them, since a stored entry may have
 * invalid data.
 */
function relayRequestsOf(pending: readonly PendingEntry[]): RelayRequest[] {
  const sound: PendingEntry[] = [];
  const requests = () => requestsOf(sound).map((entries) => ({ entries }));
  for (const one of pending) {
    try {
      checkedText(one.entry.topic, 'topic');
      sound.push({ ...one, entry: { ...one.entry, message: checkedMessage(one.entry.message) } });
    } catch (error) {
      const rest = pending.slice(sound.length + 1);
      return [...requests(), { entries: [one], error }, ...relayRequestsOf(rest)];
    }
  }
  return requests();
}

/**
 * Records that this account may not publish to an entry's topic. The entry stays as it is, for a
 * relay that may.
 */
function noteDenial(
  { denials, system, log }: TurnParts,
  { entry }: PendingEntry,
  error: unknown,
  turn: RelayTurn,
): void {
  const fields = { topic: entry.topic, reason: textOf(error) };
  turn.failed += 1;
  turn.error = error;
  if (!denials || denials.has(entry.topic)) return;
  const isFirst = denials.add(entry.topic);
  if (error instanceof HeldError) return;
  const advice = 'if this service uses the topic, grant roles/pubsub.publisher on it';
  if (isFirst)
    log.warn(
      fields,
      `this account may not publish to a topic, and leaves its outbox entries to other relays; ${advice}`,
    );
  if (system.clock.nowMs() - entry.nextAttemptAtMs > ownerlessMs)
    log.error(fields, 'entry not published');
}

/** Logs, stores and counts a publish failure. @returns the entry's back-off, or 0 if it is dead */
async function noteFailure(
  parts: RelayParts & KeepsRejected,
  pending: PendingEntry,
  error: unknown,
  turn: RelayTurn,
): Promise<number> {
  const { streams, system, log } = parts;
  const { entry, id } = pending;
  const { stream, seq, topic } = entry;
  // The claim of an entry without a stream has counted this attempt already.
  const attempts = stream === '' ? entry.attempts : entry.attempts + 1;
  const place = stream === '' ? { topic, entry: id } : { stream, seq };
  const isRefused = isPermanentPublishError(error);
  turn.error = error;
  log.error(
    { ...place, attempts, reason: textOf(error) },
    isRefused ? 'entry can never be published' : 'entry not published',
  );
  const reportFailure = (reason: unknown) => {
    log.error({ topic, reason: textOf(reason) }, 'tombstone not published');
    return false;
  };
  if (isRefused && (await publishTombstoneFor(parts, entry).then(() => true, reportFailure))) {
    await endRejected(parts, pending, textOf(error));
    turn.dead += 1;
    return 0;
  }
  const waitMs = relayBackoffMs(attempts);
  await streams.note(pending, { attempts, nextAttemptAtMs: system.clock.nowMs() + waitMs });
  turn.failed += 1;
  return waitMs;
}
