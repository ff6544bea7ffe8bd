import type { ReadResult } from '../operator/diagnosis/sources.ts';
import { lazy } from '../shared/core/lazy.ts';
import type { Clock } from '../shared/core/ports.ts';
import type { PageSources } from './reads/registered.ts';
import type { View } from './view/view.ts';

/** Viewers of a page refresh it at the same time, and share what was read for one of them. */
const sharedMs = 5_000;
/** After an action somebody waits for what it has set in motion. */
const movingMs = 30_000;
const sharedWhileMovingMs = 500;

type Shared = { readonly untilMs: number; readonly answer: Promise<ReadResult> };

/** What was read within the last seconds, for all viewers of a console. */
export type Answers = {
  /** @param onAnswer hears of each answer; one that was read for somebody else cost nothing */
  reader(onAnswer: (answer: ReadResult) => void): View['read'];
  /** After an action everything is read anew. */
  forget(): void;
};

/** @param isFree an emulator bills no reads, so that each viewer has its own */
export function createAnswers(
  readSources: () => Promise<ReadResult & { readonly sources: PageSources }>,
  clock: Pick<Clock, 'monotonicMs'>,
  isFree: boolean,
): Answers {
  const known = new Map<unknown, Map<string, Shared>>();
  let movingUntilMs = Number.NEGATIVE_INFINITY;

  /**
   * The answer that another viewer has just got, at no cost, or else a new one. A shared answer keeps
   * its `reads`, so that a page divides its limit in the same way for every viewer.
   */
  async function shared<A extends ReadResult>(
    of: unknown,
    asked: string,
    ask: () => Promise<A>,
    onAnswer: (answer: ReadResult) => void,
  ): Promise<A> {
    const nowMs = clock.monotonicMs();
    const ofFunction = known.get(of) ?? new Map<string, Shared>();
    for (const [key, { untilMs }] of ofFunction) if (untilMs <= nowMs) ofFunction.delete(key);
    const there = ofFunction.get(asked);
    const answer = (there?.answer as Promise<A> | undefined) ?? ask();
    if (!there && !isFree) {
      const forMs = nowMs < movingUntilMs ? sharedWhileMovingMs : sharedMs;
      known.set(of, ofFunction.set(asked, { untilMs: nowMs + forMs, answer }));
      // A store that was unavailable may answer the next viewer.
      answer.catch(() => ofFunction.delete(asked));
    }
    const result = await answer;
    onAnswer(there ? { ...result, reads: 0 } : result);
    return result;
  }

  return {
    reader(onAnswer) {
      const opened = lazy(() => shared(readSources, '', readSources, onAnswer));
      // The menu and the page may ask for the same.
      const own = new Map<unknown, Map<string, Promise<ReadResult>>>();
      return (of, ...given) => {
        const [asked, ofFunction] = [JSON.stringify(given), own.get(of) ?? new Map()];
        const ask = async () => of((await opened()).sources, ...given);
        if (!ofFunction.has(asked))
          own.set(of, ofFunction.set(asked, shared(of, asked, ask, onAnswer)));
        return ofFunction.get(asked);
      };
    },
    forget() {
      known.clear();
      movingUntilMs = clock.monotonicMs() + movingMs;
    },
  };
}
