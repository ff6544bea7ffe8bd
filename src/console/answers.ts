import type { Clock } from '../shared/core/ports.ts';
import type { Answer, Sources } from './reads/sources.ts';
import type { View } from './view/view.ts';

/** Viewers of a page refresh it at the same time, and share what was read for one of them. */
const sharedMs = 5_000;
/** After an action somebody waits for what it has set in motion. */
const movingMs = 30_000;
const sharedWhileMovingMs = 500;

type Shared = { readonly untilMs: number; readonly answer: Promise<Answer> };

/** What was read within the last seconds, for all viewers of a console. */
export type Answers = {
  /** @param onAnswer hears of each answer; one that was read for somebody else cost nothing */
  reader(onAnswer: (answer: Answer) => void): View['read'];
  /** After an action everything is read anew. */
  forget(): void;
};

/** @param isFree an emulator bills no reads, so that each viewer has its own */
export function createAnswers(sources: Sources, clock: Pick<Clock, 'monotonicMs'>, isFree: boolean): Answers {
  const known = new Map<unknown, Map<string, Shared>>();
  let movingUntilMs = Number.NEGATIVE_INFINITY;
  return {
    reader: (onAnswer) =>
      async function read<Given extends readonly unknown[], A extends Answer>(
        of: (sources: Sources, ...given: Given) => Promise<A>,
        ...given: Given
      ): Promise<A> {
        const nowMs = clock.monotonicMs();
        const ofFunction = known.get(of) ?? new Map<string, Shared>();
        for (const [key, { untilMs }] of ofFunction) if (untilMs <= nowMs) ofFunction.delete(key);
        const asked = JSON.stringify(given);
        const shared = ofFunction.get(asked);
        if (shared) {
          const there = (await shared.answer) as A;
          onAnswer({ ...there, reads: 0 });
          return there;
        }
        const answer = of(sources, ...given);
        if (!isFree) {
          const forMs = nowMs < movingUntilMs ? sharedWhileMovingMs : sharedMs;
          known.set(of, ofFunction.set(asked, { untilMs: nowMs + forMs, answer }));
          // A store that was away may answer the next viewer.
          answer.catch(() => ofFunction.delete(asked));
        }
        const answered = await answer;
        onAnswer(answered);
        return answered;
      },
    forget() {
      known.clear();
      movingUntilMs = clock.monotonicMs() + movingMs;
    },
  };
}
