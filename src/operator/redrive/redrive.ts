import { errorCodeOf, rethrowUnless, textOf } from '../../shared/core/errors.ts';
import { memoized } from '../../shared/core/lazy.ts';
import {
  attribute,
  dataFingerprintOf,
  type FirstPublication,
  fullTopicName,
  type OutgoingMessage,
} from '../../shared/core/message.ts';
import type { Log, PayloadStore, Publisher, RecordStore, System } from '../../shared/core/ports.ts';
import { recordRerun } from '../../shared/dedup/accepted.ts';
import type { DedupRecord } from '../../shared/dedup/decide.ts';
import { createIdempotent } from '../../shared/dedup/idempotent.ts';
import type { Redrive } from '../../shared/dedup/redrive.ts';
import type { DeadLetterRecord } from '../../shared/failures/dead-letters/store.ts';
import {
  type DeadLetterInfo,
  isSubscription,
  ownTopicOf,
  parseDeadLetter,
  withDivertingSource,
} from '../../shared/failures/redrive/parse.ts';
import { consumesSequence } from '../../shared/failures/redrive/reasons.ts';
import {
  restoreMessage,
  whyUnsendable,
  withoutSequence,
} from '../../shared/failures/redrive/restore.ts';
import type { DeadLetterSubscription } from '../../shared/failures/redrive/subscription.ts';
import type { Objection } from './decide-diverted.ts';
import { withFormerId, withFormerPosition, withFormerSequence } from './former.ts';
import { forEachDeadLetter, type Pulled, type RedriveSelection } from './scan.ts';
import { retentionMs, type SendNext } from './send-next.ts';
import { withTaskMessage } from './task-message.ts';

/**
 * The records of dead letters that are also in the store. If one stayed, a retry could run the
 * message again once its key has expired.
 */
export type StoredLetters = {
  /**
   * Locks the dead letter's record, if it has one, against other commands.
   * @returns the reason if locking fails
   */
  hold(info: DeadLetterInfo): Promise<string | undefined>;
  /** The dead letter's record, if it has one. */
  recordOf(info: DeadLetterInfo): DeadLetterRecord | undefined;
  /** Closes or frees the dead letter's record. */
  end(info: DeadLetterInfo, isResolved: boolean): Promise<void>;
};

/** What the consumer of a dead letter knows about its message. */
interface FoundRuns {
  /** The dedup records that would deny the republished message its attempts. */
  readonly recordIds: readonly string[];
  /** Whether a replay has handled the message, in which case a republished copy might run again. */
  readonly isHandled: boolean;
  /** Whether the consumer has handled the message. */
  readonly isDuplicate?: boolean;
  /** Whether another message seems to have finished the key. */
  readonly isConflict: boolean;
  /** Whether the message's stream no longer waits for its sequence number. */
  readonly isPassed?: boolean;
}

export type FindRuns = (info: DeadLetterInfo, stored?: DeadLetterRecord) => Promise<FoundRuns>;

/**
 * Stores a dead letter if a worker can run its stored retry.
 * @returns a function that requests that retry; `undefined` if the message must be published again
 */
export type PlanRetry = (
  info: DeadLetterInfo,
) => Promise<(() => Promise<RedriveOutcome>) | undefined>;

