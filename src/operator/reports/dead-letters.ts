import type { Count, ReadSummary, RowPage } from '../../shared/backends/store/inspection.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import {
  type CauseRange,
  type Causes,
  scanPageSize,
} from '../../shared/failures/dead-letters/causes.ts';
import { hasCause } from '../../shared/failures/dead-letters/group-key.ts';
import type {
  DeadLetterRow,
  GroupKey,
  GroupRange,
} from '../../shared/failures/dead-letters/inspection.ts';
import type { DeadLetterQuery } from '../../shared/failures/dead-letters/store.ts';
import {
  type DeadLetterGroups,
  maxCountedLetters,
  readDeadLetterGroups,
} from '../dead-letters/groups.ts';
import { resultName } from '../diagnosis/read-message-history.ts';
import type { Sources } from '../diagnosis/sources.ts';
import { scansByStore } from './scans.ts';

const pageSize = 50;
/** With the menu's badges a page must stay within 300 reads. */
const mostGroups = 15;

const scansOf = scansByStore<Causes>();

/** Each call compares more of the dead letters whose key is not yet split by cause. */
export const readGroups = (
  sources: Sources,
  subscription: string | undefined,
  after: GroupKey | undefined,
): Promise<DeadLetterGroups> =>
  readDeadLetterGroups(sources, {
    mostGroups,
    mostCauses: Number.POSITIVE_INFINITY,
    scans: scansOf(sources),
    subscription,
    after,
  });

/** The first few groups, for the overview. */
export const readFirstGroups = (sources: Sources, reads: number): Promise<DeadLetterGroups> =>
  readDeadLetterGroups(sources, { mostGroups: 5, reads, scans: scansOf(sources) });

/**
 * `latest`: of the group's key, if that has letters. `startedAtMs`: the store's clock before anything
 * else was read.
 */
export type LetterList = ReadSummary &
  RowPage<DeadLetterRow> & {
    /** `undefined` for a cause whose key has more dead letters than a page compares. */
    readonly total: Count | undefined;
    readonly startedAtMs: number;
    readonly latest?: DeadLetterRow | undefined;
  };

export async function readLetters(
  { store }: Sources,
  of: Omit<CauseRange, 'untilOrderMs'> | DeadLetterQuery,
  after: string | undefined,
): Promise<LetterList> {
  const queries = store.inspect.begin();
  const startedAtMs = await queries.fetchNowMs();
  if (!('group' in of)) {
    const [page, total] = await Promise.all([
      queries.deadLetters(of, pageSize, after),
      queries.countDeadLetters(of, maxCountedLetters),
    ]);
    return { ...page, total, startedAtMs, ...queries.summary() };
  }
  const latest = await queries.latestOfDeadLetterGroup(of.group);
  const range = { ...of, untilOrderMs: latest?.orderMs };
  const [page, total] = await Promise.all([
    queries.deadLettersOfGroup(range, of.cause === undefined ? pageSize : scanPageSize, after),
    queries.countDeadLetterGroup(range, maxCountedLetters),
  ]);
  const rows = page.rows.filter((row) => hasCause(row, of.cause));
  const isWhole = after === undefined && !page.isMore;
  const ofCause = isWhole ? { count: rows.length, isMore: false } : undefined;
  return {
    ...page,
    rows,
    total: of.cause === undefined ? total : ofCause,
    startedAtMs,
    latest,
    ...queries.summary(),
  };
}

/**
 * The message that was handled under the key of a conflict. `body` and `result` are names for
 * `readBody`.
 */
export type Handled = {
  readonly messageId: string;
  readonly doneAtMs: number;
  readonly body: string | undefined;
  readonly result: string;
};

/** `handled`: only for a conflict whose key is still done with the same content. */
export type LetterAnswer = ReadSummary & {
  readonly letter: DeadLetterRow | undefined;
  readonly handled?: Handled | undefined;
  /** It is still open, although its own message has been handled. */
  readonly isOutdated?: true;
};

export async function readLetter(sources: Sources, id: string): Promise<LetterAnswer> {
  const { store, redis } = sources;
  const queries = store.inspect.begin();
  const letter = await queries.deadLetter(id);
  if (letter && (await sources.isOutdatedLetter?.(id)))
    return { ...queries.summary(), letter, isOutdated: true };
  if (letter?.reason !== 'conflict' || letter.state !== 'dead' || letter.consumer === '')
    return { ...queries.summary(), letter };
  const recordKey = dedupIdOf(letter);
  const [[stored], entries] = await Promise.all([
    queries.records([recordKey]),
    queries.entriesOfKeys([letter.key], 5),
  ]);
  const done = stored ?? (await redis?.records.get(recordKey));
  if (done?.record.state !== 'done') return { ...queries.summary(), letter };
  const { messageId } = done.record;
  const body = entries.find((entry) => entry.messageId === messageId)?.body;
  return {
    ...queries.summary(),
    letter,
    handled: { messageId, doneAtMs: done.writtenAtMs, body, result: resultName(recordKey) },
  };
}

export type BatchCounts = ReadSummary &
  Readonly<Record<'pending' | 'retrying' | 'done' | 'failed', Count>>;

/**
 * In the order in which a letter passes through the states, so that none is missed while it moves
 * on.
 * @param selected the size of a batch that has only one of the range's causes
 */
export async function readBatch(
  { store }: Sources,
  range: GroupRange,
  batch: string,
  selected: number | undefined,
): Promise<BatchCounts> {
  const queries = store.inspect.begin();
  const inState = (state: DeadLetterQuery['state']) =>
    queries.countDeadLetters({ state, batch }, maxCountedLetters);
  const inRange = await queries.countDeadLetterGroup(range, maxCountedLetters);
  const retrying = await inState('retrying');
  const [done, failed] = await Promise.all([inState('closed'), inState('dead')]);
  const left = Math.max((selected ?? 0) - retrying.count - done.count - failed.count, 0);
  const pending =
    selected === undefined || inRange.count < left ? inRange : { count: left, isMore: false };
  return { pending, retrying, done, failed, ...queries.summary() };
}
