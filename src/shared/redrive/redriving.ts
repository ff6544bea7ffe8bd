import { errorCodeOf, textOf } from '../core/errors.ts';
import { attribute, type OutgoingMessage } from '../core/message.ts';
import type { Log, PayloadStore, Publisher, RecordStore, System } from '../core/ports.ts';
import { settledGet, settledPut } from '../core/records.ts';
import type { DedupRecord } from '../dedup/decide.ts';
import { createIdempotent } from '../dedup/idempotent.ts';
import { decideRedrive, decideResend, type Redrive } from '../dedup/redrive.ts';
import { type Case, isSubscription, ownTopicOf } from './case.ts';
import type { SendNext } from './next-number.ts';
import { type Asked, eachLetter, type Pulled } from './pulled.ts';
import { emptiness, revived, withoutNumber } from './revived.ts';
import { withItsMessage } from './task-letter.ts';

export type RedriveParts = Asked & {
  readonly store: RecordStore<DedupRecord>;
  readonly publisher: Publisher;
  readonly system: System;
  readonly as: Redrive;
  /** Instead of the topic that the message came from. */
  readonly topic?: string | undefined;
  readonly dryRun: boolean;
  /** Under which record the consumer of a message keeps it, where its letter does not say so. */
  readonly recordOf?: ((found: Case) => string | undefined) | undefined;
  /** Without it a message whose number is over runs without one. */
  readonly sendNext?: SendNext;
  /** Where large delayed messages are kept. */
  readonly openPayloads?: () => Promise<PayloadStore>;
  /** Called with each letter that is looked at. */
  readonly tell: (found: Case, fate: string) => void;
};

export type Redriven = { readonly accepted: number; readonly kept: number; readonly left: number };

type Left = { readonly kind: 'left'; readonly why: string };
/** `how`: what an operator should know of it. */
type Fate = { readonly kind: 'decided'; readonly how?: string } | Left;
type Judged = { readonly kind: 'run' | 'settled' } | Left;

const storeTimeoutMs = 10_000;
const left = (why: string): Left => ({ kind: 'left', why });

/**
 * Decides dead letters: record, then message, then ack. Ended anywhere and run again it does the same once: the record knows what was decided, and a
 * message that is published twice is a duplicate of itself.
 * @throws STORE_UNAVAILABLE, SERVICE_UNAVAILABLE; what was not decided is given back
 */
export async function redrive(parts: RedriveParts): Promise<Redriven> {
  const { as, dryRun, tell } = parts;
  const fateOf = as === 'keep-old' ? keeping(parts) : accepting(parts);
  let decided = 0;
  const givenBack = await eachLetter(parts, async (pulled) => {
    const fate = await fateOf(pulled);
    tell(pulled.found, told(fate, parts));
    const isDecided = fate.kind === 'decided' && !dryRun;
    if (isDecided) decided += 1;
    return isDecided;
  });
  return { accepted: as === 'accept-new' ? decided : 0, kept: as === 'keep-old' ? decided : 0, left: givenBack };
}

function told(fate: Fate, { as, dryRun }: RedriveParts): string {
  if (fate.kind === 'left') return `left: ${fate.why}`;
  const word = as === 'accept-new' ? 'accepted' : 'kept';
  const how = fate.how === undefined ? '' : `, ${fate.how}`;
  return dryRun ? `would be ${word}` : word + how;
}

type Decide = (pulled: Pulled) => Promise<Fate>;

const keeping =
  (parts: RedriveParts): Decide =>
  async ({ found }) => {
    if (!found.evidence) return left('nothing is stored in its place; --as accept-new sends it again');
    const judged = await judge(parts, found);
    return judged.kind === 'left' ? judged : { kind: 'decided' };
  };

function accepting(parts: RedriveParts): Decide {
  const accepted = new Map<string, { readonly fingerprint: string | undefined; readonly pull: number }>();
  const topicOf = createTopicOf(parts);
  return async ({ found: pulled, pull }) => {
    const found = await withItsMessage(pulled, parts.openPayloads);
    if (typeof found === 'string') return left(found);
    const empty = emptiness(found);
    if (empty !== undefined) return left(empty);
    const fingerprint = found.evidence?.fingerprint;
    const same = found.documentId ?? `${found.source} ${found.key || found.originId}`;
    const before = accepted.get(same);
    // Of two contents under a key one is to stand; which one is not for the order of the letters to say.
    if (before && before.fingerprint !== fingerprint) return left('another letter with this key was accepted just now');
    if (before && before.pull < pull) return left('it was sent again just now, and is a dead letter once more');
    const topic = await topicOf(found);
    if (typeof topic !== 'string') return topic;
    const judged = await judge(parts, found);
    if (judged.kind === 'left') return judged;
    accepted.set(same, { fingerprint, pull });
    return judged.kind === 'run' && !parts.dryRun ? await sent(parts, found, topic) : { kind: 'decided' };
  };
}

