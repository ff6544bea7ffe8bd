import type { ReadResult } from '../operator/diagnosis/sources.ts';
import { lazy } from '../shared/core/lazy.ts';
import type { Clock } from '../shared/core/ports.ts';
import type { PageReader, PageReports, Report } from './reads/page-reports.ts';

/** Viewers of a page refresh it at the same time, and share what was read for one of them. */
const sharedMs = 5_000;
/** After an action somebody waits for what it has set in motion. */
const movingMs = 30_000;
const sharedWhileMovingMs = 500;

type Shared = { readonly untilMs: number; readonly answer: Promise<ReadResult> };

/** What was read within the last seconds, for all viewers of a console. */
export type Answers<Of extends Record<keyof Of, Report> = PageReports> = {
  /** @param onAnswer hears of each answer; one that was read for somebody else cost nothing */
  reader(onAnswer: (answer: ReadResult) => void): PageReader<Of>;
  /** After an action everything is read anew. */
  forget(): void;
};

/** @param isFree an emulator bills no reads, so that each viewer has its own */
export function createAnswers<Of extends Record<keyof Of, Report>>(
  openReports: () => Promise<ReadResult & { readonly reports: Of }>,
  clock: Pick<Clock, 'monotonicMs'>,
  isFree: boolean,
): Answers<Of> {
  const known = new Map<string, Shared>();
  let movingUntilMs = Number.NEGATIVE_INFINITY;

  /**
   * The answer that another viewer has just got, at no cost, or else a new one. A shared answer keeps
   * its `reads`, so that a page divides its limit in the same way for every viewer.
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
    if (!there && !isFree) {
      const forMs = nowMs < movingUntilMs ? sharedWhileMovingMs : sharedMs;
      known.set(asked, { untilMs: nowMs + forMs, answer });
      // A store that was unavailable may answer the next viewer.
      answer.catch(() => known.delete(asked));
    }
    const result = await answer;
    onAnswer(there ? { ...result, reads: 0 } : result);
    return result;
  }

  return {
    reader(onAnswer) {
      const opened = lazy(() => shared('', openReports, onAnswer));
      // The menu and the page may ask for the same.
      const own = new Map<string, Promise<ReadResult>>();
      return (name, ...given) => {
        const asked = JSON.stringify([name, ...given]);
        const ask = async () => (await opened()).reports[name](...given);
        if (!own.has(asked)) own.set(asked, shared(asked, ask, onAnswer));
        return own.get(asked) as ReturnType<Of[typeof name]>;
      };
    },
    forget() {
      known.clear();
      movingUntilMs = clock.monotonicMs() + movingMs;
    },
  };
}
