import type { ReadResult } from '../operator/diagnosis/sources.ts';
import { lazy } from '../shared/core/lazy.ts';
import type { Clock } from '../shared/core/ports.ts';
import type { PageReader, Report } from './reads/page-reports.ts';

/** How long a report is cached. Viewers who refresh a page at the same time share one read. */
const cacheMs = 5_000;
/**
 * For this long after an action, reports are cached only briefly, so that its effect shows soon.
 */
const afterActionMs = 30_000;
const cacheAfterActionMs = 500;

type CacheEntry = { readonly untilMs: number; readonly answer: Promise<ReadResult> };

/**
 * A short-lived cache of the database query results (reports) that pages show. All viewers share
 * it.
 * @param areReadsFree disables the cache; set for an emulator, which bills no reads
 */
export function createAnswers<Of extends Record<keyof Of, Report>>(
  openReports: () => Promise<ReadResult & { readonly reports: Of }>,
  clock: Pick<Clock, 'monotonicMs'>,
  areReadsFree: boolean,
) {
  const known = new Map<string, CacheEntry>();
  let afterActionUntilMs = Number.NEGATIVE_INFINITY;

  /**
   * Returns a query result from the cache, or else runs the query. A cached result costs no
   * database reads but still reports its original `reads`, so that a page, which limits its total
   * reads, shows the same amount of data to every viewer.
   */
  async function shared<A extends ReadResult>(
    asked: string,
    ask: () => Promise<A>,
    onAnswer: (answer: ReadResult) => void,
  ): Promise<A> {
    const nowMs = clock.monotonicMs();

    for (const [key, { untilMs }] of known) if (untilMs <= nowMs) known.delete(key);
    const there = known.get(asked);
    const answer = (there?.answer as Promise<A> | undefined) ?? ask();
    if (!there && !areReadsFree) {
      const forMs = nowMs < afterActionUntilMs ? cacheAfterActionMs : cacheMs;
      known.set(asked, { untilMs: nowMs + forMs, answer });
      // A failure is not cached, because the database may be available again for the next viewer.
      answer.catch(() => known.delete(asked));
    }
    const result = await answer;
    onAnswer(there ? { ...result, reads: 0 } : result);
    return result;
  }

  return {
    /** @param onAnswer called with each report; a report from the cache counts as zero reads */
    reader(onAnswer: (answer: ReadResult) => void): PageReader<Of> {
      const opened = lazy(() => shared('', openReports, onAnswer));
      // A cache for this request, because the menu and the page may ask for the same report.
      const own = new Map<string, Promise<ReadResult>>();
      return (name, ...given) => {
        const asked = JSON.stringify([name, ...given]);
        const ask = async () => (await opened()).reports[name](...given);
        if (!own.has(asked)) own.set(asked, shared(asked, ask, onAnswer));
        return own.get(asked) as ReturnType<Of[typeof name]>;
      };
    },
    /** Clears the cache. Called after an action. */
    forget(): void {
      known.clear();
      afterActionUntilMs = clock.monotonicMs() + afterActionMs;
    },
  };
}
