import { quick } from '../../operator/diagnosis/read-problems.ts';
import { retryListOverhead } from '../../operator/diagnosis/read-retrying.ts';
import { countedInOneRead } from '../../operator/overview/decide.ts';
import type { Badges } from '../../operator/reports/badges.ts';
import type { PageReader } from './page-reports.ts';

/**
 * The blocked streams, dead letters and retries that the overview groups by cause. A list is absent
 * if it is too short to need groups, or if the page has reached its limit of database reads.
 */
export type CauseLists = Awaited<ReturnType<typeof readCauseLists>>;

/** The most blocked streams, and the most dead letters, that one refresh reads for grouping. */
const scanReads = 40;
/**
 * The database reads reserved for counting a list's entries: `short` for a short list of either
 * kind, `blocked` and `letters` for a long list of blocked streams or of dead letters.
 */
const countReads = { short: 5, blocked: 15, letters: 50 };

/**
 * The fewest blocked streams, and the fewest dead letters, for which the overview reads groups. One
 * blocked stream already appears with its diagnosis, but a dead letter appears only in a group.
 */
const fewestListed = { blocked: 2, letters: 1 };

/**
 * How many entries the list of retries has. It omits messages that only wait behind an earlier
 * message with the same ordering key.
 */
const listableRetries = ({ retrying, queued }: Badges): number =>
  (retrying?.count ?? 0) - (queued?.count ?? 0);

/**
 * How many database reads the overview spends on diagnosing single messages. With many retries it
 * spends fewer, and leaves more for the list of retries, which covers more messages per read.
 */
export const depthFor = (badges: Badges): typeof quick =>
  listableRetries(badges) > scanReads ? { ...quick, reads: 100 } : quick;

/**
 * Rounds a limit of database reads down. The limit is part of the cache key, so viewers with nearly
 * the same limit then share cached results.
 */
const rounded = (reads: number): number => reads - (reads % 5);

/**
 * Reads the lists that the overview groups, the most urgent first, using at most `spareReads`.
 * @throws STORE_UNAVAILABLE
 */
export async function readCauseLists(
  view: { readonly read: PageReader },
  badges: Badges,
  spareReads: number,
) {
  const counts = { blocked: badges.blocked.count, letters: badges.deadLetters?.count ?? 0 };
  let left = spareReads;
  const limitOf = (list: keyof typeof counts) =>
    counts[list] >= fewestListed[list]
      ? Math.min(
          scanReads,
          rounded(left - countReads[counts[list] < countedInOneRead ? 'short' : list]),
        )
      : 0;
  const blocked =
    limitOf('blocked') > 0 ? await view.read('blockedGroups', limitOf('blocked')) : undefined;
  left -= blocked?.reads ?? 0;
  const letters =
    limitOf('letters') === scanReads
      ? await view.read('firstDeadLetterGroups', scanReads)
      : undefined;
  left -= letters?.reads ?? 0;
  const rows = rounded(left - retryListOverhead);
  const retrying =
    Math.min(listableRetries(badges), rows) > quick.rows
      ? await view.read('retryingRows', rows)
      : undefined;
  return { blocked, letters, retrying };
}
