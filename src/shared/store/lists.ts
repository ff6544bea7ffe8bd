/** The first rows of a list. */
export type Some<Row> = { readonly rows: readonly Row[]; readonly isMore: boolean };
/** `next` is the opaque `after` of the following page. Rows that are added meanwhile move no row from one page to another. */
export type Slice<Row> = Some<Row> & { readonly next: string | undefined };
/** A count that stops at its limit. */
export type Count = { readonly count: number; readonly isMore: boolean };