export type RedriveParts = RedriveSelection & {
  readonly store: RecordStore<DedupRecord>;
  readonly publisher: Publisher;
  readonly system: System;
  readonly as: Redrive;
  /** Overrides the message's source topic. */
  readonly topic?: string | undefined;
  readonly dryRun: boolean;
  /**
   * Whether the operator selected dead letters by key or by the reason `attempts`. Like a message
   * id, that lets `keep-old` drop messages that never ran.
   */
  readonly namesUnhandled?: boolean;
  /**
   * The id of the consumer's dedup record for a message, used if the dead letter does not name the
   * record.
   */
  readonly recordOf?: ((info: DeadLetterInfo) => string | undefined) | undefined;
  readonly findRuns?: FindRuns | undefined;
  /**
   * If absent, a message whose sequence number is consumed is republished without a sequence
   * number.
   */
  readonly sendNext?: SendNext;
  /** Opens the store that holds large delayed messages. */
  readonly openPayloads?: () => Promise<PayloadStore>;
  readonly stored?: StoredLetters | undefined;
  readonly planRetry?: PlanRetry | undefined;
  /** The project of a `topic` that is given by its short name. */
  readonly projectId?: string;
  /** Looks for the id of a message whose dead letter has lost that id. */
  readonly findPublication?: (info: DeadLetterInfo) => Promise<FirstPublication | undefined>;
  /** Why the dead letter must stay, if a consumer of the topic may drop its message unhandled. */
  readonly objectionTo?: (info: DeadLetterInfo, topic: string) => Promise<Objection | undefined>;
  /** Called with each visited dead letter and its outcome. */
  readonly report: (info: DeadLetterInfo, outcome: string) => void;
};

export type RedriveCounts = {
  readonly accepted: number;
  /** Dead letters that were dropped in favour of the result under their key. */
  readonly kept: number;
  readonly left: number;
  /** Messages that were dropped although nothing ran under their key; absent if there are none. */
  readonly dropped?: number;
};

/** `isPublished`: the dead letter stays although its message is published. */
type Left = { readonly kind: 'left'; readonly why: string; readonly isPublished?: true };
/** `run`: the message is to run again. `note`: extra information for the operator. */
export type RedriveOutcome =
  | {
      readonly kind: 'run' | 'settled';
      readonly note?: string | undefined;
      /** The subscription that runs it as a stored retry. */
      readonly retryIn?: string;
      /** Its copy stays on the subscription until that retry has succeeded. */
      readonly keepsCopy?: boolean;
    }
  | Left;

const storeTimeoutMs = 10_000;
const conflictNote =
  'but its key has been handled with other data, so it may return as a conflict, which needs another redrive';
const left = (why: string): Left => ({ kind: 'left', why });

/**
 * Resolves dead letters: requests a stored retry, or writes the dedup record and publishes the
 * message, and then acks. Safe to interrupt at any point and run again: a record stores the
 * decision, and a message published twice is deduplicated.
 * @throws STORE_UNAVAILABLE, SERVICE_UNAVAILABLE; unresolved dead letters are nacked
 */
export async function redrive(parts: RedriveParts): Promise<RedriveCounts> {
  const { as, dryRun, report, stored } = parts;
  const decide = as === 'keep-old' ? keepOld(parts) : acceptNew(parts);
  const counts = { accepted: 0, kept: 0, dropped: 0, copies: 0 };
  // Each dead letter is stored before it waits for its turn, so that a concurrent or later redrive
  // finds it although this one holds its copy.
  const prepare = async ({ info }: Pulled) => parts.planRetry?.(info);
  const nacked = await forEachDeadLetter(
    parts,
    async (pulled, retry) => {
      const outcome = await decide({ ...pulled, retry }).catch(async (error: unknown) => {
        await stored?.end(pulled.info, false).catch(() => {});
        throw error;
      });
      await stored?.end(pulled.info, outcome.kind !== 'left');
      report(pulled.info, formatOutcome(outcome, parts));
      const isDecided = outcome.kind !== 'left' && !dryRun;
      if (isDecided || (outcome.kind === 'left' && outcome.isPublished && !dryRun))
        counts[as === 'accept-new' ? 'accepted' : isUnhandled(pulled.info) ? 'dropped' : 'kept'] +=
          1;
      if (!isDecided || !outcome.keepsCopy) return isDecided;
      counts.copies += 1;
      return false;
    },
    prepare,
  );
  const { accepted, kept, dropped, copies } = counts;
  return { accepted, kept, left: nacked - copies, ...(dropped > 0 && { dropped }) };
}

/** Every attempt failed, so there is no earlier result to keep under the key. */
const isUnhandled = ({ reason }: DeadLetterInfo): boolean => reason === 'attempts';

