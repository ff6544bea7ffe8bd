import { unlessUnreadable } from '../../shared/core/errors.ts';
import { checkedKey } from '../../shared/core/message.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { isSameTopic, streamOfTopic } from '../../shared/outbox/decide.ts';
import { isOwnConsumer, longestUnswept } from '../names/read-consumers.ts';
import type { MessageOptions } from './read-message.ts';
import { type ListedStream, readListedStream, readUnconsumed } from './read-stream-messages.ts';
import { beginReading, type Reading } from './reading.ts';
import type { Sources } from './sources.ts';

/** What is stored about a stream, for all its consumers. */
export type StreamHistory = NonNullable<Awaited<ReturnType<typeof readStreamHistory>>['found']>;

/** What one consumer's list usually takes at most. */
const listReads = 90;
const mostOtherNames = 10;

/**
 * Looks up a name as a stream. The cost depends on the consumers and on `reads`, and not on what
 * else is stored.
 * @throws MALFORMED_MESSAGE for an invalid name; STORE_UNAVAILABLE
 */
export async function readStreamHistory(
  sources: Sources,
  name: string,
  { consumer: only, reads = 5_000 }: MessageOptions = {},
) {
  const reading = beginReading(sources);
  const stream = await findStream(reading, checkedKey(name, 'the key'), only, reads);
  if (!stream) return { found: undefined, ...reading.summary() };
  const { numbering, positions, hasMoreConsumers } = stream;
  const consumers: ListedStream[] = [];
  const unchecked: (typeof positions)[number][] = [];
  const isAffordable = () => consumers.length === 0 || reading.summary().reads + listReads <= reads;
  const list = async (consumer: string, orderedAs: string) => {
    const listed = await readListedStream(sources, consumer, orderedAs).catch(unlessUnreadable);
    reading.countReads(listed?.reads ?? 1);
    if (listed) consumers.push(listed);
    return listed;
  };
  for (const position of positions) {
    const listed = isAffordable() ? await list(position.consumer, stream.name) : undefined;
    if (!listed) unchecked.push(position);
    for (const origin of listed?.diagnosis.furtherOrigins ?? [])
      if (isAffordable()) await list(position.consumer, origin);
  }
  const published = publishedNameOf(stream.name);
  const found = {
    stream: stream.name,
    /** The publisher's counter; `undefined` if it is not in this database. */
    numbering,
    /** The names that the stream has on further topics. */
    otherNames: numbering ? await otherNamesOf(reading, published) : [],
    /** One for each consumer and origin. */
    consumers,
    /** The latest messages, if it has no consumer. Empty if only one consumer was looked for. */
    unconsumed:
      numbering && positions.length === 0 && only === undefined
        ? await readUnconsumed(reading, published, numbering)
        : [],
    /** The consumers for which the reads did not suffice, with their last sequence numbers. */
    unchecked,
    /** There may be consumers that were not found. */
    hasMoreConsumers,
  };
  const summary = reading.summary();
  return { found, ...summary, lacksIndex: [summary, ...consumers].some((one) => one.lacksIndex) };
}

/** The stream with this name or, because a pasted name often has white space around it, without that. */
async function findStream(reading: Reading, name: string, only: string | undefined, reads: number) {
  const { queries, sources } = reading;
  // The search takes up to four reads for each consumer.
  const most = Math.max(Math.floor(reads / 10), 3);
  const [withCursors, withParked, registered = []] = await Promise.all([
    only === undefined ? queries.cursorConsumers(most) : [only],
    only === undefined
      ? longestUnswept(queries, most).then((rows) => rows.map(({ consumer }) => consumer))
      : [only],
    sources.registered?.(),
  ]);
  const hasMoreConsumers = Math.max(withCursors.length, withParked.length) >= most;
  for (const stream of new Set([name, name.trim()])) {
    // The counter is the same for every consumer.
    const { counter } = await queries.stream(
      { consumer: only ?? 'ptk-check', stream },
      publishedNameOf(stream),
    );
    const subscribed = registered
      .filter(({ topic }) => counter?.topic !== undefined && isSameTopic(topic, counter.topic))
      .flatMap(({ consumer }) => (consumer === (only ?? consumer) ? consumer : []));
    const candidates = [...new Set([...withCursors, ...withParked, ...subscribed])]
      .filter((consumer) => consumer !== '' && !isOwnConsumer(consumer))
      .sort();
    const cursors = await queries.progress(candidates.map((consumer) => ({ consumer, stream })));
    const positions = [];
    for (const [index, consumer] of candidates.entries()) {
      const last = cursors[index]?.record.last;
      // A consumer has no cursor while the stream's first message is delayed or missing.
      const isConsumer =
        last !== undefined ||
        subscribed.includes(consumer) ||
        (withParked.includes(consumer) &&
          (await queries.parkedFrom({ consumer, stream, epoch: 0, seq: 0 }, 1)).length > 0);
      if (isConsumer) positions.push({ consumer, last });
    }
    if (counter || positions.length > 0)
      return { name: stream, numbering: counter, positions, hasMoreConsumers };
  }
  return undefined;
}

async function otherNamesOf({ queries }: Reading, name: string): Promise<readonly string[]> {
  const { rows } = await queries.counters(`${name}@`, mostOtherNames);
  return rows.flatMap(({ stream, topic = '' }) =>
    stream === streamOfTopic(name, topic) ? stream : [],
  );
}
