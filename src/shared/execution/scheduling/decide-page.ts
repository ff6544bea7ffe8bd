export const pageSize = 100;

/** The claims of the records that one query has listed. `lost` claims changed nothing. */
export type PageClaims = { changed: number; lost: number; failed: number };

/** Whether other processes are working on the same records. */
export const isContended = ({ changed, lost }: PageClaims): boolean => lost * 3 > changed;

/**
 * Whether another query would probably list records that cannot be claimed either.
 * @param unchangedPages how many pages in a row have changed no record
 */
export const isStuck = ({ failed }: PageClaims, unchangedPages: number): boolean =>
  unchangedPages >= (failed > 0 ? 1 : 3);

/** Whether other processes have taken so much of a page that a query is faster than its claims. */
export const isUsedUp = ({ changed, lost }: PageClaims): boolean =>
  changed > 0 && lost >= Math.max(changed, 4);
