import type { OutOfOrder } from '../../core/diagnosis.ts';
import type { Count, LimitedRows, ReadSummary, RowPage } from '../../core/lists.ts';
import type { DeadLetterQuery, DeadLetterRecord } from './store.ts';

/**
 * What the dead letters of a group have in common. `errorName` and `errorCode` are empty if no
 * error is stored.
 */
export type GroupKey = Pick<DeadLetterRecord, 'subscription' | 'consumer' | 'reason'> &
  Readonly<Record<'errorName' | 'errorCode', string>>;

/** A dead letter without its message. */
export type DeadLetterRow = Omit<DeadLetterRecord, 'message'> & {
  readonly id: string;
  /** The time of the last write, by the store's clock. */
  readonly writtenAtMs: number;
  /** Its position in its group, which the database chooses: `deadAtMs` or `writtenAtMs`. */
  readonly orderMs: number;
  /** Set if its retry runs after newer messages of its stream or ordering key. */
  readonly outOfOrder?: OutOfOrder;
};

/** The dead letters of a group, up to and including the position `untilOrderMs`. */
export type GroupRange = { readonly group: GroupKey; readonly untilOrderMs?: number | undefined };

export type StreamLetterQuery = Pick<DeadLetterQuery, 'state' | 'consumer'> & {
  readonly stream: string;
};

/** A group holds only records in the state `dead`. */
export interface DeadLetterQueries {
  deadLetter(id: string): Promise<DeadLetterRow | undefined>;
  /** In the order of their ids. */
  deadLetters(
    query: DeadLetterQuery,
    limit: number,
    after?: string,
  ): Promise<RowPage<DeadLetterRow>>;
  /**
   * The first dead letters of a stream, at a cost that does not depend on other dead letters.
   * @returns `undefined` if that takes an index which is missing
   */
  deadLettersOfStream(
    query: StreamLetterQuery,
    limit: number,
  ): Promise<LimitedRows<DeadLetterRow> | undefined>;
  countDeadLetters(query: DeadLetterQuery, limit: number): Promise<Count>;
  /**
   * The latest dead letter of the group that follows `after`, in an order that the database
   * chooses. One read, however large the groups are.
   */
  nextDeadLetterGroup(
    after: GroupKey | undefined,
    subscription?: string,
  ): Promise<DeadLetterRow | undefined>;
  latestOfDeadLetterGroup(group: GroupKey): Promise<DeadLetterRow | undefined>;
  /** Oldest first. */
  deadLettersOfGroup(
    range: GroupRange,
    limit: number,
    after?: string,
  ): Promise<RowPage<DeadLetterRow>>;
  countDeadLetterGroup(range: GroupRange, limit: number): Promise<Count>;
}

/** The part of a store's inspection that dead letters need. */
export type DeadLetterInspection = {
  begin(): DeadLetterQueries & { summary(): ReadSummary; fetchNowMs(): Promise<number> };
};
