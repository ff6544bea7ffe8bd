import { instantOf } from '../shared/core/due.ts';
import { malformed } from '../shared/core/errors.ts';
import { fittingKey, fullTopicName } from '../shared/core/message.ts';
import type { Unnumbered } from '../shared/outbox/decide.ts';
import { keyed, plain, type SequencedDraft, sequenced } from '../shared/outbox/outbox.ts';
import type { Context } from './context.ts';
import { draftOf, type Outgoing } from './message.ts';

/** When a message is due. `name` is the member that says so, for errors. */
export type Delay = {
  readonly id: string;
  readonly when: { readonly inMs: number } | { readonly at: Date | string | number };
  readonly name: string;
};
/** `draft` is the message as it was given, with its key. */
export type Prepared = { readonly draft: SequencedDraft; readonly unnumbered: Unnumbered; readonly delay: Delay | undefined };

/** Validates and copies a message. @throws MALFORMED_MESSAGE, MESSAGE_TOO_LARGE before anything is sent */
export function prepared(
  context: Pick<Context<unknown>, 'config' | 'system'>,
  topic: string,
  given: Outgoing,
  needsKey: boolean,
): Prepared {
  const { system } = context;
  const { projectId, numbering: mode } = context.config;
  const draft = { ...draftOf(given), topic: fullTopicName(topic, projectId) };
  if (needsKey) keyed(draft);
  const { stream } = given;
  // A delayed message gets a new sequence number each time that it is published.
  const rules = { system, ...(!isDelayed(given) && { mode }) };
  const unnumbered = stream === undefined ? plain(draft, rules) : sequenced({ ...draft, stream }, rules);
  const keyedDraft = { ...draft, stream: stream ?? '', key: unnumbered.key };
  const delay = isDelayed(given) ? delayOf(given, topic, unnumbered.key) : undefined;
  if (!delay) return { draft: keyedDraft, unnumbered, delay };
  // The ledger uses the store's clock. This due time is for a consumer that waits for the sequence number.
  const dueAtMs = instantOf(delay.when, system.clock.nowMs(), delay.name);
  return { draft: keyedDraft, unnumbered: { ...unnumbered, dueAtMs }, delay };
}

const isDelayed = ({ id, delayMs, deliverAt }: Outgoing): boolean => id !== undefined || delayMs !== undefined || deliverAt !== undefined;

function delayOf({ id, delayMs, deliverAt }: Outgoing, topic: string, key: string): Delay {
  if (delayMs !== undefined && deliverAt !== undefined) throw malformed('delayMs and deliverAt are both set');
  // One ledger entry for a key, however often its publisher retries.
  const own = id ?? fittingKey(`${topic}/${key}`);
  if (deliverAt !== undefined)
    return { id: own, when: { at: deliverAt instanceof Date ? new Date(deliverAt) : deliverAt }, name: 'deliverAt' };
  if (delayMs !== undefined && !(typeof delayMs === 'number' && delayMs >= 0))
    throw malformed(`delayMs is ${JSON.stringify(String(delayMs).slice(0, 40))}; it must be a number of ms from 0`);
  return { id: own, when: { inMs: delayMs ?? 0 }, name: 'delayMs' };
}
