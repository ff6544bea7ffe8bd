import { BoundedCache } from './bounded-cache.ts';
import type { Count, RowPage } from './lists.ts';

type Progress<Summary> = {
  readonly summary: Summary;
  /** How many rows are in `summary`. */
  readonly rows: number;
};

/** The pages before `after`, and the latest complete result with the `version` of its list. */
type Remembered<Summary> = Progress<Summary> & {
  readonly after: string | undefined;
  readonly whole?: Progress<Summary> & { readonly version: string | undefined };
};

export type Scans<Summary> = BoundedCache<string, Remembered<Summary>>;

export const createScans = <Summary>(): Scans<Summary> => new BoundedCache(100);

/** A list that may lose any row, but gains rows only at its end. */
export type ScannedList<Row, Summary> = {
  readonly id: string;
  readonly total: Count;
  /** Changes whenever the rows do. Without it, each call reads the last page again. */
  readonly version?: string;
  readonly empty: Summary;
  read(limit: number, after: string | undefined): Promise<RowPage<Row>>;
  /** Must not change `summary`. */
  add(summary: Summary, rows: readonly Row[], after: string | undefined): Summary;
  /** For a list that may have grown since `total` was counted. */
  recount?(): Promise<number | undefined>;
};

/**
 * Summarizes a list that is too long for one call: each call reads the next `limit` rows. The list's
 * count shows whether rows of earlier calls are gone, and the scan then starts again. So a list that
 * is too long to count is never scanned beyond its first page.
 */
export async function continueScan<Row, Summary>(
  scans: Scans<Summary>,
  list: ScannedList<Row, Summary>,
  limit: number,
): Promise<Progress<Summary> & { readonly isWhole: boolean }> {
  const { id, total, version } = list;
  const known = total.isMore ? undefined : scans.get(id);
  if (version !== undefined && known?.whole?.version === version)
    return { ...known.whole, isWhole: true };
  const isContinued = known !== undefined && total.count > Math.max(known.rows, limit);
  const start = isContinued ? known : { summary: list.empty, rows: 0, after: undefined };
  if (limit < 1) return { ...start, isWhole: false };

  const page = await list.read(limit, start.after);
  const progress = {
    summary: list.add(start.summary, page.rows, start.after),
    rows: start.rows + page.rows.length,
  };
  if (page.next !== undefined) {
    scans.set(id, { ...progress, after: page.next });
    return { ...progress, isWhole: false };
  }
  const isWhole =
    start.rows === 0 || progress.rows === total.count || progress.rows === (await list.recount?.());
  if (isWhole) scans.set(id, { ...start, whole: { ...progress, version } });
  else scans.delete(id);
  return { ...progress, isWhole };
}
