import type { DocumentSnapshot } from '@google-cloud/firestore';
import { encodeName } from '../../shared/core/message.ts';
import { isReadable } from '../../shared/core/records.ts';
import { type Cursor, cursorKeyOf } from '../../shared/fifo/cursor.ts';
import { heldMs } from '../../shared/fifo/decide.ts';
import type { ParkReason } from '../../shared/fifo/store.ts';
import { storedOf } from '../../shared/firestore/records.ts';
import { createReading, idField, type Reading, textBehind } from './reading.ts';
import type { Answer, Page, Sources } from './sources.ts';
import { counterFields, type Numbering, numberingOf } from './stream.ts';

/** Where a consumer stands in a stream of a list. */
export type Progress = {
  readonly consumer: string;
  readonly last: number;
  readonly state: 'idle' | 'held' | 'blocked' | 'diverted';
  /** Numbers that were given and are not done; `undefined` where its epoch is not the publisher's. */
  readonly behind: number | undefined;
};

export type StreamRow = Numbering & {
  readonly stream: string;
  /** Of each consumer that has a position there. */
  readonly progress: readonly Progress[];
};

/** Streams by name. `consumers`: all that there are; the rows tell of the one asked for, else of the first four. */
export type StreamsPage = Page<StreamRow> & { readonly consumers: readonly string[] };

const streamsInPage = 50;
const consumersInRow = 4;
/** Behind every character of an encoded name. */
const last = '~';

/**
 * 50 streams whose names begin with the prefix, in order of their encoded names.
 * @throws MALFORMED_MESSAGE for a prefix with half a character; STORE_UNAVAILABLE
 */
export async function readStreams(sources: Sources, prefix = '', after?: string, consumer?: string): Promise<StreamsPage> {
  const reading = createReading(sources);
  const begin = prefix === '' ? '' : encodeName(prefix, 'the prefix');
  const counters = reading.collection('ptk-streams').orderBy(idField).endBefore(`${begin}${last}`);
  const from =
    after === undefined ? (begin === '' ? counters : counters.startAt(begin)) : counters.startAfter(encodeName(after, 'the stream'));
  const [found, consumers] = await Promise.all([
    reading.list(from.limit(streamsInPage + 1).select(...counterFields)),
    positionedConsumers(reading),
  ]);
  const streams = found.slice(0, streamsInPage).flatMap((document) => {
    const [stream, numbering] = [decoded(document.id), numberingOf(document)];
    return stream !== undefined && numbering ? [{ stream, ...numbering }] : [];
  });
  const asked = consumer === undefined ? consumers.slice(0, consumersInRow) : [consumer];
  const places = streams.flatMap(({ stream }) => asked.map((one) => ({ consumer: one, stream })));
  const cursors = await reading.documents(
    places.map((place) => reading.collection('ptk-cursors').doc(cursorKeyOf(place.consumer, place.stream))),
    progressFields,
  );
  const rows = streams.map((row, index): StreamRow => {
    const ofRow = cursors.slice(index * asked.length, (index + 1) * asked.length);
    return { ...row, progress: ofRow.flatMap((snapshot, at) => progressOf(storedOf<Cursor>(snapshot), asked[at] ?? '', row) ?? []) };
  });
  return reading.answer({ rows, next: found.length > streamsInPage ? rows.at(-1)?.stream : undefined, consumers });
}

const progressFields = ['v', 'last', 'epoch', 'runId', 'leaseMs', 'blocked'];

function progressOf(cursor: ReturnType<typeof storedOf<Cursor>>, consumer: string, { next, epoch }: Numbering): Progress | undefined {
  if (!cursor || !isReadable(cursor.record)) return undefined;
  const { blocked, last } = cursor.record;
  const moving = heldMs(cursor) > 0 ? 'held' : 'idle';
  const state = !blocked ? moving : blocked.lane === undefined ? 'blocked' : 'diverted';
  return { consumer, last, state, behind: cursor.record.epoch === epoch ? Math.max(next - 1 - last, 0) : undefined };
}

/** A stream with parked messages, by the lowest of them. */
export type WaitingRow = {
  readonly consumer: string;
  readonly stream: string;
  readonly epoch: number;
  readonly seq: number;
  readonly reason: ParkReason;
  readonly parkedAtMs: number;
  /** When a sweep looks at it. */
  readonly dueAtMs: number;
};

const waitingInPage = 25;

/** 25 streams of a consumer that have parked messages, in order of name. @throws STORE_UNAVAILABLE */
export async function readWaiting(sources: Sources, consumer: string, after = ''): Promise<Page<WaitingRow>> {
  const reading = createReading(sources);
  const found = await waitingStreams(reading, consumer, waitingInPage + 1, after);
  const rows = found.slice(0, waitingInPage);
  return reading.answer({ rows, next: found.length > waitingInPage ? rows.at(-1)?.stream : undefined });
}

