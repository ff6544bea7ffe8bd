import { verdictOfError } from '../core/delivery.ts';
import { ToolkitError } from '../core/errors.ts';
import { publishTombstone, tombstoneFor, withSource } from '../core/forwarded-messages.ts';
import { attribute, type OutgoingMessage } from '../core/message.ts';
import { sizeOf } from '../core/message-limits.ts';
import type { Log, Publisher, System } from '../core/ports.ts';
import { withTimeout } from '../core/time.ts';
import { type Entry, relayBackoffMs } from './decide.ts';
import type { Mark, StreamStore } from './store.ts';

/**
 * A commit holds 500 writes in older clients and 10 MiB in all (`docs/internals/facts.md` B.8); a
 * publish request 1,000 messages and 10 MB.
 */
export const requestLimits = { items: 400, bytes: 8 * 1024 * 1024 } as const;

/** How many leading items fit in one commit and one publish request; at least one. */
export function countThatFits<T>(
  items: readonly T[],
  messageOf: (item: T) => OutgoingMessage | null,
  mostBytes: number = requestLimits.bytes,
): number {
  let bytes = 0;
  const end = items.findIndex((item, index) => {
    const message = messageOf(item);
    bytes += message ? sizeOf(message) : 0;
    return index === requestLimits.items || (index > 0 && bytes > mostBytes);
  });
  return end === -1 ? items.length : end;
}

/** The fields of an entry that are needed to publish it. */
type Publishable = Pick<Entry, 'topic' | 'message'>;

/**
 * An entry's topic and ordering key. Only messages that agree in both share a request, because
 * Pub/Sub refuses a request with two ordering keys.
 */
export const destinationOf = ({ topic, message }: Publishable): string =>
  `${topic} ${message?.orderingKey ?? ''}`;

/**
 * Splits entries into requests, preserving order. Adjacent entries with the same topic and ordering
 * key share a request if they fit.
 */
export function requestsOf<E extends { readonly entry: Publishable }>(
  entries: readonly E[],
): E[][] {
  const requests: E[][] = [];
  for (let rest = entries; rest[0]; rest = rest.slice(requests.at(-1)?.length)) {
    const place = destinationOf(rest[0].entry);
    const other = rest.findIndex(({ entry }) => destinationOf(entry) !== place);
    const alike = other === -1 ? rest : rest.slice(0, other);
    const count = countThatFits(alike, ({ entry }) => entry.message);
    requests.push(alike.slice(0, count));
  }
  return requests;
}

/** Publishes one request of `requestsOf`. */
export function publishRequest(
  publisher: Publisher,
  request: readonly { readonly entry: Publishable }[],
): Promise<readonly string[]> {
  const messages = request.flatMap(({ entry }) => entry.message ?? []);
  return publisher.publish(request[0]?.entry.topic ?? '', messages);
}

/** The relay's publish timeout, which is longer than the client's own retries. */
const answerMs = 20_000;
/**
 * After this long without a response, a topic counts as unresponsive, and a busy stream no longer
 * delays the others.
 */
export const slowMs = 2_000;

/**
 * A publisher for relays. An unresponsive topic gets one request at a time, with exponential
 * back-off, so it cannot block other topics.
 */
export function publisherWithTopicBackOff(
  publisher: Publisher,
  { clock }: Pick<System, 'clock'>,
): Publisher {
  const silent = new Map<string, { readonly failures: number; readonly untilMs: number }>();
  return {
    async publish(topic, messages) {
      const { failures, untilMs } = silent.get(topic) ?? { failures: 0, untilMs: 0 };
      const sentAtMs = clock.monotonicMs();
      if (failures > 0 && sentAtMs < untilMs)
        throw new ToolkitError(
          'SERVICE_UNAVAILABLE',
          `topic ${topic} is not responding; publishing is retried later`,
        );
      const rest = (restMs: number) =>
        silent.set(topic, { failures: failures + 1, untilMs: clock.monotonicMs() + restMs });
      if (failures > 0) rest(answerMs);
      const cancel = clock.after(slowMs, () => rest(answerMs));
      try {
        const messageIds = await withTimeout(
          clock,
          answerMs,
          `topic ${topic}`,
          publisher.publish(topic, messages),
          'SERVICE_UNAVAILABLE',
        );
        silent.delete(topic);
        return messageIds;
      } catch (error) {
        // A quick error shows that the topic is responsive.
        if (clock.monotonicMs() - sentAtMs < slowMs) silent.delete(topic);
        else rest(relayBackoffMs(failures + 1));
        throw error;
      } finally {
        cancel();
      }
    },
  };
}

/** Whether a publish error is permanent. */
export const isPermanentPublishError = (error: unknown): boolean =>
  verdictOfError(error).kind === 'deadLetter';

/**
 * The tombstone for a rejected entry; `undefined` if its sequence number is internal, so no
 * consumer waits for it.
 */
export function tombstoneOfEntry({
  stream,
  epoch,
  seq: sequence,
  key,
  message,
}: Entry): OutgoingMessage | undefined {
  const attributes: unknown = message?.attributes;
  const isPlain =
    typeof attributes === 'object' && attributes !== null && !(attribute.sequence in attributes);
  return stream === '' || isPlain
    ? undefined
    : tombstoneFor(
        key,
        withSource({ stream, epoch, sequence }, attributes),
        'refused',
        message?.attributes,
      );
}

/** Publishes the tombstone for a rejected entry, if it needs one. @throws SERVICE_UNAVAILABLE */
export async function publishTombstoneFor(
  parts: { readonly publisher: Publisher; readonly log: Log },
  entry: Entry,
): Promise<void> {
  const tombstone = tombstoneOfEntry(entry);
  if (tombstone) await publishTombstone(parts, entry.topic, tombstone);
}

/**
 * The maximum number of concurrent mark commits. Further marks are batched into the next commit.
 */
const commitsAtOnce = 4;

/**
 * Marks entries as published. The marks of all streams share commits, which saves one call per
 * stream. After STORE_UNAVAILABLE, a relay will publish copies.
 */
export function createMarker(streams: StreamStore, keepMs: number) {
  const waiting: (PromiseWithResolvers<void> & { readonly marks: readonly Mark[] })[] = [];
  let commits = 0;

  /**
   * Takes the waiting calls whose marks fit into one commit, and always at least one call. A body
   * that an entry keeps counts towards the commit's size.
   */
  const nextCalls = () => {
    const marks: Mark[] = [];
    const end = waiting.findIndex((call, index) => {
      marks.push(...call.marks);
      return (
        index > 0 &&
        countThatFits(marks, ({ entry }) => (entry.keepBody ? entry.message : null)) < marks.length
      );
    });
    return waiting.splice(0, end === -1 ? waiting.length : end);
  };

  const commitAll = async () => {
    commits += 1;
    while (waiting.length > 0) {
      const calls = nextCalls();
      const marks = calls.flatMap((call) => call.marks);
      try {
        await streams.markPublished(marks, keepMs);
        for (const { resolve } of calls) resolve();
      } catch (error) {
        for (const { reject } of calls) reject(error);
      }
    }
    commits -= 1;
  };

  return (marks: readonly Mark[]): Promise<void> => {
    const call = { ...Promise.withResolvers<void>(), marks };
    waiting.push(call);
    if (commits < commitsAtOnce) void commitAll();
    return call.promise;
  };
}
