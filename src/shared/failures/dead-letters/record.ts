import { type DeadLetter, failureOfVerdict } from '../../core/delivery.ts';
import { type Failure, unlessUnreadable } from '../../core/errors.ts';
import { keyOrIdOf, type Message, validSequenceRefOf } from '../../core/message.ts';
import { refuseUnreadable, settledGet, settledPut, versionOrAbsent } from '../../core/records.ts';
import { lastFailureOf } from '../../dedup/record.ts';
import {
  deadLetterIdOf,
  decideRecord,
  isHandled,
  mayPrecedeRetry,
  type NewDeadLetter,
  reasonsOfCommands,
  storedDetail,
} from './decide.ts';
import { bodyIdOf, unattachedKeepMs } from './decide-body.ts';
import { isHandledMeanwhile } from './decide-handled.ts';
import { cursorOf, type Keyed, readLaterRuns, readRun } from './later-runs.ts';
import { removeUnattached, storeMessage } from './messages.ts';
import type { DeadLetterParts } from './parts.ts';
import type { DeadLetterRecord, RetryOwner } from './store.ts';

/**
 * Writes the record of a dead letter; a second call for the same message writes the same record.
 * `topic` is the full name of the topic that gets a copy, or empty.
 * @param isRemoved asked if an operator has closed an earlier dead letter of the message
 * @returns whether the message was not a dead letter before; `removed` if it must not become one
 * @throws STORE_UNAVAILABLE, RECORD_UNREADABLE
 */
export async function recordDeadLetter(
  parts: DeadLetterParts,
  owner: RetryOwner,
  message: Message,
  verdict: DeadLetter,
  { keepMs, topic }: { readonly keepMs: number; readonly topic: string },
  isRemoved?: (message: Message) => Promise<boolean>,
): Promise<boolean | 'removed'> {
  const { system, payloads } = parts;
  const id = deadLetterIdOf(owner, message);
  const key = verdict.key ?? keyOrIdOf(message);
  const { stream = '', epoch = 0, sequence: seq = 0 } = validSequenceRefOf(message) ?? {};
  const identity = { ...owner, key, stream, epoch, seq };
  const history = await historyOf(parts, identity, message, verdict);
  const deadAtMs = system.clock.nowMs();
  let current = await settledGet(parts, id);
  if (current?.record.state === 'closed' && (await isRemoved?.(message))) return 'removed';
  const opId = system.randomId();
  const letter: NewDeadLetter = {
    ...identity,
    keepMs,
    topic,
    imported: false,
    ...history,
    opId,
    reason: verdict.reason,
    detail: storedDetail(verdict.detail),
    deadAtMs,
    message: await storeMessage(payloads, bodyIdOf('dead', id, opId), message),
  };
  const leave = () => removeUnattached(payloads, letter.message, current?.record).then(() => false);
  for (;;) {
    if (current) refuseUnreadable(current.record, `the dead letter ${id}`);
    // Protection: a skipped message that has been handled does not become a dead letter again.
    if (await isCopyOfHandled(parts, letter, message, current?.record)) return leave();
    if (mayPrecedeRetry(current, letter.reason) && isHandled(await readRun(parts, letter), message))
      return leave();
    const write = decideRecord(current, letter);
    if (!write) return leave();
    const put = await settledPut(parts, id, write, versionOrAbsent(current), keepMs);
    if (put.kind === 'applied') return current?.record.state !== 'dead';
    ({ current } = put);
    // The write may have been applied unseen, and a later one may have deleted its body.
    const { payload } = letter.message ?? {};
    if (payload && payload.id !== current?.record.message?.payload?.id)
      await payloads.put(payload, message.data, unattachedKeepMs);
  }
}

/**
 * A cursor keeps a sequence number as skipped after a retry or redrive has handled its message, in
 * any round. So a worker checks each copy that arrives later. It also checks a conflict that an
 * operator may have accepted since the verdict.
 */
const isCopyOfHandled = async (
  parts: DeadLetterParts,
  letter: NewDeadLetter,
  message: Message,
  before: DeadLetterRecord | undefined,
) =>
  parts.rules !== undefined &&
  (reasonsOfCommands.includes(letter.reason) ||
    (letter.reason === 'conflict' && (before?.retries ?? 0) > 0)) &&
  isHandledMeanwhile(await readLaterRuns(parts, { ...letter, round: 0 }, message));

type History = Pick<DeadLetterRecord, 'round' | 'attempts' | 'failure'>;
type Identity = Pick<DeadLetterRecord, 'consumer' | 'key' | 'stream' | 'epoch' | 'seq'>;

/** What the consumer's cursor and dedup record say about the earlier runs of a message. */
async function historyOf(
  parts: DeadLetterParts,
  identity: Identity,
  message: Message,
  verdict: DeadLetter,
): Promise<History> {
  if (identity.consumer === '') return { round: 0, attempts: verdict.attempts ?? 1, failure: null };
  const cursor = await cursorOf(parts, identity, message).catch(unlessUnreadable);
  const round = cursor?.round ?? 0;
  const inStream =
    cursor?.epoch === identity.epoch && cursor.last + 1 === identity.seq ? cursor.attempts : 0;
  const runs = await runsOf(parts, { ...identity, round });
  return {
    round,
    attempts: verdict.attempts ?? Math.max(runs?.attempts ?? 0, inStream),
    failure: failureOfVerdict(verdict) ?? runs?.failure ?? null,
  };
}

/**
 * The runs under a key that is not done; the record of a finished key describes another message.
 * @throws STORE_UNAVAILABLE
 */
export async function runsOf(
  parts: DeadLetterParts,
  keyed: Keyed,
): Promise<{ attempts: number; failure?: Failure } | undefined> {
  const { record } = (await readRun(parts, keyed)) ?? {};
  if (!record || record.state === 'done') return undefined;
  const [{ attempts }, last] = [record, lastFailureOf(record)];
  if (!last) return { attempts };
  const { failedAtMs: _, ...failure } = last;
  return { attempts, failure };
}