function formatOutcome(outcome: RedriveOutcome, { as, dryRun }: RedriveParts): string {
  if (outcome.kind === 'left')
    return outcome.isPublished
      ? `${dryRun ? 'would be accepted' : 'accepted'}, and also left: ${outcome.why}`
      : `left: ${outcome.why}`;
  const word = as === 'accept-new' ? 'accepted' : 'dropped';
  const note = outcome.note === undefined ? '' : `, ${outcome.note}`;
  const route = outcome.retryIn === undefined ? '' : `, as a retry in ${outcome.retryIn}`;
  return dryRun ? `would be ${word}${route}` : word + route + note;
}

type Decide = (
  pulled: Pulled & {
    /** The dead letter's record, if the caller holds that record itself. */
    readonly letter?: DeadLetterRecord;
    readonly retry?: Awaited<ReturnType<PlanRetry>>;
  },
) => Promise<RedriveOutcome>;

const keepOld =
  (parts: RedriveParts): Decide =>
  async ({ info }) => {
    if (!info.evidence && !isUnhandled(info))
      return left('there is no earlier result to keep; --as accept-new sends it again');
    if (isUnhandled(info) && !parts.namesUnhandled && parts.messageIds.size === 0)
      return left(
        'it was never handled; --as accept-new sends it again, and with --reason attempts, --key or --message-id it is dropped',
      );
    return recordDecision(parts, info);
  };

/** What resolving one dead letter needs. */
export type AcceptParts = Omit<
  RedriveParts,
  keyof RedriveSelection | 'report' | 'namesUnhandled'
> & {
  readonly deadLetters: Pick<DeadLetterSubscription, 'topicOf'>;
};

/**
 * Runs dead letters again, one for each call. Of several contents under one key it accepts
 * only the first.
 */
export function acceptNew(parts: AcceptParts): Decide {
  const accepted = new Map<
    string,
    { readonly fingerprint: string | undefined; readonly pull: number }
  >();
  const topicOf = createTopicOf(parts);
  return async ({ info: pulled, pull, letter, retry }) => {
    const info = retry ? pulled : await withTaskMessage(pulled, parts.openPayloads);
    if (typeof info === 'string') return left(info);
    const unsendable = retry ? undefined : whyUnsendable(info);
    if (unsendable !== undefined) return left(unsendable);
    const fingerprint = info.evidence?.fingerprint;
    const identity = info.documentId ?? `${info.source} ${info.key || info.originId}`;
    const before = accepted.get(identity);
    // Only one payload can be accepted per key, and the arrival order of the dead letters must not
    // decide which.
    if (before && before.fingerprint !== fingerprint)
      return left('another dead letter with this key was accepted just now');
    if (before && before.pull < pull)
      return left('it was sent again just now, and is a dead letter once more');
    if (retry) {
      const requested = await retry();
      if (requested.kind !== 'left') accepted.set(identity, { fingerprint, pull });
      return requested;
    }
    const topic = parts.topic ?? (await topicOf(info));
    if (typeof topic !== 'string') return topic;
    const objection = await parts.objectionTo?.(info, topic);
    if (objection && !objection.publishes) return left(objection.why);
    const verdict = await recordDecision(parts, info, letter);
    if (verdict.kind === 'left') return verdict;
    accepted.set(identity, { fingerprint, pull });
    if (verdict.kind !== 'run') return verdict;
    const sent = await asStored(parts, info, verdict.isPassed);
    const outcome = parts.dryRun ? verdict : await republish(parts, sent, topic, topicOf);
    if (outcome.kind !== 'run') return outcome;
    if (objection) return { ...left(objection.why), isPublished: true };
    const notes = new Set([outcome.note ?? [], verdict.note ?? []].flat());
    return { kind: 'run', note: [...notes].join(', ') || undefined };
  };
}

/**
 * Pub/Sub's dead-letter policy can forward a duplicate of a message that its stream has given up.
 * The redrive of that duplicate closes the stored dead letter, so it needs a new sequence number
 * too, unless a replay or a new epoch makes the stream wait for the old number.
 */
