import type { ConsumerStream } from '../../shared/backends/store/inspection.ts';
import { dedupIdOf } from '../../shared/dedup/run.ts';
import type { DeadLetterRow } from '../../shared/failures/dead-letters/inspection.ts';
import type { DeadLetterRecord } from '../../shared/failures/dead-letters/store.ts';
import { publishedNameOf } from '../../shared/fifo/stream-names.ts';
import type { StreamLetters } from './facts.ts';
import type { Reading } from './reading.ts';

const mostOfState = 10;

/**
 * Reads the dead letters of a consumer in a stream, and those of the stream's publisher: three
 * reads if there are none.
 * @param round the replay round of the consumer's cursor
 * @returns `undefined` if the store lacks the index that finds them
 */
export async function readStreamLetters(
  reading: Reading,
  { consumer, stream: name }: ConsumerStream,
  round: number,
): Promise<StreamLetters | undefined> {
  const stream = publishedNameOf(name);
  const inState = async (state: DeadLetterRecord['state']) => {
    const ofAll = await reading.queries.deadLettersOfStream({ state, stream }, mostOfState);
    if (!ofAll) return undefined;
    const rows = ofAll.rows.filter((one) => one.consumer === consumer || one.consumer === '');
    // Those of other consumers must not hide these.
    return ofAll.isMore && rows.length < ofAll.rows.length
      ? reading.queries.deadLettersOfStream({ state, stream, consumer }, mostOfState)
      : { rows, isMore: ofAll.isMore };
  };
  const [dead, retrying, closed] = await Promise.all([
    inState('dead'),
    inState('retrying'),
    inState('closed'),
  ]);
  if (!dead || !retrying || !closed) return undefined;
  const isHandled = async (letter: Pick<DeadLetterRecord, 'key' | 'round'>) => {
    const rounds = [...new Set([letter.round, round])];
    const ids = rounds.map((one) => dedupIdOf({ consumer, key: letter.key, round: one }));
    return (await reading.records(ids)).some((run) => run?.record.state === 'done');
  };
  const handled = await Promise.all(closed.rows.map(isHandled));
  const open = [...dead.rows, ...retrying.rows];
  // Only a replay, or the original of an imported copy, can have handled such a message.
  const outdated = await Promise.all(
    open.map(
      async (one) => (one.round < round || one.imported === true) && reading.isOutdated(one),
    ),
  );
  return {
    open: open.filter((_, index) => !outdated[index]),
    isMore: dead.isMore || retrying.isMore,
    discarded: closed.rows.filter((_, index) => !handled[index]),
  };
}

/**
 * A consumer's first dead letters of a stream, in each of these states.
 * @returns `undefined` if the store lacks the index that finds them
 */
export async function firstStreamLetters(
  { queries }: Reading,
  states: readonly DeadLetterRecord['state'][],
  owner: ConsumerStream,
): Promise<readonly DeadLetterRow[] | undefined> {
  const lists = await Promise.all(
    states.map((state) => queries.deadLettersOfStream({ ...owner, state }, mostOfState)),
  );
  return lists.every((list) => list !== undefined) ? lists.flatMap(({ rows }) => rows) : undefined;
}
