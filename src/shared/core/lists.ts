/** The first rows of a list. */
export type LimitedRows<Row> = { readonly rows: readonly Row[]; readonly isMore: boolean };
/**
 * Pass the opaque `next` as `after` to get the following page. Rows added in the meantime do not
 * shift other rows between pages.
 */
export type RowPage<Row> = LimitedRows<Row> & { readonly next: string | undefined };
/** A count that stops at its limit. */
export type Count = { readonly count: number; readonly isMore: boolean };

export type ReadSummary = {
  /** Rows read so far, as Firestore bills them. Other databases count the rows that they return. */
  readonly reads: number;
  /** The store's clock. Ages are counted from here, because the local clock may be wrong. */
  readonly nowMs: number;
  /** A list is empty because its index is missing or still being built. */
  readonly lacksIndex: boolean;
};