async function asStored(
  { stored }: AcceptParts,
  info: DeadLetterInfo,
  isPassed: boolean | undefined,
): Promise<DeadLetterInfo> {
  const record = stored?.recordOf(info);
  if (info.reason !== 'deliveries' || record?.state !== 'dead') return info;
  if (!info.sequenceRef || !consumesSequence(record.reason)) return info;
  if (isPassed) return { ...info, isSequenceConsumed: true };
  // A cancelled replay drops the duplicate, so only the run of the message closes the dead letter.
  await stored?.end(info, false);
  return info;
}

type TopicOf = (info: DeadLetterInfo) => Promise<string | Left>;

/** The topic that a message came from. Looks up each subscription once. */
function createTopicOf({ deadLetters }: AcceptParts): TopicOf {
  const unknown = (why: string) => left(`its topic is not known, so name one with --topic: ${why}`);
  const lookUp = memoized((source: string) =>
    deadLetters.topicOf(source).catch((error: unknown) => unknown(textOf(error))),
  );
  return async (info) =>
    ownTopicOf(info) ??
    (isSubscription(info.source)
      ? lookUp(info.source)
      : unknown('the dead letter does not name its source'));
}

/** Whether a message returns to the topic from which its subscription received it. */
async function relationToSource(
  { projectId = '' }: AcceptParts,
  info: DeadLetterInfo,
  topic: string,
  topicOf: TopicOf,
): Promise<'sameTopic' | 'otherTopic' | 'unknown'> {
  if (!isSubscription(info.source)) return 'otherTopic';
  const source = await topicOf(info);
  if (typeof source !== 'string') return 'unknown';
  return source === topic || source === fullTopicName(topic, projectId)
    ? 'sameTopic'
    : 'otherTopic';
}

/**
 * Republishes a message, with the next sequence number of its stream if its old sequence number is
 * consumed.
 */
async function republish(
  parts: AcceptParts,
  info: DeadLetterInfo,
  topic: string,
  topicOf: TopicOf,
): Promise<RedriveOutcome> {
  const { publisher, sendNext } = parts;
  const restored =
    info.reason === 'tooOld' ? await withAcceptedAt(parts, info) : restoreMessage(info);
  if (!restored) return left('another redrive is in progress');
  const sourced = withDivertingSource(info);
  const relation = await relationToSource(parts, sourced, topic, topicOf);
  const message =
    relation === 'otherTopic'
      ? restored
      : withFormerId(restored, {
          ...sourced,
          publication: sourced.publication ?? (await parts.findPublication?.(info)),
        });
  // If its subscription is gone, a successor must be free to run a message that its stream has passed.
  const hasSource = relation === 'sameTopic';
  const stream = message.attributes[attribute.stream] ?? '';
  const { isSequenceConsumed } = info;
  let note: string | undefined;
  if (isSequenceConsumed && stream !== '' && sendNext) {
    const again = hasSource ? withFormerSequence(message, info) : message;
    const next = await sendNext({
      message: withoutSequence(again),
      stream,
      deadLetterId: onceIdOf(info),
      topic,
    });
    if (next.kind === 'refused') return left(next.why);
    if (next.kind === 'sent')
      return { kind: 'run', note: `as sequence number ${next.sequence} of stream ${stream}` };
    note = `without its sequence number: ${next.why}`;
  }
  const unnumbered = () =>
    hasSource ? withFormerPosition(withoutSequence(message), info) : withoutSequence(message);
  try {
    await publisher.publish(topic, [isSequenceConsumed ? unnumbered() : message]);
  } catch (error) {
    rethrowUnless(error, 'REFUSED');
    return left(textOf(error));
  }
  return { kind: 'run', note };
}

const onceIdOf = ({ deadLetter }: DeadLetterInfo): string =>
  deadLetter.onceId ?? deadLetter.messageId;

const silent: Log = { debug() {}, info() {}, warn() {}, error() {} };

