import type { CounterRow, EntryRow } from '../../shared/backends/store/inspection.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import { isActive } from '../../shared/delay/decide.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import { diagnose } from './decide.ts';
import {
  listedMessages,
  messageKeyOf,
  rangesToList,
  type StreamMessage,
  withListed,
} from './decide-stream-messages.ts';
import type { MessageFacts } from './facts.ts';
import { endsReader } from './read-ended.ts';
import { readableCursor } from './read-head.ts';
import { readStream, type StreamReport } from './read-stream.ts';
import { beginReading, maxRowsPerKey, type Reading } from './reading.ts';
import type { Sources } from './sources.ts';

export type ListedStream = StreamReport & {
  /** The latest messages and the first ones that wait, by sequence number, if their keys are known. */
  readonly messages: readonly StreamMessage[];
};

/** A sequence number whose key is known. */
type Known = { readonly seq: number; readonly key: string; readonly entry?: EntryRow };

/**
 * `readStream` with a list of the stream's messages. It takes about two more reads for each message.
 * @param passed how many messages to list up to the consumer's position, besides the latest ones
 * @throws MALFORMED_MESSAGE, RECORD_UNREADABLE, STORE_UNAVAILABLE
 */
export async function readListedStream(
  sources: Sources,
  consumer: string,
  stream: string,
  passed = 0,
): Promise<ListedStream> {
  const report = await readStream(sources, consumer, stream);
  const reading = beginReading(sources);
  const messages = await readMessages(reading, report, passed);
  const { reads, lacksIndex } = reading.summary();
  return {
    ...report,
    diagnosis: withListed(report.diagnosis, messages),
    messages,
    reads: report.reads + reads,
    lacksIndex: report.lacksIndex || lacksIndex,
  };
}

/**
 * The latest messages of a stream that no consumer has seen.
 * @throws STORE_UNAVAILABLE
 */
export async function readUnconsumed(
  reading: Reading,
  stream: string,
  counter: CounterRow,
): Promise<readonly StreamMessage[]> {
  const known = await readNumbered(reading, stream, counter, 0, 0);
  const describe = describer(reading, stream, counter.epoch);
  return Promise.all(known.map((one) => describe(one, {})));
}

async function readNumbered(
  { queries }: Reading,
  stream: string,
  { epoch, next }: CounterRow,
  last: number,
  passed: number,
): Promise<readonly Known[]> {
  const ranges = rangesToList(last, next - 1, passed);
  const entries = await Promise.all(
    ranges.map((range) => queries.entriesInRange({ stream, epoch, ...range })),
  );
  return entries.flat().map((entry) => ({ seq: entry.seq, key: messageKeyOf(entry.key), entry }));
}

/** Adds the publisher's records to those of a consumer, and diagnoses the message. */
function describer(reading: Reading, stream: string, epoch: number) {
  const readEnds = endsReader(reading);
  return async (
    { seq: sequence, key, entry }: Known,
    ofConsumer: Pick<MessageFacts, 'cursor' | 'parked' | 'run' | 'letter' | 'isLetterOutdated'>,
  ): Promise<StreamMessage> => {
    const mayBeDelayed = entry?.dueAtMs !== undefined && ofConsumer.run?.record.state !== 'done';
    const delay = (mayBeDelayed ? await reading.queries.delaysOfKey(key, maxRowsPerKey) : []).find(
      ({ seqRef }) =>
        seqRef?.stream === stream && seqRef.epoch === epoch && seqRef.sequence === sequence,
    );
    const traces = { ...ofConsumer, key, place: { stream, epoch, sequence }, entry, delay };
    const facts = { ...traces, ...(await readEnds(traces)), nowMs: reading.queries.nowMs() };
    const { state, cause, level, dueAtMs } = diagnose({ of: 'message', ...facts });
    return {
      sequence,
      key,
      state,
      cause,
      level,
      ...(dueAtMs !== undefined && { dueAtMs }),
      numberedAtMs: entry?.createdAtMs,
      delayId: isActive(delay) ? delay?.id : undefined,
    };
  };
}

/** The first dead letters of the stream in each state. `isMore`: the lists may miss one. */
async function readLetters({ queries }: Reading, stream: string) {
  const lists = await Promise.all(
    states.map((state) => queries.deadLettersOfStream({ state, stream }, listedMessages)),
  );
  return {
    rows: lists.flatMap((list) => list?.rows ?? []),
    isMore: lists.some((list) => !list || list.isMore),
  };
}

const states = ['dead', 'retrying', 'closed'] as const;

async function readMessages(
  reading: Reading,
  { consumer, stream: name, numbering, position, squares, diagnosis }: StreamReport,
  passed: number,
): Promise<readonly StreamMessage[]> {
  const stream = publishedNameOf(name);
  const epoch = numbering?.epoch ?? position?.epoch ?? diagnosis.epoch;
  if (epoch === undefined) return [];
  const isCurrent = epoch === (position?.epoch ?? epoch);
  const { last = 0, round = 0 } = (isCurrent && position) || {};
  const [numbered, letters] = await Promise.all([
    numbering ? readNumbered(reading, stream, numbering, last, passed) : [],
    readLetters(reading, stream),
  ]);
  const isOwn = (letter: { readonly consumer: string; readonly epoch: number }) =>
    letter.epoch === epoch && (letter.consumer === consumer || letter.consumer === '');
  // Of another database's messages, only the parked and the dead ones have their keys here.
  const stored = [
    ...letters.rows.filter(isOwn),
    ...squares
      .flatMap((one) => (one.state === 'parked' && one.key ? { ...one, key: one.key } : []))
      .slice(0, listedMessages),
  ].map(({ seq, key }): Known => ({ seq, key }));
  const known = [...new Map((numbering ? numbered : stored).map((one) => [one.seq, one])).values()];
  known.sort((one, other) => one.seq - other.seq);

  const owner = { consumer, stream: name };
  // The first place gives the cursor, even if no message waits.
  const ahead = [last + 1, ...known.flatMap(({ seq }) => (seq > last + 1 ? seq : []))];
  const begun = known.filter(({ seq }) => seq <= last + 1);
  const [places, runs] = await Promise.all([
    reading.queries.places(ahead.map((seq) => ({ ...owner, epoch, seq }))),
    reading.records(begun.map(({ key }) => dedupIdOf({ consumer, key, round }))),
  ]);
  const cursor = readableCursor(places[0]?.cursor, owner);
  const describe = describer(reading, stream, epoch);
  return Promise.all(
    known.map(async (one, index) => {
      const { seq, key } = one;
      // A redrive or a duplicate gives a key a second sequence number.
      const run = (runs[index]?.record.seqRef?.sequence ?? seq) === seq ? runs[index] : undefined;
      const isHere = (letter: Parameters<typeof isOwn>[0] & { readonly seq: number }) =>
        isOwn(letter) && letter.seq === seq;
      const mayBeMissed = letters.isMore && seq <= last && run?.record.state !== 'done';
      const letter =
        letters.rows.find(isHere) ??
        (mayBeMissed ? (await reading.letters(states, { key })).find(isHere) : undefined);
      const message = await describe(one, {
        cursor,
        parked: places[ahead.indexOf(seq)]?.parked,
        run,
        letter,
        isLetterOutdated: letter && letter.round < round && (await reading.isOutdated(letter)),
      });
      const isAwaited = seq === diagnosis.sequence && epoch === diagnosis.epoch;
      const { state, cause, level } = isAwaited ? diagnosis : message;
      return { ...message, state, cause, level };
    }),
  );
}