/** Asks once for each subscription. */
function createTopicOf({ letters, topic }: RedriveParts): (found: Case) => Promise<string | Left> {
  const known = new Map<string, Promise<string | Left>>();
  const unknown = (why: string) => left(`its topic is not known, so name one with --topic: ${why}`);
  return async (found) => {
    const { source } = found;
    const named = topic ?? ownTopicOf(found);
    if (named !== undefined) return named;
    if (!isSubscription(source)) return unknown('nothing says where it came from');
    const asking = known.get(source) ?? letters.topicOf(source).catch((error: unknown) => unknown(textOf(error)));
    known.set(source, asking);
    return asking;
  };
}

/** Publishes a message again: in its stream, as the next one, where the number that it had is over. */
async function sent(parts: RedriveParts, found: Case, topic: string): Promise<Fate> {
  const { publisher, sendNext } = parts;
  const message = found.reason === 'tooOld' ? await acceptedNow(parts, found) : revived(found);
  if (!message) return left('another redrive is at it');
  const stream = message.attributes[attribute.stream] ?? '';
  const { isNumberOver } = found;
  let how: string | undefined;
  if (isNumberOver && stream !== '' && sendNext) {
    const next = await sendNext({ message: withoutNumber(message), stream, letterId: found.letter.messageId, topic });
    if (next.kind === 'refused') return left(next.why);
    if (next.kind === 'sent') return { kind: 'decided', how: `as number ${next.sequence} of stream ${next.stream}` };
    how = `without its number: ${next.why}`;
  }
  try {
    await publisher.publish(topic, [isNumberOver ? withoutNumber(message) : message]);
  } catch (error) {
    if (errorCodeOf(error) !== 'REFUSED') throw error;
    return left(textOf(error));
  }
  return { kind: 'decided', ...(how !== undefined && { how }) };
}

const silent: Log = { debug() {}, info() {}, warn() {}, error() {} };
/** Longer than a letter lies, which may be 31 days. */
const ttlSeconds = 40 * 86_400;

/**
 * The message with the instant at which it was accepted, which is that of the letter's first redrive: with a later one a second copy could run once its
 * document has forgotten the first. `undefined`: somebody else is about to say which.
 */
async function acceptedNow({ store, system }: RedriveParts, found: Case): Promise<OutgoingMessage | undefined> {
  const once = createIdempotent({ consumer: 'ptk-redrive', store, system, log: silent, options: { ttlSeconds } });
  const { attributes, ...message } = revived(found);
  try {
    const key = `${found.source} ${found.letter.messageId}`;
    const instant = await once(key, async () => new Date(system.clock.nowMs()).toISOString());
    return { ...message, attributes: { ...attributes, [attribute.acceptedAt]: instant } };
  } catch (error) {
    if (errorCodeOf(error) !== 'IN_PROGRESS' && errorCodeOf(error) !== 'LEASE_LOST') throw error;
    return undefined;
  }
}

/** Writes the operator's decision, unless the record shows it already. */
async function judge({ store, system, as, dryRun, recordOf }: RedriveParts, found: Case): Promise<Judged> {
  const { evidence } = found;
  const parts = { store, system, storeTimeoutMs };
  const documentId = found.documentId ?? recordOf?.(found);
  if (documentId === undefined) return { kind: 'run' };
  try {
    for (;;) {
      const current = await settledGet(parts, documentId);
      const runId = system.randomId();
      const decision = evidence ? decideRedrive(current, { fingerprint: evidence.fingerprint, runId, as }) : decideResend(current, runId);
      switch (decision.kind) {
        case 'publish':
          return { kind: 'run' };
        case 'settled':
          return decision;
        case 'busy':
          return left(`busy, a run holds the key for up to ${Math.ceil(decision.retryAfterMs / 1000)} s`);
        case 'unreadable':
          return left(`its record is of ${decision.found}`);
      }
      const judged: Judged = { kind: decision.runs ? 'run' : 'settled' };
      if (dryRun) return judged;
      const put = await settledPut(parts, documentId, decision.write, current?.version ?? 'absent', decision.write.ttlMs);
      if (put.kind === 'applied') return judged;
    }
  } catch (error) {
    if (errorCodeOf(error) !== 'RECORD_UNREADABLE') throw error;
    return left(textOf(error));
  }
}