/**
 * The message with its acceptance time, which is the time of the dead letter's first redrive. With
 * a later time, a second copy could run after its dedup document has forgotten the first copy.
 * `undefined`: a concurrent redrive is about to set the time.
 */
async function withAcceptedAt(
  { store, system }: AcceptParts,
  info: DeadLetterInfo,
): Promise<OutgoingMessage | undefined> {
  const once = createIdempotent({
    consumer: 'ptk-redrive',
    store,
    system,
    log: silent,
    options: { ttlSeconds: retentionMs / 1_000 },
  });
  const { attributes, ...message } = restoreMessage(info);
  try {
    const key = `${info.source} ${onceIdOf(info)}`;
    const acceptedAt = await once(key, async () => new Date(system.clock.nowMs()).toISOString());
    return { ...message, attributes: { ...attributes, [attribute.acceptedAt]: acceptedAt } };
  } catch (error) {
    if (errorCodeOf(error) !== 'IN_PROGRESS' && errorCodeOf(error) !== 'LEASE_LOST') throw error;
    return undefined;
  }
}

/** Writes the operator's decision, unless the records already reflect it. */
async function recordDecision(
  parts: AcceptParts,
  info: DeadLetterInfo,
  letter?: DeadLetterRecord,
): Promise<RedriveOutcome & { readonly isPassed?: boolean | undefined }> {
  const { as, dryRun, recordOf, findRuns, stored } = parts;
  const taken = dryRun ? undefined : await stored?.hold(info);
  if (taken !== undefined) return left(taken);
  try {
    const runs =
      as === 'accept-new' ? await findRuns?.(info, letter ?? stored?.recordOf(info)) : undefined;
    // A redrive does not publish a message that a replay has handled.
    if (runs?.isHandled) return { kind: 'settled', note: 'but not sent: a replay has handled it' };
    const latest = as === 'accept-new' ? asLatest(info, stored?.recordOf(info)) : info;
    if (latest.documentId !== undefined)
      return await writeDecision(parts, latest, latest.documentId);
    if (as === 'keep-old') return { kind: 'settled' };
    // Protection: a redrive finds the dedup record without being told the consumer.
    for (const id of new Set([runs?.recordIds ?? [], recordOf?.(info) ?? []].flat())) {
      const outcome = await writeDecision(parts, info, id);
      if (outcome.kind === 'left') return outcome;
    }
    const note = runs?.isConflict ? conflictNote : undefined;
    return { kind: 'run', note, isPassed: runs?.isPassed };
  } catch (error) {
    rethrowUnless(error, 'RECORD_UNREADABLE');
    return left(textOf(error));
  }
}

/** A copy may be from an earlier failure of a message that has become a conflict since. */
function asLatest(info: DeadLetterInfo, record: DeadLetterRecord | undefined): DeadLetterInfo {
  if (record?.reason !== 'conflict' || info.reason === 'conflict') return info;
  const { message } = info.deadLetter;
  const attributes = {
    ...message.attributes,
    [attribute.deadReason]: record.reason,
    [attribute.deadDetail]: record.detail,
  };
  return parseDeadLetter({ ...info.deadLetter, message: { ...message, attributes } });
}

async function writeDecision(
  { store, system, as, dryRun }: AcceptParts,
  { reason, evidence, deadLetter }: DeadLetterInfo,
  documentId: string,
): Promise<RedriveOutcome> {
  const decision = await recordRerun(
    { store, system, storeTimeoutMs },
    documentId,
    { reason, content: evidence, stored: evidence?.stored },
    { as, dryRun, content: { fingerprint: dataFingerprintOf(deadLetter.message) } },
  );
  switch (decision.kind) {
    case 'publish':
      return { kind: 'run' };
    case 'settled':
      return decision;
    case 'busy':
      return left(
        `busy, a run holds the key for up to ${Math.ceil(decision.retryAfterMs / 1000)} s`,
      );
    case 'unreadable':
      return left(`its dedup record is unreadable: ${decision.found}`);
  }
}