/** The lowest parked message of each stream. It jumps from stream to stream, two documents each, since one of them may have a million. */
async function waitingStreams(reading: Reading, consumer: string, limit: number, after: string): Promise<readonly WaitingRow[]> {
  const all = parkedOf(reading, consumer).orderBy('stream').orderBy('epoch').orderBy('seq');
  const rows: WaitingRow[] = [];
  // A page is twice as large as the one before was useful: where streams have one message each, a few pages tell them all.
  for (let size = 2, from = after; rows.length < limit && size > 0; ) {
    const found = await reading.list(all.startAt(textBehind(from)).limit(size));
    const before = rows.length;
    for (const row of found.flatMap((document) => waitingRowOf(document) ?? [])) {
      if (row.stream === from) continue;
      from = row.stream;
      rows.push(row);
    }
    size = found.length < size ? 0 : Math.min(2 * (rows.length - before), 2 * (limit - rows.length));
  }
  return rows.slice(0, limit);
}

export async function lowestParked(reading: Reading, consumer: string, stream: string): Promise<WaitingRow | undefined> {
  const ofStream = parkedOf(reading, consumer).where('stream', '==', stream).orderBy('epoch').orderBy('seq');
  const [document] = await reading.list(ofStream.limit(1));
  return document && waitingRowOf(document);
}

const parkedOf = (reading: Reading, consumer: string) =>
  reading
    .collection('ptk-parked')
    .where('consumer', '==', consumer)
    .select('consumer', 'stream', 'epoch', 'seq', 'reason', 'parkedAt', 'dueAt');

const waitingRowOf = (document: DocumentSnapshot): WaitingRow | undefined => storedOf<WaitingRow>(document)?.record;

const mostConsumers = 40;

/** Everybody who keeps a position, a message or a key, by name, and those that the caller knows; 40 at most. @throws STORE_UNAVAILABLE */
export async function readConsumers(sources: Sources): Promise<Answer & { readonly consumers: readonly string[] }> {
  const reading = createReading(sources);
  return reading.answer({ consumers: await consumersIn(reading, sources.consumers) });
}

/** The toolkit's own, whose keys are no user's. */
const isOwn = (consumer: string): boolean => /^ptk-(check|delay|release)$/.test(consumer);

export async function consumersIn(reading: Reading, known: readonly string[] = []): Promise<readonly string[]> {
  const found = await Promise.all([positionedConsumers(reading), waitingConsumers(reading), consumersByIds(reading, 'ptk-dedup')]);
  const others = found.flat().filter((consumer) => !isOwn(consumer));
  return [...new Set([...known, ...others.sort()])].slice(0, mostConsumers);
}

const positionedConsumers = (reading: Reading): Promise<readonly string[]> => consumersByIds(reading, 'ptk-cursors');

/** Ids begin with the consumer: this jumps from one to the next, for a document each. */
async function consumersByIds(reading: Reading, collection: 'ptk-cursors' | 'ptk-dedup'): Promise<readonly string[]> {
  const ids = reading.collection(collection).orderBy(idField).limit(1).select();
  const consumers: string[] = [];
  for (let from = '', jumps = 0; jumps < mostConsumers; jumps++) {
    const [document] = await reading.list(from === '' ? ids : ids.startAfter(`${from}${last}${last}`));
    if (!document) break;
    from = document.id.split('~')[0] || document.id;
    const consumer = consumerIn(document.id);
    if (consumer !== undefined) consumers.push(consumer);
  }
  return consumers;
}

/** Those with parked messages, which one may have before it has a position. */
async function waitingConsumers(reading: Reading): Promise<readonly string[]> {
  const parked = reading.collection('ptk-parked').orderBy('consumer').orderBy('dueAt').limit(1).select('consumer', 'dueAt');
  const consumers: string[] = [];
  for (let jumps = 0; jumps < mostConsumers; jumps++) {
    const [document] = await reading.list(parked.startAt(textBehind(consumers.at(-1) ?? '')));
    if (!document) break;
    consumers.push(String(document.get('consumer')));
  }
  return consumers;
}

/** The consumer with whose name an id begins. */
export const consumerIn = (id: string): string | undefined => (id.includes('~') ? decoded(id.slice(0, id.indexOf('~'))) : undefined);

/** Of which consumer and stream a position is. */
export function placeIn(id: string): { readonly consumer: string; readonly stream: string } | undefined {
  const [consumer, stream] = [consumerIn(id), decoded(id.slice(id.indexOf('~') + 1))];
  return consumer === undefined || stream === undefined ? undefined : { consumer, stream };
}

/** `undefined` for what the toolkit has not encoded. */
function decoded(name: string): string | undefined {
  try {
    return decodeURIComponent(name);
  } catch {
    return undefined;
  }
}
